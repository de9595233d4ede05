/** Reads ASN.1's DER encoding one level at a time, so time and memory are linear in the input, however deeply it is nested. */

export const Tag = {
  boolean: 0x01,
  integer: 0x02,
  bitString: 0x03,
  octetString: 0x04,
  objectId: 0x06,
  utf8String: 0x0c,
  utcTime: 0x17,
  generalizedTime: 0x18,
  sequence: 0x30,
  set: 0x31,
  // The context-specific tags of a certificate (RFC 5280, sections 4.1 and 4.2.1.6).
  dnsName: 0x82,
  ipAddress: 0x87,
  version: 0xa0,
  extensions: 0xa3,
} as const;

export interface Element {
  readonly tag: number;
  readonly content: Buffer;
  /** The content with its tag and length. */
  readonly encoded: Buffer;
}

/** The low bits of a tag that continues in the next byte. */
const LONG_TAG = 0x1f;
const INDEFINITE_LENGTH = 0x80;

/** Splits bytes into consecutive elements. Throws a RangeError if one is incomplete. */
export function decodeAll(bytes: Buffer): readonly Element[] {
  const elements: Element[] = [];
  for (let at = 0; at < bytes.length;) {
    const [tag, first] = [bytes.readUInt8(at), bytes.readUInt8(at + 1)];
    if ((tag & LONG_TAG) === LONG_TAG || first === INDEFINITE_LENGTH) throw new RangeError("an element has an unsupported form");
    const lengthBytes = first < 0x80 ? 0 : first & 0x7f;
    const start = at + 2 + lengthBytes;
    const end = start + (first < 0x80 ? first : bytes.readUIntBE(at + 2, lengthBytes));
    if (end > bytes.length) throw new RangeError("an element is incomplete");
    elements.push({ tag, content: bytes.subarray(start, end), encoded: bytes.subarray(at, end) });
    at = end;
  }
  return elements;
}

/** Throws a RangeError unless the element has the tag. */
export function contentOf(element: Element | undefined, tag: number): Buffer {
  if (element?.tag !== tag) throw new RangeError("an element is missing");
  return element.content;
}

/** Throws a RangeError unless the element is a sequence. */
export function fieldsOf(sequence: Element | undefined): readonly Element[] {
  return decodeAll(contentOf(sequence, Tag.sequence));
}
