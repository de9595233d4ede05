/** CA-issued certificates, and where Node.js admits each of them. */
import { basename } from "node:path";
import type { Authority, Certificate, CertificateFolder } from "./certificates.js";
import type { CertificateOptions } from "./x509.js";

/** As a caller of the client port or the peer port, or as the server that was dialed. */
export type CertificateRole = "client" | "peer" | "server";

export interface CertificateCase extends Certificate {
  readonly title: string;
  /** The host that is dialed. */
  readonly host: string;
  readonly admitted: readonly CertificateRole[];
  /** The runtimes that refuse the certificate in every role. */
  readonly refusedOn?: readonly string[];
  /** Why Bun and Deno must say that they refuse a caller with the certificate. */
  readonly reason?: RegExp;
  /** Whether the CA file lacks a root CA, without which the console may refuse the certificate. */
  readonly hasNoRoot?: boolean;
  /** Whether only the runtime finds the fault, because Quorate does not repeat that check. */
  readonly needsRuntime?: boolean;
}

const ALL = ["client", "peer", "server"] as const;
const CALLER = ["client", "peer"] as const;
/** cfssl's usages "signing" and "key encipherment", and the default of cert-manager. */
const USUAL = { keyUsage: ["digitalSignature", "keyEncipherment"] } as const;
const CA = { keyUsage: ["keyCertSign", "cRLSign"] } as const;

/** Subject alternative names, the dialed host, and whether they match. */
const NAMES = [
  ["DNS:a.peers.test", "a.peers.test", true],
  ["DNS:A.Peers.test", "a.peers.TEST", true],
  ["DNS:a.peers.test", "a.peers.test.", true],
  ["DNS:a.peers.test.", "a.peers.test.", true],
  ["DNS:a.peers.test", "b.peers.test", false],
  ["DNS:*.Peers.test", "A.peers.test", true],
  ["DNS:*.peers.test", "a.peers.test.", true],
  ["DNS:*.peers.test", "peers.test", false],
  ["DNS:*.peers.test", "a.b.peers.test", false],
  ["DNS:a*.peers.test", "ab.peers.test", false],
  ["DNS:*.test", "a.test", false],
  ["DNS:b.peers.test, DNS:a.peers.test", "a.peers.test", false],
  ["IP:127.0.0.1", "a.peers.test", false],
  ["IP:127.0.0.2", "127.0.0.1", false],
  ["DNS:127.0.0.1", "127.0.0.1", false],
  ["IP:::1", "127.0.0.1", false],
] as const;

/** Generates the certificates in `folder`. */
export function certificateCases(folder: CertificateFolder): readonly CertificateCase[] {
  const cases: CertificateCase[] = [];
  const root = folder.authority("root", CA);
  const id = (): string => `case-${cases.length}`;
  const add = (title: string, admitted: readonly CertificateRole[], files: Certificate, more: Partial<CertificateCase> = {}) =>
    cases.push({ title, admitted, host: "127.0.0.1", ...files, ...more });
  const issue = (options: Parameters<Authority["issue"]>[1] = {}, by = root) => by.issue(id(), { ...USUAL, ...options });
  const trusted = (options: CertificateOptions) => issue({}, folder.authority(`${id()}-ca`, { ...CA, ...options }));
  const through = (options: CertificateOptions, above = root): Certificate => {
    const between = above.below(`${id()}-between`, { ...CA, ...options });
    const { certFile, keyFile } = issue({}, between);
    return {
      certFile: folder.join(`chain-${basename(certFile)}`, certFile, between.certFile),
      keyFile,
      trustedCaFile: above.certFile,
    };
  };
  /** Puts another CA first in the CA file. */
  const after = (options: CertificateOptions, files: Certificate): Certificate => ({
    ...files,
    trustedCaFile: folder.join(`${id()}-both.crt`, folder.authority(`${id()}-first`, options).certFile, files.trustedCaFile),
  });
  const pinned = (files: Certificate): Certificate => ({ ...files, trustedCaFile: files.certFile });

  add("from cfssl", ALL, issue());
  add("from cert-manager", ALL, issue({ key: "RSA", commonName: "", extendedKeyUsage: null }));
  for (const [names, host, isMatch] of NAMES)
    add(`${names} for ${host}`, isMatch ? ALL : CALLER, issue({ names, commonName: host }), { host });
  add("only a common name", ["client"], issue({ names: null, commonName: "a.test" }), { host: "a.test" });
  add("a URI that imitates a host", ["client"], issue({ names: "URI:x:y, DNS:a.test" }), { host: "a.test" });

  const USAGES = [
    [null, ALL],
    [["serverAuth", "clientAuth"], ALL],
    [["clientAuth", "codeSigning", "serverAuth"], ALL],
    [["serverAuth"], ["server"]],
    [["clientAuth"], ["client"]],
    [["clientAuth", "any"], ["client"]],
    [["codeSigning"], []],
    [["any"], []],
  ] as const;
  for (const [extendedKeyUsage, admitted] of USAGES) {
    const title = `extendedKeyUsage ${extendedKeyUsage?.join() ?? "absent"}`;
    add(`${title} without keyUsage`, admitted, root.issue(id(), { extendedKeyUsage }));
    add(`${title} with keyUsage`, admitted, issue({ extendedKeyUsage }));
    add(`${title} with keyUsage nonRepudiation`, [], issue({ extendedKeyUsage, keyUsage: ["nonRepudiation"] }));
  }
  add("keyUsage digitalSignature", ALL, issue({ keyUsage: ["digitalSignature"] }));
  add("keyUsage keyEncipherment", ["server"], issue({ keyUsage: ["keyEncipherment"] }), { refusedOn: ["bun"] });
  add("keyUsage keyAgreement", ALL, issue({ keyUsage: ["keyAgreement"] }), { refusedOn: ["bun"] });
  add("Netscape type server", ["server"], issue({ extensions: [["2.16.840.1.113730.1.1", "03020640"]] }));

  add("expired", [], issue({ isExpired: true }));
  add("a CA's own certificate", ALL, issue({ isCa: true }), { refusedOn: ["deno"], reason: /CA:TRUE/ });
  add("version 1", ALL, issue({ version: 1 }), { refusedOn: ["bun", "deno"] });
  add("another CA", [], { ...issue({}, folder.authority("other")), trustedCaFile: root.certFile });
  add("a wrong signature", [], issue({ hasWrongSignature: true }));
  add("a wrong signature in version 1", [], issue({ hasWrongSignature: true, version: 1 }));
  add("a CA with RSA-PSS", ALL, trusted({ key: "RSA" }));
  add("a CA with P-521", ALL, trusted({ key: "P-521" }));
  add("an expired CA", [], trusted({ isExpired: true }), { reason: /has expired/ });
  add("a trusted certificate that is not a CA", [], trusted({ isCa: false }));
  add("a CA for clients only", CALLER, trusted({ extendedKeyUsage: "clientAuth" }));
  add("an intermediate CA", ALL, through({ pathLength: 0 }, folder.authority("short", { pathLength: 1 })));
  add("an intermediate CA that its root forbids", [], through({}, folder.authority("shorter", { pathLength: 0 })));
  add("an intermediate CA that may not sign", [], through({ keyUsage: ["digitalSignature"] }));
  add("an expired intermediate CA", [], through({ isExpired: true }));
  add("a name that its CA may use", ALL, through({ permittedDomain: "localhost" }));
  add("a name that its CA may not use", [], through({ permittedDomain: "team.test" }), { needsRuntime: true });
  add("a trusted intermediate CA", ALL, issue({}, root.below("trusted")), { hasNoRoot: true });
  add("a CA's key rollover", ALL, through({ commonName: "rolled" }, folder.authority("rolled", { pathLength: 0 })));
  const OLD = { version: 1, hasExtensions: false } as const;
  add("a version 1 root CA", ALL, trusted(OLD));
  add("a version 1 intermediate CA", [], through(OLD));
  const impostor = folder.authority("impostor", { commonName: "root" });
  add("a forged version 1 intermediate CA", [], { ...through(OLD, impostor), trustedCaFile: root.certFile });
  add("a signature with SHA-1", [], issue({ hasWeakSignature: true }), { reason: /SHA-1/ });
  add("a root CA that signed itself with SHA-1", ALL, trusted({ hasWeakSignature: true }));
  add("a CA with an unknown critical extension", [], trusted({ extensions: [["1.2.3.4", "0500", true]] }), {
    reason: /critical/,
  });
  add("a CA with a critical policy", ALL, trusted({ extensions: [["2.5.29.32", "300830060604551d2000", true]] }));
  for (const nameType of ["teletexString", "bmpString"] as const) {
    const named = { nameType, commonName: "Müller" };
    add(`a CA whose name is a ${nameType}`, ALL, trusted(named));
    add(`an intermediate CA whose name is a ${nameType}`, ALL, through(named));
    add(`a version 1 root CA whose name is a ${nameType}`, ALL, trusted({ ...named, ...OLD }));
    add(`an unrelated CA whose name is a ${nameType}`, ALL, after(named, issue()));
  }
  const BARE = { hasKeyIdentifier: false };
  add("a CA without a key identifier", ALL, trusted(BARE));
  add("an intermediate CA without a key identifier", ALL, through(BARE));
  const namesake = folder.authority("namesake", { ...BARE, commonName: "root" });
  add("a namesake of a CA without a key identifier", [], { ...issue(), trustedCaFile: namesake.certFile });
  add("a CA's predecessor with another type of key", ALL, after({ commonName: "root", key: "P-521" }, issue()));
  add("expired, and itself in the CA file", [], pinned(issue({ isExpired: true })));
  add("for code signing, and itself in the CA file", [], pinned(issue({ extendedKeyUsage: "codeSigning" })));
  return cases;
}
