/** The certificate of --auto-tls (RFC 5280). It is generated here, because container images often lack openssl. */
import { generateKeyPairSync, randomBytes, sign, X509Certificate } from "node:crypto";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { isIPv4, isIPv6 } from "node:net";
import { dirname, join } from "node:path";
import { encode, Tag } from "./der.js";

const objectId = (hex: string): Buffer => encode(Tag.objectId, Buffer.from(hex, "hex"));
const ECDSA_WITH_SHA256 = encode(Tag.sequence, objectId("2a8648ce3d040302"));
const ORGANIZATION = objectId("55040a");
const SUBJECT_ALT_NAME = objectId("551d11");
const NAME = encode(
  Tag.sequence,
  encode(Tag.set, encode(Tag.sequence, ORGANIZATION, encode(Tag.utf8String, Buffer.from("etcd")))),
);
const VERSION_3 = encode(0xa0, encode(Tag.integer, Uint8Array.of(2)));
const EXTENSIONS = 0xa3;
const DNS_NAME = 0x82;
const IP_ADDRESS = 0x87;
const YEAR_MS = 365 * 86_400_000;

export interface CertificateFiles {
  readonly certFile: string;
  readonly keyFile: string;
}

/** Where etcd keeps them. */
export function selfSignedFiles(directory: string): CertificateFiles {
  const folder = join(directory, "fixtures", "client");
  return { certFile: join(folder, "cert.pem"), keyFile: join(folder, "key.pem") };
}

/** Keeps an existing certificate until it expires, because clients may have been told to trust it. */
export function ensureSelfSigned({ certFile, keyFile }: CertificateFiles, hosts: readonly string[], years: number): void {
  if (isValid(certFile)) return;
  const { publicKey, privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  const now = Date.now();
  const names = encode(Tag.sequence, ...[...new Set(hosts)].map(alternativeName));
  const body = encode(
    Tag.sequence,
    VERSION_3,
    encode(Tag.integer, Uint8Array.of(1), randomBytes(15)),
    ECDSA_WITH_SHA256,
    NAME,
    encode(Tag.sequence, time(now), time(now + years * YEAR_MS)),
    NAME,
    publicKey.export({ type: "spki", format: "der" }),
    encode(EXTENSIONS, encode(Tag.sequence, encode(Tag.sequence, SUBJECT_ALT_NAME, encode(Tag.octetString, names)))),
  );
  const signature = encode(Tag.bitString, Uint8Array.of(0), sign("sha256", body, privateKey));
  mkdirSync(dirname(certFile), { recursive: true, mode: 0o700 });
  // The certificate is written last, so a valid one always has its key.
  for (const file of [certFile, keyFile]) rmSync(file, { force: true });
  writeFileSync(keyFile, privateKey.export({ type: "pkcs8", format: "pem" }), { mode: 0o600, flush: true });
  writeFileSync(certFile, new X509Certificate(encode(Tag.sequence, body, ECDSA_WITH_SHA256, signature)).toString());
}

function isValid(certFile: string): boolean {
  try {
    return Date.parse(new X509Certificate(readFileSync(certFile)).validTo) > Date.now();
  } catch {
    return false;
  }
}

function alternativeName(host: string): Buffer {
  if (isIPv4(host)) return encode(IP_ADDRESS, Uint8Array.from(host.split("."), Number));
  if (!isIPv6(host)) return encode(DNS_NAME, Buffer.from(host));
  // The URL parser writes an embedded IPv4 address in hexadecimal.
  const halves = new URL(`http://[${host}]`).hostname.slice(1, -1).split("::");
  const [start = "", end = ""] = halves.map((half) => half.replaceAll(/(\w+):?/g, (_, group: string) => group.padStart(4, "0")));
  return encode(IP_ADDRESS, Buffer.from(start + end.padStart(32 - start.length, "0"), "hex"));
}

/** RFC 5280 requires two-digit years until 2049. */
function time(ms: number): Buffer {
  const digits = `${new Date(ms).toISOString().slice(0, 19).replaceAll(/\D/g, "")}Z`;
  return digits < "2050" ? encode(Tag.utcTime, Buffer.from(digits.slice(2))) : encode(Tag.generalizedTime, Buffer.from(digits));
}
