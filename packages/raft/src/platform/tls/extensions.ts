/**
 * Reads what a certificate is valid for from its DER encoding (RFC 5280, section 4.2.1). `X509Certificate` cannot be relied on for
 * that: on Deno, `keyUsage` describes another extension than on Node.js, and `subjectAltName` does not escape its separator.
 */
import { contentOf, decodeAll, type Element, fieldsOf, Tag } from "./der.js";

/** A null property means that the certificate lacks the extension. */
export interface Extensions {
  /** Only version 3 has extensions. */
  readonly isVersion3: boolean;
  readonly dnsNames: readonly string[];
  readonly hasIpAddress: boolean;
  /** Whether the certificate has a subject key identifier. */
  readonly hasKeyIdentifier: boolean;
  /** The object identifiers in hexadecimal. */
  readonly extendedKeyUsage: readonly string[] | null;
  /** The first eight bits. */
  readonly keyUsage: number | null;
  readonly netscapeType: number | null;
  /** The number of CAs that may follow this one in a chain, or -1 if the basic constraints say that it is not a CA. */
  readonly maxPathLength: number | null;
  /** Whether an extension is critical although OpenSSL does not know it, which makes the certificate unusable. */
  readonly hasUnknownCritical: boolean;
  /** Whether the issuer signed the certificate with SHA-1 or an older digest. */
  readonly hasWeakSignature: boolean;
}

/** The values of `extendedKeyUsage`. */
export const Usage = { serverAuth: "2b06010505070301", clientAuth: "2b06010505070302" } as const;

const Id = {
  keyUsage: "551d0f",
  subjectAltName: "551d11",
  basicConstraints: "551d13",
  extendedKeyUsage: "551d25",
  netscapeType: "6086480186f8420101",
} as const;
/** This extension must not be critical. */
const SUBJECT_KEY_IDENTIFIER = "551d0e";

/** The extensions that OpenSSL allows to be critical. */
const KNOWN = new Set<string>([
  ...Object.values(Id),
  // Name constraints, CRL distribution points, and the four extensions for policies.
  ...["551d1e", "551d1f", "551d20", "551d21", "551d24", "551d36"],
  // IP address blocks, AS numbers, and OCSP's "no check".
  ...["2b06010505070107", "2b06010505070108", "2b0601050507300105"],
]);
/** RSA with MD2, MD4, MD5 or SHA-1, which has two identifiers, and ECDSA or DSA with SHA-1. */
const WEAK_SIGNATURE = /^(?:2a864886f70d01010[2-5]|2b0e03021d|2a8648ce3d0401|2a8648ce380403)$/;

/** Completes "its certificate …". */
export const MALFORMED = "is not valid DER, or repeats an extension: issue a new one";

/** Returns null for a malformed certificate, which must be refused. */
export function extensionsOf(der: Buffer): Extensions | null {
  try {
    const [body, algorithm] = fieldsOf(only(der));
    const fields = fieldsOf(body);
    const extensions = fields.find(({ tag }) => tag === Tag.extensions);
    const list = extensions === undefined ? [] : fieldsOf(only(extensions.content)).map(fieldsOf);
    const values = valuesIn(list);
    const read = <Value>(id: string, parse: (element: Element | undefined) => Value): Value | null => {
      const value = values.get(id);
      return value === undefined ? null : parse(only(value));
    };
    const names = read(Id.subjectAltName, fieldsOf) ?? [];
    return {
      isVersion3: fields[0]?.tag === Tag.version && fields[0].content.toString("hex") === "020102",
      dnsNames: names.filter(({ tag }) => tag === Tag.dnsName).map(({ content }) => content.toString("latin1")),
      hasIpAddress: names.some(({ tag }) => tag === Tag.ipAddress),
      hasKeyIdentifier: values.has(SUBJECT_KEY_IDENTIFIER),
      extendedKeyUsage: read(Id.extendedKeyUsage, (list) => fieldsOf(list).map(objectIdOf)),
      keyUsage: read(Id.keyUsage, bitsOf),
      netscapeType: read(Id.netscapeType, bitsOf),
      maxPathLength: read(Id.basicConstraints, pathLengthOf),
      hasUnknownCritical: list.some(([id, isCritical]) => isTrue(isCritical) && !KNOWN.has(objectIdOf(id))),
      hasWeakSignature: WEAK_SIGNATURE.test(objectIdOf(fieldsOf(algorithm)[0])),
    };
  } catch {
    return null;
  }
}

/** The encoded value of each extension, by its identifier. */
function valuesIn(list: readonly (readonly Element[])[]): ReadonlyMap<string, Buffer> {
  const values = new Map(list.map((fields) => [objectIdOf(fields[0]), contentOf(fields.at(-1), Tag.octetString)]));
  // The runtime might have verified the other copy.
  if (values.size < list.length) throw new RangeError("an extension is repeated");
  return values;
}

function only(bytes: Buffer): Element | undefined {
  const [element, ...others] = decodeAll(bytes);
  return others.length === 0 ? element : undefined;
}

function objectIdOf(element: Element | undefined): string {
  return contentOf(element, Tag.objectId).toString("hex");
}

/** A bit string starts with the number of its unused bits. */
function bitsOf(element: Element | undefined): number {
  return contentOf(element, Tag.bitString)[1] ?? 0;
}

function isTrue(element: Element | undefined): boolean {
  return element?.tag === Tag.boolean && Boolean(element.content[0]);
}

function pathLengthOf(constraints: Element | undefined): number {
  const [isCa, length] = fieldsOf(constraints);
  if (!isTrue(isCa)) return -1;
  return length === undefined ? Number.POSITIVE_INFINITY : Number(`0x${contentOf(length, Tag.integer).toString("hex")}`);
}
