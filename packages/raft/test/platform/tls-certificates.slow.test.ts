/** Our own reading of certificates must agree with Node's. The `certificates` suite runs real handshakes on every runtime. */
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { connect, createServer } from "node:tls";
import { CertificateFolder, certificateCases } from "@quorate/test-support";
import * as fc from "fast-check";
import { afterAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { chainFault } from "../../src/platform/tls/chain.js";
import { decodeAll, fieldsOf } from "../../src/platform/tls/der.js";
import { extensionsOf, MALFORMED, Usage } from "../../src/platform/tls/extensions.js";
import { objectionToMember } from "../../src/platform/tls/files.js";
import { certificatesIn } from "../../src/platform/tls/pem.js";
import { otherNames, serverIdentity } from "../../src/platform/tls/server-identity.js";

const folder = new CertificateFolder();
afterAll(() => folder.remove());
const authority = folder.authority("ca");
const read = (file: string) => certificatesIn(readFileSync(file, "utf8"));
const issue = (options: Parameters<typeof authority.issue>[1]) =>
  new X509Certificate(readFileSync(authority.issue("issued", options).certFile));

test.each(certificateCases(folder).filter(({ needsRuntime }) => needsRuntime !== true))(
  "a certificate is judged as by Node.js: $title",
  ({ certFile, trustedCaFile, host, admitted }) => {
    const chain = read(certFile);
    const own = chain[0] as X509Certificate;
    const passes = (purpose: keyof typeof Usage) => chainFault(chain, purpose, read(trustedCaFile), Date.now()) === null;
    const verdicts = {
      client: passes("clientAuth"),
      peer: passes("clientAuth") && objectionToMember(own) === null,
      server: passes("serverAuth") && otherNames(host, own) === null,
    };
    expect(Object.entries(verdicts).flatMap(([role, isAdmitted]) => (isAdmitted ? role : []))).toEqual(admitted);
  },
);

test("NODE_TLS_REJECT_UNAUTHORIZED=0 does not make an untrusted server acceptable", async () => {
  vi.stubEnv("NODE_TLS_REJECT_UNAUTHORIZED", "0");
  const { certFile, keyFile } = authority.issue("untrusted");
  const server = createServer({ cert: readFileSync(certFile), key: readFileSync(keyFile) });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const socket = connect({ host: "127.0.0.1", port: (server.address() as AddressInfo).port, ...serverIdentity("127.0.0.1") });
  onTestFinished(() => {
    vi.unstubAllEnvs();
    socket.destroy();
    server.close();
  });
  await expect(once(socket, "secureConnect")).rejects.toMatchObject({ code: "UNABLE_TO_VERIFY_LEAF_SIGNATURE" });
});

describe("host names", () => {
  const label = fc.constantFrom("a", "A", "b", "k", "a-b", "-a", "a_b", "*", "a*", "xn--a", "1");
  const name = fc.array(label, { minLength: 1, maxLength: 4 }).map((labels) => labels.join("."));

  test("match as in OpenSSL, with or without a trailing dot", async () => {
    let matches = 0;
    const property = fc.property(name, fc.array(name, { maxLength: 3 }), (domain, others) => {
      const certificate = issue({ names: [`*.${domain}`, ...others].map((each) => `DNS:${each}`).join(",") });
      const subdomains = ["a", "A-1", "-", "a_b", "*", "a.b", "xn--a", "\u212A"].map((first) => `${first}.${domain}`);
      for (const host of [
        domain,
        ...subdomains,
        ...others.flatMap((each) => [each.toUpperCase(), each.replace("k", "\u212A")]),
      ]) {
        const isMatch = certificate.checkHost(host, { subject: "never", partialWildcards: false }) !== undefined;
        matches += Number(isMatch);
        expect(
          [host, `${host}.`].map((each) => otherNames(each, certificate) === null),
          host,
        ).toEqual([isMatch, isMatch]);
      }
    });
    await fc.assert(property, { seed: 1, numRuns: 60 });
    expect(matches).toBeGreaterThan(100);
  });

  test("an IPv6 address matches in any notation", () => {
    const certificate = issue({ names: "IP:2001:db8::1" });
    expect(otherNames("2001:DB8:0:0:0:0:0:1", certificate)).toBeNull();
    expect(otherNames("2001:db8::2", certificate)).toContain("not for 2001:db8::2");
  });
});

describe("extensions", () => {
  const { raw } = issue({ names: "DNS:a.test,IP:10.0.0.1", keyUsage: ["digitalSignature"] });

  test("of a damaged certificate are refused, or read as by Node.js", async () => {
    let compared = 0;
    // The signature, whose length varies, is left alone.
    const bodyLength = fieldsOf(decodeAll(raw)[0])[0]?.encoded.length ?? 0;
    const property = fc.property(fc.noBias(fc.nat(bodyLength)), fc.nat(255), (at, byte) => {
      const der = Buffer.from(raw).fill(byte, at, at + 1);
      const extensions = extensionsOf(der);
      let theirs: X509Certificate;
      try {
        theirs = new X509Certificate(der);
      } catch {
        return;
      }
      const objection = otherNames("elsewhere.example", theirs);
      expect(objection).not.toBeNull();
      if (objection === MALFORMED) return;
      // Node.js reports an extension that OpenSSL cannot parse as missing, and refuses the certificate in the handshake.
      if (extensions === null || !theirs.keyUsage || !theirs.subjectAltName) return;
      compared += 1;
      const names = theirs.subjectAltName.split(", ");
      const dnsNames = names
        .flatMap((each) => /^DNS:(.*)/.exec(each)?.[1] ?? [])
        .map((each) => (each.startsWith('"') ? String(JSON.parse(each)) : each));
      expect(extensions).toMatchObject({ dnsNames, hasIpAddress: names.some((each) => each.startsWith("IP Address:")) });
      expect(Object.values(Usage).map((usage) => extensions.extendedKeyUsage?.includes(usage))).toEqual(
        ["1.3.6.1.5.5.7.3.1", "1.3.6.1.5.5.7.3.2"].map((usage) => theirs.keyUsage?.includes(usage)),
      );
    });
    await fc.assert(property, { seed: 2, numRuns: 1000 });
    expect(compared).toBeGreaterThan(100);
  });

  test("of a truncated certificate, or of arbitrary bytes, are refused", async () => {
    for (let length = 0; length < raw.length; length += 1) expect(extensionsOf(raw.subarray(0, length))).toBeNull();
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 60 }), (bytes) => extensionsOf(Buffer.from(bytes)) === null),
      { seed: 3 },
    );
  });

  test("that are repeated are refused", () => {
    const certificate = issue({ extendedKeyUsage: "clientAuth", extensions: [["2.5.29.37", "3000"]] });
    expect(objectionToMember(certificate)).toContain("repeats an extension");
    expect(otherNames("localhost", certificate)).toContain("repeats an extension");
  });
});
