/** Encodes and signs certificates, without depending on which openssl is installed. */
import { createHash, createPublicKey, type KeyObject, randomBytes, sign, X509Certificate } from "node:crypto";
import { createRequire } from "node:module";

export interface Subject {
  readonly name: string;
  readonly privateKey: KeyObject;
}

export interface CertificateOptions {
  /** Subject alternative names, such as `IP:10.0.0.1,DNS:a.example`, or null for none. Default: localhost and 127.0.0.1. */
  readonly names?: string | null;
  /** Issues a certificate that has already expired. */
  readonly isExpired?: boolean;
  /** Null omits the extension, which allows every usage. Default: both. */
  readonly extendedKeyUsage?: "serverAuth" | "clientAuth" | null;
}

const COMMON_NAME = "2.5.4.3";
const ECDSA_WITH_SHA256 = "1.2.840.10045.4.3.2";
const DAY_MS = 86_400_000;

const require = createRequire(import.meta.url);
const publicKeyOf = ({ privateKey }: Subject): Buffer => createPublicKey(privateKey).export({ type: "spki", format: "der" });
const keyIdOf = (subject: Subject): Buffer => createHash("sha1").update(publicKeyOf(subject)).digest();

/** Returns a certificate in PEM format, with a lifetime of one day. */
export function certify(subject: Subject, issuer: Subject, options: CertificateOptions & { readonly isCa?: boolean }): string {
  const { names = "IP:127.0.0.1,DNS:localhost", isExpired = false, extendedKeyUsage, isCa = false } = options;
  // Loaded on demand, because most processes that import this package need no certificates.
  const { AsnConvert, OctetString } = require("@peculiar/asn1-schema") as typeof import("@peculiar/asn1-schema");
  const x509 = require("@peculiar/asn1-x509") as typeof import("@peculiar/asn1-x509");

  const extensions = new x509.Extensions();
  const extend = (extnID: string, value: object, critical = false): void => {
    extensions.push(new x509.Extension({ extnID, critical, extnValue: new OctetString(AsnConvert.serialize(value)) }));
  };
  extend(x509.id_ce_basicConstraints, new x509.BasicConstraints({ cA: isCa }), true);
  extend(x509.id_ce_subjectKeyIdentifier, new x509.SubjectKeyIdentifier(keyIdOf(subject)));
  const keyIdentifier = new x509.KeyIdentifier(keyIdOf(issuer));
  extend(x509.id_ce_authorityKeyIdentifier, new x509.AuthorityKeyIdentifier({ keyIdentifier }));
  if (names !== null) {
    const list = names.split(",").map((name) => new x509.GeneralName(parseName(name)));
    extend(x509.id_ce_subjectAltName, new x509.SubjectAlternativeName(list));
  }
  if (extendedKeyUsage !== null) {
    const ids = { serverAuth: x509.id_kp_serverAuth, clientAuth: x509.id_kp_clientAuth };
    extend(x509.id_ce_extKeyUsage, new x509.ExtendedKeyUsage(extendedKeyUsage ? [ids[extendedKeyUsage]] : Object.values(ids)));
  }

  const nameOf = ({ name }: Subject) => {
    const attribute = new x509.AttributeTypeAndValue({ type: COMMON_NAME, value: new x509.AttributeValue({ utf8String: name }) });
    return new x509.Name([new x509.RelativeDistinguishedName([attribute])]);
  };
  const start = Date.now() - (isExpired ? 2 * DAY_MS : 0);
  const signatureAlgorithm = new x509.AlgorithmIdentifier({ algorithm: ECDSA_WITH_SHA256 });
  const tbsCertificate = new x509.TBSCertificate({
    version: x509.Version.v3,
    // The first byte keeps the number positive.
    serialNumber: Uint8Array.of(0x10, ...randomBytes(15)).buffer,
    signature: signatureAlgorithm,
    issuer: nameOf(issuer),
    validity: new x509.Validity({ notBefore: new Date(start), notAfter: new Date(start + DAY_MS) }),
    subject: nameOf(subject),
    subjectPublicKeyInfo: AsnConvert.parse(publicKeyOf(subject), x509.SubjectPublicKeyInfo),
    extensions,
  });
  const signature = sign("sha256", Buffer.from(AsnConvert.serialize(tbsCertificate)), issuer.privateKey);
  const certificate = new x509.Certificate({
    tbsCertificate,
    signatureAlgorithm,
    signatureValue: Uint8Array.from(signature).buffer,
  });
  return new X509Certificate(Buffer.from(AsnConvert.serialize(certificate))).toString();
}

function parseName(name: string): { iPAddress: string } | { dNSName: string } {
  if (name.startsWith("IP:")) return { iPAddress: name.slice("IP:".length) };
  if (name.startsWith("DNS:")) return { dNSName: name.slice("DNS:".length) };
  throw new Error(`the name "${name}" must start with IP: or DNS:`);
}
