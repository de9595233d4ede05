/** The flags that restrict TLS connections: protocol versions, cipher suites, allowed names and revocation lists. */
import { X509Certificate } from "node:crypto";
import { getCiphers } from "node:tls";
import type { TlsPolicy } from "@quorate/raft";
import { otherNames } from "@quorate/raft/internal";
import { RevocationList } from "../../server/tls/revocation.js";
import { shown } from "../parsing/values.js";
import { type GivenFlags, misconfigured } from "./given.js";

const VERSIONS = ["TLS1.2", "TLS1.3"] as const;
/** As in Go, the suites of TLS 1.3 may be listed, but are not configurable. */
const TLS_13_SUITE = /^TLS_(AES_128_GCM_SHA256|AES_256_GCM_SHA384|CHACHA20_POLY1305_SHA256)$/;
/** etcd accepts these broken suites. Leaving them out only makes the list stricter. */
const OBSOLETE_SUITE = /^TLS_\w+_WITH_(RC4_128|3DES_EDE_CBC)_SHA$/;

/** The restrictions that clients and peers share. */
export function protocolPolicy(given: GivenFlags): TlsPolicy {
  const min = given.choice("tls-min-version", VERSIONS);
  const max = given.choice("tls-max-version", VERSIONS);
  const suites = given.list("cipher-suites");
  if (min === "TLS1.3" && max === "TLS1.2") throw given.invalid("tls-max-version", "it must not be below --tls-min-version");
  if (min === "TLS1.3" && suites.length > 0)
    throw given.invalid("cipher-suites", "cipher suites cannot be configured when only TLS1.3 is enabled");
  const ciphers = suites.filter((suite) => !TLS_13_SUITE.test(suite) && !OBSOLETE_SUITE.test(suite)).map(opensslName);
  const needs13 = min === "TLS1.3" || (suites.length > 0 && ciphers.length === 0);
  if (needs13 && max === "TLS1.2") throw given.invalid("cipher-suites", "it must list a usable suite for TLS1.2");
  return {
    ...(needs13 && { minVersion: "TLSv1.3" }),
    ...(max === "TLS1.2" && { maxVersion: "TLSv1.2" }),
    ...(ciphers.length > 0 && { ciphers: ciphers.join(":") }),
  };
}

function opensslName(suite: string): string {
  const [, exchange = "", cipher = ""] = /^TLS_(?:RSA|(ECDHE_(?:RSA|ECDSA)))_WITH_(\w+)$/.exec(suite) ?? [];
  const short = cipher.replace("AES_", "AES").replace("_CBC", "").replace("POLY1305_SHA256", "POLY1305");
  const name = (exchange === "" ? short : `${exchange}_${short}`).replaceAll("_", "-");
  if (!getCiphers().includes(name.toLowerCase()))
    throw misconfigured(
      `--cipher-suites contains the unknown suite ${shown(suite)}: use names like TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256`,
    );
  return name;
}

/** The flags that judge the certificates of one side. */
export const CERTIFICATE_CHECKS = {
  client: ["client-crl-file", "client-cert-allowed-hostname"],
  peer: ["peer-crl-file", "peer-cert-allowed-hostname", "peer-cert-allowed-cn"],
} as const;

export function certificatePolicy(given: GivenFlags, side: "client" | "peer"): TlsPolicy {
  const revoked = revocationList(given, `${side}-crl-file`);
  const hosts = given.list(`${side}-cert-allowed-hostname`);
  const names = given.list(`${side}-cert-allowed-cn`);
  if (hosts.length > 0 && names.length > 0)
    throw misconfigured("--peer-cert-allowed-cn and --peer-cert-allowed-hostname are both given: remove one of them");
  if (revoked === null && hosts.length + names.length === 0) return {};
  return {
    judge(chain) {
      const certificates = chain.map((der) => new X509Certificate(der));
      const [own] = certificates;
      if (own === undefined) return "it presented no certificate";
      if (names.length > 0 && !names.includes(commonNameOf(own))) return "its certificate's common name is not allowed";
      if (hosts.length > 0 && !hosts.some((host) => otherNames(host, own) === null))
        return "its certificate is not for an allowed host";
      return revoked?.objectionTo(certificates.map(({ serialNumber }) => serialNumber)) ?? null;
    },
  };
}

function revocationList(given: GivenFlags, flag: string): RevocationList | null {
  const path = given.text(flag);
  try {
    return path === undefined ? null : new RevocationList(path);
  } catch (error) {
    const remedy = "it must be a readable file with a certificate revocation list, in DER or PEM format";
    throw given.invalid(flag, `${remedy} (${(error as Error).message})`);
  }
}

/** Of several common names, Go (and therefore etcd) uses the last. */
function commonNameOf(certificate: X509Certificate): string {
  const names: string | readonly string[] | undefined = certificate.toLegacyObject().subject?.CN;
  return (typeof names === "string" ? names : names?.at(-1)) ?? "";
}
