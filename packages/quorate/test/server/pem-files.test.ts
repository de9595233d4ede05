/** Every option that names a PEM file accepts the same forms as the TLS options. */
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { Tag } from "@quorate/raft/internal";
import { CertificateFolder } from "@quorate/test-support";
import { afterAll, describe, expect, onTestFinished, test } from "vitest";
import { authSettingsOf } from "../../src/server/auth-settings.js";
import { ReportClient } from "../../src/server/console/report-client.js";
import { encode } from "../../src/server/tls/der.js";
import { RevocationList } from "../../src/server/tls/revocation.js";

const folder = new CertificateFolder();
afterAll(() => folder.remove());
const authority = folder.authority("ca");
const { certFile, keyFile } = authority.issue("server");
const [ca = "", cert = "", key = ""] = [authority.certFile, certFile, keyFile].map((path) => readFileSync(path, "utf8"));

const sequence = (...fields: Buffer[]) => encode(Tag.sequence, ...fields);
const revoked = sequence(sequence(encode(Tag.integer, Buffer.of(7))));
const der = sequence(sequence(encode(Tag.utcTime, Buffer.from("200101000000Z")), revoked));
const crl = `-----BEGIN X509 CRL-----\n${der.toString("base64")}\n-----END X509 CRL-----\n`;

test.each([
  ["truncated", crl.slice(0, 40)],
  ["commented out", `#${crl}`],
  ["damaged", crl.replace("\nM", "\n-M")],
  ["mislabeled", crl.replaceAll("X509 CRL", "CRL")],
])("a second revocation list that is %s is not skipped", (_, second) => {
  const path = join(folder.path, "two.crl");
  writeFileSync(path, crl + second);
  expect(() => new RevocationList(path)).toThrow(/^the file (has an invalid PEM block at line 4|must contain X509 CRL)/);
});

describe.each<[string, (text: string) => string | Buffer]>([
  ["a byte order mark and CRLF", (text) => `\uFEFF${text.replaceAll("\n", "\r\n")}`],
  ["indentation", (text) => text.replaceAll(/^/gm, "  ")],
])("with %s", (_, convert) => {
  function save(name: string, text: string): string {
    const path = join(folder.path, name);
    writeFileSync(path, convert(text));
    return path;
  }

  test("JWT keys are read", () => {
    const { jwt } = authSettingsOf({
      jwt: { algorithm: "ES256", privateKeyFile: save("key", key), publicKeyFile: save("cert", cert) },
    });
    expect(jwt?.signing?.export({ type: "pkcs8", format: "pem" })).toBe(key);
  });

  test("a revocation list is read", () => {
    const list = new RevocationList(save("crl", ca + crl));
    expect(list.objectionTo(["07"])).toBe("its certificate is revoked");
  });

  test("the console reaches another member, even if the CA comes first in the chain", async () => {
    const server = createServer({ ca, cert, key, requestCert: true }, (_request, response) => response.writeHead(404).end());
    await once(server.listen(0, "127.0.0.1"), "listening");
    const client = new ReportClient({ clientTls: { certFile: save("chain", ca + cert), keyFile: save("key", key) } });
    onTestFinished(() => {
      client.close();
      server.close();
    });
    expect(await client.fetch(`https://127.0.0.1:${(server.address() as AddressInfo).port}`, 1, null)).toBe(
      "its console is not enabled",
    );
  });
});
