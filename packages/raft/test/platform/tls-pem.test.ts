/** PEM files as editors, scripts and other programs write them are read, or refused with a remedy. */
import { execFileSync } from "node:child_process";
import { createPrivateKey, X509Certificate } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { rootCertificates } from "node:tls";
import { type Certificate, CertificateFolder } from "@quorate/test-support";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { TlsCredentials } from "../../src/platform/tls/credentials.js";
import { certificatesIn, normalizedPem } from "../../src/platform/tls/pem.js";

const folder = new CertificateFolder();
let good: Certificate;
let between: string;

beforeAll(() => {
  const authority = folder.authority("root").below("between");
  between = authority.certFile;
  good = authority.issue("node");
});
afterAll(() => folder.remove());

function written(content: string | Uint8Array): string {
  const path = join(folder.path, "variant.pem");
  writeFileSync(path, content);
  return path;
}

const key = () => createPrivateKey(readFileSync(good.keyFile));

const SPELLINGS: readonly (readonly [string, (text: string) => string | Uint8Array])[] = [
  ["Windows line endings", (text) => text.replaceAll("\n", "\r\n")],
  ["classic Mac line endings", (text) => text.replaceAll("\n", "\r")],
  ["a byte order mark", (text) => `\uFEFF${text}`],
  ["indented lines", (text) => text.replaceAll(/^/gm, "    ")],
  ["empty lines and text in between", (text) => `made by hand\n\n${text.replaceAll("-----BEGIN", "\n\n# next\n-----BEGIN")}\n\n`],
  ["no final newline", (text) => text.trimEnd()],
  ["blocks without a line between them", (text) => text.replaceAll("-----\n-----", "----------")],
  ["a byte order mark before every block", (text) => text.replaceAll("-----BEGIN", "\uFEFF$&")],
  ["a comment in Windows-1252", (text) => Buffer.from(`# clé\n${text}`, "latin1")],
  ...[
    "## Our CAs\n\nFirst\n=====",
    '# Label: "FRONT-END CA"',
    "# ----- BEGIN staff -----",
    "/* staff */\n<!--\nsince May\n-->",
    "# from certs/*/ca.crt",
    "Bag Attributes\n    localKeyID: 01",
  ].map(
    (heading) =>
      [`the heading ${JSON.stringify(heading)}`, (text: string) => text.replaceAll("-----BEGIN", `${heading}\n$&`)] as const,
  ),
];

test.each<readonly [string, (block: string) => string]>([
  ...["#", "# ", "  # ", "// ", "; ", "-- ", "REM ", "x", "old: ", '"'].flatMap((mark) => [
    [`${mark} before its first line`, (block: string) => mark + block] as const,
    [`${mark} before every line`, (block: string) => block.replaceAll(/^(?=.)/gm, mark)] as const,
  ]),
  ["/* and */ on lines of their own", (block) => `/* retired\n${block}*/\n`],
  ["<!-- and --> on lines of their own", (block) => `<!--\n${block}-->\n`],
  ["# before its data", (block) => block.replaceAll(/^(?=\w)/gm, "#")],
  ["a comment that ends in a Unicode line separator", (block) => `# retired\u2028${block}`],
  ["# before two blocks on one line", (block) => `# ${(block + block).replaceAll("\n", "")}\n`],
  ["escaped newlines", (block) => `${block.replaceAll("\n", "\\n")}\n`],
  ["quotes", (block) => `CA=${JSON.stringify(block)}\n`],
  ["no first line", (block) => block.replace(/^.*\n/, "")],
  ["no last line", (block) => block.replace(/-----END.*\n/, "")],
  ["a missing dash", (block) => block.slice(1)],
  ["typographic dashes", (block) => block.replaceAll("-----", "\u2014\u2013")],
  ["labels that differ", (block) => block.replace("END CERTIFICATE", "END X509 CRL")],
])("a block with %s is neither used nor skipped, but an error that names its line", (_, spell) => {
  const [kept, invalid] = [readFileSync(between, "utf8"), spell(readFileSync(good.certFile, "utf8"))];
  for (const text of [kept + invalid, invalid + kept, (kept + invalid + kept).replaceAll("\n", "\r\n")]) {
    const line = text
      .split("\n")
      .findIndex((each, at) => at >= (text.startsWith(invalid) ? 0 : kept.split("\n").length - 1) && /BEGIN |END /.test(each));
    const words = `has an invalid PEM block at line ${line + 1},`;
    expect(() => new TlsCredentials({ trustedCaFile: written(text) })).toThrow(`which ${words}`);
    expect(() => normalizedPem(Buffer.from(text))).toThrow(`the file ${words}`);
  }
});

test("the output of openssl x509 -text and the runtime's own CA bundle are read", () => {
  const text = execFileSync("openssl", ["x509", "-text", "-in", between]);
  expect(normalizedPem(text)).toBe(readFileSync(between, "utf8"));
  expect(certificatesIn(rootCertificates.join("\n"))).toHaveLength(rootCertificates.length);
});

describe("a PEM file", () => {
  test.each(SPELLINGS)("with %s is read correctly", (_, spell) => {
    const chain = folder.join("chain.pem", good.certFile, between);
    const wanted = new TlsCredentials({ ...good, certFile: chain, trustedCaFile: chain }).options;
    const respelled = written(spell(readFileSync(chain, "utf8")));
    expect(new TlsCredentials({ ...good, certFile: respelled, trustedCaFile: respelled }).options).toEqual(wanted);
    const keyFile = written(spell(readFileSync(good.keyFile, "utf8")));
    expect(new TlsCredentials({ certFile: chain, keyFile, trustedCaFile: chain }).options).toEqual(wanted);
  });

  test("may hold certificates in any order, and the key as well", () => {
    const wanted = new TlsCredentials({ ...good, certFile: folder.join("right.pem", good.certFile, between) }).options;
    const all = folder.join("all.pem", between, good.keyFile, good.certFile);
    expect(new TlsCredentials({ ...good, certFile: all, keyFile: all }).options).toEqual(wanted);
  });

  const ENCRYPTED = { format: "pem", cipher: "aes-256-cbc", passphrase: "secret" } as const;
  test.each([
    [
      "keyFile",
      "with a passphrase",
      (): string | Uint8Array => key().export({ type: "pkcs8", ...ENCRYPTED }),
      /needs a passphrase: .*openssl pkey/,
    ],
    [
      "keyFile",
      "with a passphrase, as it was written once",
      (): string | Uint8Array => key().export({ type: "sec1", ...ENCRYPTED }),
      /needs a passphrase/,
    ],
    [
      "keyFile",
      "in DER",
      (): Uint8Array => key().export({ type: "pkcs8", format: "der" }),
      /contains UTF-16 or binary data: .*openssl pkey -inform der/,
    ],
    [
      "certFile",
      "in DER",
      (): Uint8Array => new X509Certificate(readFileSync(good.certFile)).raw,
      /contains UTF-16 or binary data: .*openssl x509 -inform der/,
    ],
    [
      "certFile",
      "with a key alone",
      (): string | Uint8Array => readFileSync(good.keyFile),
      /contains no certificate in PEM format, only PRIVATE KEY: choose another/,
    ],
    [
      "trustedCaFile",
      "to which PowerShell has appended a CA in UTF-16",
      (): Uint8Array => Buffer.concat([readFileSync(between), Buffer.from(readFileSync(good.certFile, "utf8"), "utf16le")]),
      /contains UTF-16 or binary data: save it as UTF-8/,
    ],
    [
      "trustedCaFile",
      "with a revocation list",
      (): string => readFileSync(between, "utf8") + readFileSync(between, "utf8").replaceAll("CERTIFICATE", "X509 CRL"),
      /contains a block of type X509 CRL, which would have no effect/,
    ],
    ["trustedCaFile", "that is empty", (): string => "\n", /is empty: it must contain a certificate/],
    [
      "trustedCaFile",
      "with a damaged certificate",
      (): string | Uint8Array => readFileSync(good.certFile, "utf8").replace(/M\w{8}/, ""),
      /contains a damaged certificate/,
    ],
  ] as const)("as %s %s is rejected with a remedy", (option, _, content, words) => {
    const files = { ...good, [option]: written(content()) };
    expect(() => new TlsCredentials(files)).toThrow(words);
    expect(() => new TlsCredentials(files)).toThrow(new RegExp(`^tls\\.${option} is ".*variant\\.pem", which `));
  });
});

test("an error shows a long path in full, but not a key that was passed in its place", () => {
  const keyFile = join(folder.path, "d".repeat(100), "missing.key");
  expect(() => new TlsCredentials({ ...good, keyFile })).toThrow(`tls.keyFile is "${keyFile}"`);
  const encoded = readFileSync(good.keyFile, "base64");
  expect(() => new TlsCredentials({ ...good, keyFile: encoded })).toThrow(`tls.keyFile is "${encoded.slice(0, 80)}…"`);
});
