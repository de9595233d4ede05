/** PEM files as editors, scripts and other programs write them are read, or refused with a remedy. */
import { createPrivateKey, X509Certificate } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Certificate, CertificateFolder } from "@quorate/test-support";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { TlsCredentials } from "../../src/platform/tls/credentials.js";
import { normalizedPem } from "../../src/platform/tls/pem.js";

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
  ["UTF-16, as PowerShell writes it", (text) => Buffer.from(`\uFEFF${text}`, "utf16le")],
  ["UTF-16 with the other byte order", (text) => Buffer.from(`\uFEFF${text}`, "utf16le").swap16()],
  ["indented lines", (text) => text.replaceAll(/^/gm, "    ")],
  ["empty lines and text in between", (text) => `made by hand\n\n${text.replaceAll("-----BEGIN", "\n\n# next\n-----BEGIN")}\n\n`],
  ["no final newline", (text) => text.trimEnd()],
  ["blocks without a line between them", (text) => text.replaceAll("-----\n-----", "----------")],
  ["newlines escaped for an environment variable", (text) => text.replaceAll("\n", "\\n")],
  ["escaped newlines and a comment", (text) => `# ours\n${text}`.replaceAll("\n", "\\r\\n")],
  ["escaped newlines in a line of its own", (text) => `# ours\n${text.replaceAll("\n", "\\n")}\n`],
  ["escaped newlines in quotes", (text) => JSON.stringify(text)],
  ["escaped newlines in an assignment", (text) => `export TLS_PEM=${JSON.stringify(text)}\n`],
  ["escaped newlines in JSON", (text) => JSON.stringify({ id: 1, "tls-pem": text }, null, 2)],
  ["spaces in place of newlines", (text) => text.replaceAll("\n", " ")],
  ["spaces in place of newlines, and text", (text) => text.replaceAll("-----BEGIN", "subject=a\n$&").replaceAll("\n", " ")],
  ["quotes around its lines", (text) => `"${text}"`],
  ["an assignment around its lines", (text) => `PEM='${text.trim()}'\n`],
  ["escaped newlines in YAML", (text) => `pem: ${text.replaceAll("\n", "\\n")}\n`],
  ["escaped newlines in JSON, after a URL", (text) => JSON.stringify({ url: "https://a.test/#b", text })],
  ["escaped newlines in JSON, after text", (text) => JSON.stringify({ text: `subject=a\n${text}` }, null, 2)],
  ["escaped newlines and indentation in quotes", (text) => JSON.stringify(text.replaceAll(/^/gm, "  "))],
  ["control characters between blocks", (text) => text.replaceAll("-----BEGIN", "\x1a\0$&")],
  ["a comment in Windows-1252", (text) => Buffer.from(`# clé\n${text}`, "latin1")],
  ["a comment that mentions a boundary", (text) => `Start at "-----BEGIN CERTIFICATE-----".\n${text}`],
];

const COMMENTED_OUT: readonly (readonly [string, (block: string) => string])[] = [
  ...["#", "# ", "  # ", "// ", "; ", "-- ", "REM "].flatMap((mark) => [
    [`${mark} before its first line`, (block: string) => mark + block] as const,
    [`${mark} before every line`, (block: string) => block.replaceAll(/^(?=.)/gm, mark)] as const,
  ]),
  ["# before a line with two escaped blocks", (block) => `# ${(block + block).replaceAll("\n", "\\n")}\n`],
  ["# before a line with spaces in place of newlines", (block) => `# ${block.replaceAll("\n", " ")}\n`],
  ["# before an assignment without newlines", (block) => `# CA="${block.replaceAll("\n", "")}"\n`],
  ["# before an assignment", (block) => `# CA=${JSON.stringify(block)}\n`],
];

describe.each(COMMENTED_OUT)("a CA with %s", (_, commentOut) => {
  test("is not trusted, wherever it is in the file", () => {
    const [kept, old] = [readFileSync(between, "utf8"), commentOut(readFileSync(good.certFile, "utf8"))];
    for (const text of [kept + old, old + kept, (old + kept + old).replaceAll("\n", "\r\n")]) {
      expect(new TlsCredentials({ trustedCaFile: written(text) }).options.ca).toEqual([kept]);
      expect(normalizedPem(Buffer.from(text))).toBe(kept);
    }
  });
});

test.each<readonly [string, (block: string) => string]>([
  ...["x", "OLD ", "old: ", '"'].flatMap((mark) => [
    [`${mark} before its first line`, (block: string) => mark + block] as const,
    [`${mark} before every line`, (block: string) => block.replaceAll(/^(?=.)/gm, mark)] as const,
  ]),
  ["a word and escaped newlines", (block) => `OLD ${block.replaceAll("\n", "\\n")}\n`],
  ["a comment that ends with an escaped newline", (block) => `# ours\\n${block.replaceAll("\n", "\\n")}\n`],
  ["a comment and spaces in place of newlines", (block) => `# ours ${block.replaceAll("\n", " ")}\n`],
])("a block with %s is neither used nor skipped, but an error", (_, spell) => {
  const [kept, unclear] = [readFileSync(between, "utf8"), spell(readFileSync(good.certFile, "utf8"))];
  for (const text of [kept + unclear, unclear + kept, unclear + kept + unclear]) {
    expect(() => new TlsCredentials({ trustedCaFile: written(text) })).toThrow(
      /which has other text before "-----BEGIN" on line/,
    );
    expect(() => normalizedPem(Buffer.from(text))).toThrow("the file has other text before");
  }
});

describe.each([
  ["replaced with spaces", (text: string) => text.replaceAll(/\s+/g, " ")],
  ["deleted", (text: string) => text.replaceAll("\n", "")],
  ["escaped", (text: string) => text.replaceAll("\n", "\\n")],
])("in a bundle whose line breaks were %s", (_, flatten) => {
  const HEADINGS = [
    ...["", "First\n=====\n", "## Our CAs\n\nFirst\n=====\n", "First\n#####\n", "First\n--\n", "### First ###\n"],
    ...["#\n# First\n#\n", "# First:\n", '# Label: "First"\n', "# ----- First -----\n", "; First;\n", "// See https://\n"],
  ];

  test.each(HEADINGS)("a CA under the heading %j is read, or the file is refused", (heading) => {
    const [one, other] = [readFileSync(between, "utf8"), readFileSync(good.certFile, "utf8")];
    const outcomeOf = (text: string): string => {
      try {
        return normalizedPem(Buffer.from(text));
      } catch (error) {
        return String(error).replace(/.*has other text before.*/, "refused");
      }
    };
    const texts = [flatten(heading + one + other), flatten(one + heading + other), `${one}${flatten(heading + other)}\n`];
    for (const text of texts) expect([one + other, "refused"], text).toContain(outcomeOf(text));
  });

  test.each([/^/, /^(?=.)/gm])("a CA with # directly at %s is still ignored", (start) => {
    const [kept, old] = [readFileSync(between, "utf8"), readFileSync(good.certFile, "utf8").replace(start, "#")];
    for (const text of [kept + old, old + kept]) expect(normalizedPem(Buffer.from(flatten(text)))).toBe(kept);
  });
});

test("a revocation list is skipped only if nothing before it could be a heading", () => {
  const list = readFileSync(good.certFile, "utf8").replaceAll("CERTIFICATE", "X509 CRL");
  const read = (text: string): string => normalizedPem(Buffer.from(list + text));
  for (const text of [`#${list}`, list.replaceAll(/^(?=.)/gm, "# ")]) expect(read(text)).toBe(list);
  const flat = ["### Staff ###", "# Staff:", "#########"].map((heading) => `${heading}\n${list}`.replaceAll("\n", " "));
  const joined = [
    `# end of list${list}`,
    `#########${list}`,
    `#\n${list}`.replaceAll("\n", " ").replace(" -----END", "\n-----END"),
  ];
  for (const text of [...flat, ...joined, `# ----- Staff -----\n${list}`.replaceAll("\n", "\\n")])
    expect(() => read(text), text).toThrow(/^the file has other text before .* or delete it/);
});

test("a CA is not trusted if it was commented out before the file's newlines were escaped", () => {
  const kept = readFileSync(between, "utf8");
  const text = `#${readFileSync(good.certFile, "utf8")}${kept}`.replaceAll("\n", "\\n");
  expect(normalizedPem(Buffer.from(text))).toBe(kept);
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
      /contains binary data: .*openssl pkey -inform der/,
    ],
    [
      "certFile",
      "in DER",
      (): Uint8Array => new X509Certificate(readFileSync(good.certFile)).raw,
      /contains binary data: .*openssl x509 -inform der/,
    ],
    [
      "certFile",
      "with a key alone",
      (): string | Uint8Array => readFileSync(good.keyFile),
      /contains no certificate in PEM format, only PRIVATE KEY: choose another/,
    ],
    [
      "trustedCaFile",
      "with its only CA commented out",
      (): string => `#${readFileSync(between, "utf8")}`,
      /is ignored if it is commented out/,
    ],
    [
      "trustedCaFile",
      "with a truncated block in quotes",
      (): string => JSON.stringify(readFileSync(between, "utf8").slice(0, 99)),
      /is truncated/,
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
