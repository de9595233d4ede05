/** Encodes and signs certificates, without depending on which openssl is installed. */
import {
  constants,
  createHash,
  createPublicKey,
  type KeyObject,
  randomBytes,
  type SigningOptions,
  sign,
  X509Certificate,
} from "node:crypto";
import { createRequire } from "node:module";

export interface Subject {
  readonly name: string;
  readonly nameType: NameType;
  readonly privateKey: KeyObject;
}

export interface CertificateOptions {
  /** Subject alternative names, such as `IP:10.0.0.1,DNS:a.example`, or null for none. Default: localhost and 127.0.0.1. */
  readonly names?: string | null;
  /** Issues a certificate that has already expired. */
  readonly isExpired?: boolean;
  /** Null omits the extension, which allows every usage. Default: serverAuth and clientAuth. */
  readonly extendedKeyUsage?: ExtendedKeyUsage | readonly ExtendedKeyUsage[] | null;
  /** By default, the extension is omitted. */
  readonly keyUsage?: readonly KeyUsage[];
  /** Default false. */
  readonly isCa?: boolean;
  /** For a CA, the number of CAs that may follow it. Default: any. */
  readonly pathLength?: number;
  /** Further extensions, with the object identifier and the value in hexadecimal. */
  readonly extensions?: readonly (readonly [id: string, value: string, isCritical?: boolean])[];
  /** Signs with SHA-1, which needs an issuer with an elliptic curve key. */
  readonly hasWeakSignature?: boolean;
  /** Signs other bytes than those of the certificate. */
  readonly hasWrongSignature?: boolean;
  /** Default 3. A certificate keeps its extensions even if its version does not allow them. */
  readonly version?: 1 | 3;
  /** False omits all extensions, as a real version 1 certificate does. */
  readonly hasExtensions?: boolean;
  /** Default: the name of the certificate's file. */
  readonly commonName?: string;
  /** The string type of the common name. Default "utf8String". */
  readonly nameType?: NameType;
  /** False omits the subject key identifier. Certificates that the subject issues still name one, as those of keytool do. */
  readonly hasKeyIdentifier?: boolean;
  /** For a CA, the only DNS domain for which it may issue certificates. */
  readonly permittedDomain?: string;
  /** The subject's key. It signs with RSA-PSS, or with SHA-512 if it is P-521. Default "P-256". */
  readonly key?: "P-256" | "P-521" | "RSA";
}

type NameType = "utf8String" | "teletexString" | "bmpString";
type ExtendedKeyUsage = "serverAuth" | "clientAuth" | "codeSigning" | "any";
type KeyUsage = "digitalSignature" | "nonRepudiation" | "keyEncipherment" | "keyAgreement" | "keyCertSign" | "cRLSign";

const COMMON_NAME = "2.5.4.3";

/** `identifier` is the encoded AlgorithmIdentifier. */
type Signature = SigningOptions & { readonly hash: string; readonly identifier: string };
const SHA256 = "300d06096086480165030402010500";
const SIGNATURES: Readonly<Record<string, Signature>> = {
  prime256v1: { hash: "sha256", identifier: "300a06082a8648ce3d040302" },
  secp521r1: { hash: "sha512", identifier: "300a06082a8648ce3d040304" },
  rsa: {
    hash: "sha256",
    identifier: `304106092a864886f70d01010a3034a00f${SHA256}a11c301a06092a864886f70d010108${SHA256}a203020120`,
    padding: constants.RSA_PKCS1_PSS_PADDING,
    saltLength: 32,
  },
};
const WEAK: Signature = { hash: "sha1", identifier: "300906072a8648ce3d0401" };
const DAY_MS = 86_400_000;

const require = createRequire(import.meta.url);
const publicKeyOf = ({ privateKey }: Subject): Buffer => createPublicKey(privateKey).export({ type: "spki", format: "der" });
const keyIdOf = (subject: Subject): Buffer => createHash("sha1").update(publicKeyOf(subject)).digest();

/** Returns a certificate in PEM format, with a lifetime of one day. */
export function certify(subject: Subject, issuer: Subject, options: CertificateOptions): string {
  const { names = "IP:127.0.0.1,DNS:localhost", isExpired = false, isCa = false, keyUsage, pathLength, version = 3 } = options;
  const { extendedKeyUsage = ["serverAuth", "clientAuth"] } = options;
  // Loaded on demand, because most processes that import this package need no certificates.
  const { AsnConvert, OctetString } = require("@peculiar/asn1-schema") as typeof import("@peculiar/asn1-schema");
  const x509 = require("@peculiar/asn1-x509") as typeof import("@peculiar/asn1-x509");

  const extensions = new x509.Extensions();
  const extend = (extnID: string, value: object, critical = false): void => {
    extensions.push(new x509.Extension({ extnID, critical, extnValue: new OctetString(AsnConvert.serialize(value)) }));
  };
  extend(
    x509.id_ce_basicConstraints,
    new x509.BasicConstraints({ cA: isCa, ...(pathLength !== undefined && { pathLenConstraint: pathLength }) }),
    true,
  );
  if (options.hasKeyIdentifier !== false)
    extend(x509.id_ce_subjectKeyIdentifier, new x509.SubjectKeyIdentifier(keyIdOf(subject)));
  if (options.permittedDomain !== undefined) {
    const subtree = new x509.GeneralSubtree({ base: new x509.GeneralName({ dNSName: options.permittedDomain }) });
    extend(
      x509.id_ce_nameConstraints,
      new x509.NameConstraints({ permittedSubtrees: new x509.GeneralSubtrees([subtree]) }),
      true,
    );
  }
  const keyIdentifier = new x509.KeyIdentifier(keyIdOf(issuer));
  extend(x509.id_ce_authorityKeyIdentifier, new x509.AuthorityKeyIdentifier({ keyIdentifier }));
  if (names !== null) {
    const list = names.split(/,(?! )/).map((name) => new x509.GeneralName(parseName(name)));
    extend(x509.id_ce_subjectAltName, new x509.SubjectAlternativeName(list), subject.name === "");
  }
  if (extendedKeyUsage !== null) {
    const ids = {
      serverAuth: x509.id_kp_serverAuth,
      clientAuth: x509.id_kp_clientAuth,
      codeSigning: x509.id_kp_codeSigning,
      any: x509.anyExtendedKeyUsage,
    };
    extend(x509.id_ce_extKeyUsage, new x509.ExtendedKeyUsage([extendedKeyUsage].flat().map((usage) => ids[usage])));
  }
  if (keyUsage !== undefined)
    extend(x509.id_ce_keyUsage, new x509.KeyUsage(keyUsage.reduce((bits, usage) => bits | x509.KeyUsageFlags[usage], 0)), true);
  for (const [extnID, hex, critical = false] of options.extensions ?? [])
    extensions.push(new x509.Extension({ extnID, critical, extnValue: new OctetString(Buffer.from(hex, "hex")) }));

  const nameOf = ({ name, nameType }: Subject) => {
    const attribute = new x509.AttributeTypeAndValue({ type: COMMON_NAME, value: new x509.AttributeValue({ [nameType]: name }) });
    return new x509.Name(name === "" ? [] : [new x509.RelativeDistinguishedName([attribute])]);
  };
  const start = Date.now() - (isExpired ? 2 * DAY_MS : 0);
  const usual = SIGNATURES[issuer.privateKey.asymmetricKeyDetails?.namedCurve ?? "rsa"] as Signature;
  const { hash, identifier, ...padding } = options.hasWeakSignature === true ? WEAK : usual;
  const signatureAlgorithm = AsnConvert.parse(Buffer.from(identifier, "hex"), x509.AlgorithmIdentifier);
  const tbsCertificate = new x509.TBSCertificate({
    version: version - 1,
    // The first byte keeps the number positive.
    serialNumber: Uint8Array.of(0x10, ...randomBytes(15)).buffer,
    signature: signatureAlgorithm,
    issuer: nameOf(issuer),
    validity: new x509.Validity({ notBefore: new Date(start), notAfter: new Date(start + DAY_MS) }),
    subject: nameOf(subject),
    subjectPublicKeyInfo: AsnConvert.parse(publicKeyOf(subject), x509.SubjectPublicKeyInfo),
    ...(options.hasExtensions !== false && { extensions }),
  });
  const signed = options.hasWrongSignature === true ? Buffer.alloc(1) : Buffer.from(AsnConvert.serialize(tbsCertificate));
  const signature = sign(hash, signed, { key: issuer.privateKey, ...padding });
  const certificate = new x509.Certificate({
    tbsCertificate,
    signatureAlgorithm,
    signatureValue: Uint8Array.from(signature).buffer,
  });
  return new X509Certificate(Buffer.from(AsnConvert.serialize(certificate))).toString();
}

function parseName(name: string): { iPAddress: string } | { dNSName: string } | { uniformResourceIdentifier: string } {
  if (name.startsWith("URI:")) return { uniformResourceIdentifier: name.slice("URI:".length) };
  if (name.startsWith("IP:")) return { iPAddress: name.slice("IP:".length) };
  if (name.startsWith("DNS:")) return { dNSName: name.slice("DNS:".length) };
  throw new Error(`the name "${name}" must start with IP:, DNS: or URI:`);
}
