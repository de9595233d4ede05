/** etcd's TLS flags. As in etcd, the scheme of each URL decides whether it uses TLS. */

import { join } from "node:path";
import type { PeerTlsOptions } from "@quorate/raft";
import type { ClientTlsOptions } from "../../server/index.js";
import type { CertificateFiles } from "../../server/tls/generate.js";
import { type GivenFlags, misconfigured } from "./given.js";
import { CERTIFICATE_CHECKS, certificatePolicy, protocolPolicy } from "./tls-policy.js";
import type { EtcdListener, EtcdUrl } from "./urls.js";

function firstSet(given: GivenFlags, flags: readonly string[]): string | undefined {
  const flag = flags.find((each) => given.isOn(each) || given.text(each) !== undefined);
  return flag === undefined ? undefined : given.origin(flag);
}

export function usesAutoTls(given: GivenFlags, prefix: "" | "peer-" = ""): boolean {
  return given.isOn(`${prefix}auto-tls`) && firstSet(given, [`${prefix}cert-file`, `${prefix}key-file`]) === undefined;
}

export function clientTlsOf(
  given: GivenFlags,
  listeners: readonly EtcdListener[],
  directory: string,
): ClientTlsOptions | undefined {
  const protocol = protocolPolicy(given);
  const checks = ["client-cert-auth", ...CERTIFICATE_CHECKS.client];
  const wanted = firstSet(given, [...checks, "trusted-ca-file", "cert-file", "auto-tls"]);
  for (const { accepts, serves, option } of listeners)
    if (wanted !== undefined && accepts.plaintext && serves !== "monitoring")
      given.warnings.push(`${option} has a URL without TLS, where ${wanted} has no effect and anybody can connect`);
  const secure = listeners.find(({ accepts }) => accepts.tls);
  if (secure === undefined) return undefined;
  const trustedCaFile = given.text("trusted-ca-file");
  const check = firstSet(given, checks);
  if (check !== undefined && trustedCaFile === undefined)
    throw misconfigured(`${check} needs --trusted-ca-file: the CA that signs the client certificates`);
  const { certFile, keyFile } = usesAutoTls(given)
    ? selfSignedFiles(directory)
    : { certFile: given.text("cert-file"), keyFile: given.text("key-file") };
  if (certFile === undefined || keyFile === undefined)
    throw misconfigured(`${secure.option} has a URL with TLS: set --cert-file and --key-file, or --auto-tls`);
  const policy = { ...protocol, ...certificatePolicy(given, "client"), keepsConnections: true };
  return { certFile, keyFile, ...(trustedCaFile !== undefined && { trustedCaFile }), policy };
}

/** "auto" encrypts without authenticating. Undefined is plaintext. */
export function peerTlsOf(given: GivenFlags, listen: EtcdUrl): PeerTlsOptions | "auto" | undefined {
  const protocol = protocolPolicy(given);
  const check = firstSet(given, ["peer-client-cert-auth", "peer-trusted-ca-file", ...CERTIFICATE_CHECKS.peer]);
  if (!listen.isSecure) {
    const wanted = check ?? firstSet(given, ["peer-cert-file", "peer-auto-tls"]);
    if (wanted !== undefined)
      given.warnings.push(`the peer URL ${listen.text} has no TLS, so ${wanted} has no effect and anybody can connect to it`);
    return undefined;
  }
  if (usesAutoTls(given, "peer-")) {
    if (check !== undefined)
      throw misconfigured(`--peer-auto-tls does not authenticate peers, so ${check} needs --peer-cert-file and --peer-key-file`);
    if (protocol.maxVersion === "TLSv1.2") throw given.invalid("tls-max-version", "--peer-auto-tls needs TLS1.3");
    return "auto";
  }
  const [certFile, keyFile, trustedCaFile] = ["cert", "key", "trusted-ca"].map((file) => given.text(`peer-${file}-file`));
  if (certFile === undefined || keyFile === undefined || trustedCaFile === undefined)
    throw misconfigured(
      `the peer URL ${listen.text} uses TLS: set --peer-cert-file, --peer-key-file and --peer-trusted-ca-file, or --peer-auto-tls`,
    );
  // etcd does not examine its own certificate, and single-member setups rely on that.
  return {
    certFile,
    keyFile,
    trustedCaFile,
    policy: { ...protocol, ...certificatePolicy(given, "peer"), allowsUnfitCertificate: true, keepsConnections: true },
  };
}

/** Where etcd keeps the certificate of --auto-tls. */
export function selfSignedFiles(directory: string): CertificateFiles {
  const folder = join(directory, "fixtures", "client");
  return { certFile: join(folder, "cert.pem"), keyFile: join(folder, "key.pem") };
}
