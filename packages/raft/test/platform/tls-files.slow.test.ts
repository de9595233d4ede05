import { readFileSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { type Authority, type Certificate, CertificateFolder, replaceFile } from "@quorate/test-support";
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from "vitest";
import { TlsCredentials } from "../../src/platform/tls/credentials.js";

const DAY_MS = 86_400_000;
const folder = new CertificateFolder();
let ours: Authority;

beforeAll(() => {
  ours = folder.authority("ours");
});
afterEach(() => vi.useRealTimers());
afterAll(() => folder.remove());

function setClock(time: number): void {
  vi.useFakeTimers({ toFake: ["Date"], now: time });
}

function replace(old: Certificate, next: Certificate): void {
  replaceFile(old.keyFile, next.keyFile);
  replaceFile(old.certFile, next.certFile);
}

describe("replaced TLS files", () => {
  test("that stay invalid are reported once, and the previous files stay in use", async () => {
    const files = ours.issue("a");
    const credentials = new TlsCredentials(files, { patienceMs: 0 });
    const before = credentials.options;
    writeFileSync(files.certFile, "half a certificate");
    expect(await credentials.reloadIfChanged()).toMatch(
      /^the (peer )?certificate file is ".*a\.crt", which contains no certificate in PEM format: .*; the previous certificates stay in use until the files are fixed$/,
    );
    expect(await credentials.reloadIfChanged()).toBeNull();
    rmSync(files.keyFile);
    replaceFile(files.certFile, ours.issue("b").certFile);
    expect(await credentials.reloadIfChanged()).toMatch(
      /a\.key", which cannot be read: there is no such file; the previous certificates stay in use/,
    );
    expect(credentials.options).toBe(before);
  });

  test("that mismatch only briefly are not reported", async () => {
    const [files, next] = [ours.issue("c"), ours.issue("d")];
    const credentials = new TlsCredentials(files);
    const before = credentials.options;
    replaceFile(files.certFile, next.certFile);
    expect(await credentials.reloadIfChanged()).toBeNull();
    expect(credentials.options).toBe(before);
    replaceFile(files.keyFile, next.keyFile);
    expect(await credentials.reloadIfChanged()).toBeNull();
    expect(credentials.options).not.toBe(before);
  });

  const pemOf = ({ certFile }: Authority): string => readFileSync(certFile, "utf8");
  const trusted = ({ authorities }: TlsCredentials): readonly string[] => authorities.map(({ subject }) => subject);

  test.each([
    ["commented out", (pem: string) => pem.replaceAll(/^(?=.)/gm, "# ")],
    ["commented out in its first line", (pem: string) => `#${pem}`],
    ["inside a multi-line comment", (pem: string) => `/*\n${pem}*/\n`],
    ["truncated", (pem: string) => `${pem.slice(0, 200)}\n`],
  ])("withdraw a CA that is %s, with a warning", async (_, spoil) => {
    const other = folder.authority("other");
    const trustedCaFile = folder.join("two.crt", other.certFile, ours.certFile);
    const credentials = new TlsCredentials({ ...ours.issue("e"), trustedCaFile }, { patienceMs: 0 });
    writeFileSync(trustedCaFile, spoil(pemOf(other)) + pemOf(ours));
    expect(await credentials.reloadIfChanged()).toMatch(
      /^the CA file is ".*two\.crt", which has an invalid PEM block .*; only its valid certificates are trusted/,
    );
    expect(trusted(credentials)).toEqual(["CN=ours"]);
  });

  test("keep the previous CAs if the CA file is missing or has no valid block", async () => {
    const trustedCaFile = folder.join("one.crt", ours.certFile);
    const credentials = new TlsCredentials({ trustedCaFile }, { patienceMs: 0 });
    for (const spoil of [
      () => truncateSync(trustedCaFile, 200),
      () => truncateSync(trustedCaFile),
      () => rmSync(trustedCaFile),
    ]) {
      spoil();
      expect(await credentials.reloadIfChanged()).toMatch(/^the CA file .*; the previous certificates stay in use/);
      expect(trusted(credentials)).toEqual(["CN=ours"]);
    }
  });

  test.each([
    ["the key is missing", ({ keyFile }: Certificate) => rmSync(keyFile), "there is no such file"],
    ["the key does not match", ({ keyFile }: Certificate) => replaceFile(keyFile, ours.issue("g").keyFile), "is not the key"],
    ["it signed the member's own certificate", () => undefined, "is not signed by a CA"],
  ])("withdraw a CA although %s", async (_, spoil, words) => {
    const other = folder.authority("other");
    const files = { ...ours.issue("f"), trustedCaFile: folder.join("two.crt", other.certFile, ours.certFile) };
    const credentials = new TlsCredentials(files, { patienceMs: 0, isMember: true });
    const { cert } = credentials.options;
    spoil(files);
    replaceFile(files.trustedCaFile, other.certFile);
    expect(await credentials.reloadIfChanged()).toContain(words);
    expect([trusted(credentials), credentials.options.cert]).toEqual([["CN=other"], cert]);
  });

  test.each([
    [
      "of another node",
      () => ours.issue("elsewhere", { names: "IP:10.0.0.2" }),
      /is valid for IP Address:10\.0\.0\.2, not for 127/,
    ],
    ["that has expired", () => ours.issue("ended", { isExpired: true }), /expired on 20/],
    ["from another CA", () => folder.authority("new").issue("early"), /is not signed by a CA in ".*ours\.crt"/],
  ])("with a certificate %s do not replace a valid one", async (_, issue, words) => {
    const files = ours.issue("good");
    const credentials = new TlsCredentials(files, { patienceMs: 0, isMember: true, host: "127.0.0.1" });
    const before = credentials.options;
    replace(files, issue());
    expect(await credentials.reloadIfChanged()).toMatch(words);
    expect(credentials.options).toBe(before);
    replace(files, ours.issue("better"));
    expect(await credentials.reloadIfChanged()).toBeNull();
    expect(credentials.options).not.toBe(before);
  });
});

describe("a certificate", () => {
  test("that has expired is reported until it is replaced", async () => {
    const files = ours.issue("old", { isExpired: true });
    const credentials = new TlsCredentials(files);
    expect(await credentials.reloadIfChanged()).toMatch(
      /^the (peer )?certificate file is ".*old\.crt", whose certificate expired on 20\d\d-.*: replace the file and its key/,
    );
    replace(files, ours.issue("new"));
    expect(await credentials.reloadIfChanged()).toBeNull();
  });

  test("that expires soon is reported, as is a CA that expires soon", async () => {
    const files = ours.issue("short");
    const credentials = new TlsCredentials({ certFile: files.certFile, keyFile: files.keyFile });
    const authorities = new TlsCredentials({ trustedCaFile: ours.certFile });
    expect([await credentials.reloadIfChanged(), await authorities.reloadIfChanged()]).toEqual([null, null]);
    setClock(Date.now() + 0.95 * DAY_MS);
    expect(await credentials.reloadIfChanged()).toMatch(
      /^the (peer )?certificate file is ".*short\.crt", whose certificate expires on 20/,
    );
    expect(await credentials.reloadIfChanged()).toBeNull();
    expect(await authorities.reloadIfChanged()).toMatch(
      /^the (peer )?CA file is ".*ours\.crt", whose CA certificate expires on .*: add the new CA certificate/,
    );
  });

  test("that is not valid yet, or does not name this node, is reported", async () => {
    const files = ours.issue("early");
    expect(await new TlsCredentials(files, { host: "10.0.0.1" }).reloadIfChanged()).toMatch(
      /whose certificate is valid for IP Address:127\.0\.0\.1, DNS:localhost, not for 10\.0\.0\.1: issue one whose subjectAltName includes 10\.0\.0\.1, which peers use to reach this node$/,
    );
    setClock(Date.now() - DAY_MS);
    expect(await new TlsCredentials(files).reloadIfChanged()).toMatch(/is not valid until .*: check this machine's clock$/);
  });

  test("of a member must chain to a trusted CA through the intermediates in its file", () => {
    const between = ours.below("between");
    const { certFile, keyFile } = between.issue("below");
    const open = (trustedCaFile: string, chain = certFile): TlsCredentials =>
      new TlsCredentials({ certFile: chain, keyFile, trustedCaFile }, { isMember: true });
    expect(() => open(ours.certFile)).toThrow(/is not signed by a CA in ".*ours\.crt", so the other members would refuse/);
    expect(() => open(ours.certFile, folder.join("chain.pem", certFile, between.certFile))).not.toThrow();
    expect(() => open(between.certFile)).not.toThrow();
  });
});
