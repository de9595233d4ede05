/** Where a peer port may listen, and which certificates it accepts. No socket is opened. */
import { X509Certificate } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { type Certificate, CertificateFolder, replaceFile } from "@quorate/test-support";
import { afterAll, describe, expect, test } from "vitest";
import { Exposure } from "../../src/platform/tcp/exposure.js";
import { TlsCredentials } from "../../src/platform/tls/credentials.js";
import { PEER_AUTO_TLS_KEY } from "../../src/runtime/api/secret.js";

const folder = new CertificateFolder();
afterAll(() => folder.remove());
const root = folder.authority("root");
const tls = root.issue("member");
const secret = "0123456789abcdef".repeat(4);

test.each<[string, object, number]>([
  ["nothing", {}, 3],
  ["a secret", { secret }, 6],
  ["certificates", { tls }, 6],
  ["insecure", { insecure: true }, 6],
  ["optional TLS", { tls: { ...tls, optional: true } }, 3],
  ["the public key of automatic TLS", { secret: PEER_AUTO_TLS_KEY }, 3],
  ["an undefined secret and insecure", { secret: undefined, insecure: true }, 3],
  ["an undefined secret and certificates", { secret: undefined, tls }, 0],
])("the addresses that %s allows", (_title, options, count) => {
  const addresses = ["127.0.1.1", "::1", "::ffff:127.0.0.1", "192.0.2.1", "0.0.0.0", "::"];
  expect(addresses.filter((ip) => new Exposure(options).objectionTo(ip, ip) === null)).toEqual(addresses.slice(0, count));
});

describe("a peer certificate without an extended key usage", () => {
  const unstated = { extendedKeyUsage: null };
  const intermediate = root.below("intermediate");
  const unrelated = folder.authority("unrelated");
  const REFUSAL = "states no extended key usage";
  const objectionTo = (credentials: TlsCredentials, { certFile }: Certificate): string | null =>
    credentials.objectionTo(new X509Certificate(readFileSync(certFile)));

  test.each([
    ["the same CA", root, root.certFile],
    ["another certificate of that CA", root, root.reissue("reissued").certFile],
    ["a CA below it", root, intermediate.certFile],
    ["a CA above it", intermediate, root.certFile],
  ])("is refused if the client port trusts %s", (_title, members, clientCaFile) => {
    const [stated, app] = [members.issue("stated"), members.issue("app", unstated)];
    const credentials = new TlsCredentials(stated, { isMember: true, clientCaFile });
    expect([objectionTo(credentials, stated), objectionTo(credentials, app)]).toEqual([null, expect.stringContaining(REFUSAL)]);
    expect(() => new TlsCredentials(app, { isMember: true, clientCaFile })).toThrow(REFUSAL);
  });

  test("is accepted only while the CAs are separate, even if the client port's file breaks", () => {
    const clientCaFile = folder.join("changing.crt", unrelated.certFile);
    const files = root.issue("old-member", unstated);
    const credentials = new TlsCredentials(files, { isMember: true, clientCaFile });
    expect(objectionTo(credentials, files)).toBeNull();
    replaceFile(clientCaFile, root.certFile);
    expect(objectionTo(credentials, files)).toContain(REFUSAL);
    writeFileSync(clientCaFile, "");
    expect(objectionTo(credentials, files)).toContain(REFUSAL);
  });

  test("does not replace a member's own certificate", async () => {
    const credentials = new TlsCredentials(root.issue("renewed"), { isMember: true, clientCaFile: root.certFile, patienceMs: 0 });
    const before = credentials.options;
    root.issue("renewed", unstated);
    expect(await credentials.reloadIfChanged()).toContain(REFUSAL);
    expect(credentials.options).toBe(before);
  });
});
