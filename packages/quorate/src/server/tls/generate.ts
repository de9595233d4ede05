/** Generates certificates (RFC 5280). Node.js has no API for that, and container images often lack openssl. */
import { createHash, generateKeyPairSync, type KeyObject, randomBytes, sign, X509Certificate } from "node:crypto";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { isIPv4, isIPv6 } from "node:net";
import { dirname } from "node:path";
import { normalizedPem, Tag } from "@quorate/raft/internal";
import { encode } from "./der.js";

const objectId = (hex: string): Buffer => encode(Tag.objectId, Buffer.from(hex, "hex"));
const extension = (id: string, value: Buffer, ...flags: Buffer[]): Buffer =>
  encode(Tag.sequence, objectId(id), ...flags, encode(Tag.octetString, value));

const ECDSA_WITH_SHA256 = encode(Tag.sequence, objectId("2a8648ce3d040302"));
const VERSION_3 = encode(Tag.version, encode(Tag.integer, Uint8Array.of(2)));
const TRUE = encode(Tag.boolean, Uint8Array.of(0xff));
const Id = {
  commonName: "550403",
  organization: "55040a",
  subjectKey: "551d0e",
  keyUsage: "551d0f",
  subjectAltName: "551d11",
  basicConstraints: "551d13",
  authorityKey: "551d23",
} as const;
const KEY_CERT_SIGN = encode(Tag.bitString, Uint8Array.of(2, 0x04));
const KEY_IDENTIFIER = 0x80;
const YEAR_MS = 365 * 86_400_000;

export interface CertificateFiles {
  readonly certFile: string;
  readonly keyFile: string;
}

interface Subject {
  readonly name: Buffer;
  readonly publicKey: Buffer;
  readonly privateKey: KeyObject;
}

/** Keeps an existing certificate until it expires, because clients may have been told to trust it. */
export function ensureSelfSigned(files: CertificateFiles, hosts: readonly string[], years: number): void {
  if (isValid(files.certFile)) return;
  const subject = newSubject(Id.organization, "etcd");
  save(files, subject, certify(subject, subject, years, hostsExtension(hosts)));
}

/** Generates a CA, and a certificate that it signs. The CA's key is discarded, so that it can never sign another one. */
export function generateWithCa(files: CertificateFiles, caFile: string, hosts: readonly string[]): void {
  const [ca, subject] = [newSubject(Id.commonName, "quorate dev"), newSubject(Id.commonName, "node")];
  save(files, subject, certify(subject, ca, 1, hostsExtension(hosts)));
  const isCa = extension(Id.basicConstraints, encode(Tag.sequence, TRUE), TRUE);
  writeFileSync(caFile, certify(ca, ca, 1, isCa, extension(Id.keyUsage, KEY_CERT_SIGN, TRUE)));
}

function newSubject(attribute: string, value: string): Subject {
  const { publicKey, privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  const name = encode(Tag.set, encode(Tag.sequence, objectId(attribute), encode(Tag.utf8String, Buffer.from(value))));
  return { name: encode(Tag.sequence, name), publicKey: publicKey.export({ type: "spki", format: "der" }), privateKey };
}

/** Returns the certificate in PEM format. */
function certify(subject: Subject, issuer: Subject, years: number, ...extensions: readonly Buffer[]): string {
  const now = Date.now();
  // Strict verifiers, such as Python's, require key identifiers.
  const keyId = ({ publicKey }: Subject): Buffer => createHash("sha256").update(publicKey).digest().subarray(0, 20);
  const subjectKey = extension(Id.subjectKey, encode(Tag.octetString, keyId(subject)));
  const issuerKey = extension(Id.authorityKey, encode(Tag.sequence, encode(KEY_IDENTIFIER, keyId(issuer))));
  const body = encode(
    Tag.sequence,
    VERSION_3,
    encode(Tag.integer, Uint8Array.of(1), randomBytes(15)),
    ECDSA_WITH_SHA256,
    issuer.name,
    encode(Tag.sequence, time(now), time(now + years * YEAR_MS)),
    subject.name,
    subject.publicKey,
    encode(Tag.extensions, encode(Tag.sequence, ...extensions, subjectKey, issuerKey)),
  );
  const signature = encode(Tag.bitString, Uint8Array.of(0), sign("sha256", body, issuer.privateKey));
  return new X509Certificate(encode(Tag.sequence, body, ECDSA_WITH_SHA256, signature)).toString();
}

/** The certificate is written last, so a valid one always has its key. */
function save({ certFile, keyFile }: CertificateFiles, { privateKey }: Subject, certificate: string): void {
  mkdirSync(dirname(certFile), { recursive: true, mode: 0o700 });
  for (const file of [certFile, keyFile]) rmSync(file, { force: true });
  writeFileSync(keyFile, privateKey.export({ type: "pkcs8", format: "pem" }), { mode: 0o600, flush: true });
  writeFileSync(certFile, certificate);
}

function hostsExtension(hosts: readonly string[]): Buffer {
  return extension(Id.subjectAltName, encode(Tag.sequence, ...[...new Set(hosts)].map(alternativeName)));
}

function isValid(certFile: string): boolean {
  try {
    return Date.parse(new X509Certificate(normalizedPem(readFileSync(certFile))).validTo) > Date.now();
  } catch {
    return false;
  }
}

function alternativeName(host: string): Buffer {
  if (isIPv4(host)) return encode(Tag.ipAddress, Uint8Array.from(host.split("."), Number));
  if (!isIPv6(host)) return encode(Tag.dnsName, Buffer.from(host));
  // The URL parser writes an embedded IPv4 address in hexadecimal.
  const halves = new URL(`http://[${host}]`).hostname.slice(1, -1).split("::");
  const [start = "", end = ""] = halves.map((half) => half.replaceAll(/(\w+):?/g, (_, group: string) => group.padStart(4, "0")));
  return encode(Tag.ipAddress, Buffer.from(start + end.padStart(32 - start.length, "0"), "hex"));
}

/** RFC 5280 requires two-digit years until 2049. */
function time(ms: number): Buffer {
  const digits = `${new Date(ms).toISOString().slice(0, 19).replaceAll(/\D/g, "")}Z`;
  return digits < "2050" ? encode(Tag.utcTime, Buffer.from(digits.slice(2))) : encode(Tag.generalizedTime, Buffer.from(digits));
}
