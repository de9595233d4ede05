/**
 * Parses PEM leniently: it accepts a byte order mark, UTF-16, indentation, and any line endings, escaped ones or none. OpenSSL
 * silently skips a block whose first line is not exact and uses the next one instead, so it is given only normalized blocks.
 *
 * As in OpenSSL and Go, a block starts at the start of a line (RFC 7468, section 2), and all other text is ignored. That is how
 * operators comment out a CA that must no longer be trusted.
 */
import { createPrivateKey, type KeyObject, X509Certificate } from "node:crypto";

interface Block {
  readonly label: string;
  readonly body: string;
}

const BEGIN = "-----BEGIN ";
const BLOCK = /^-----BEGIN ([A-Z0-9 ]+)-----(.*?)-----END \1-----/s;
const INDENTATION = /^(?:\s|\\[nr])*$/;
/** What precedes a block with escaped line breaks that is still a string of JSON or of an environment file, such as `CA="`. */
const STRING_START = /^(?:\w-?|[\s.,:={["'\\])*["'=]$/;
const CERTIFICATE_LABELS = new Set(["CERTIFICATE", "X509 CERTIFICATE"]);
/** Matches binary (DER) data, which starts with an ASN.1 SEQUENCE tag. */
const BINARY = /^0.*[\0\uFFFD]/s;

/** @internal Decodes a text file as UTF-8, or as UTF-16 if it has that byte order mark. */
export function textOf(bytes: Uint8Array): string {
  const [first, second] = bytes;
  const encoding = first === 0xff && second === 0xfe ? "utf-16le" : first === 0xfe && second === 0xff ? "utf-16be" : "utf-8";
  return new TextDecoder(encoding).decode(bytes);
}

/** @internal The complete blocks of any PEM file, in the form that OpenSSL requires. */
export function normalizedPem(bytes: Uint8Array): string {
  return scan(textOf(bytes))
    .blocks.map(({ label, body }) => clean(label, body))
    .join("");
}

/** Parses the certificates in a PEM file. An error's message completes the sentence "the file …, which ". */
export function certificatesIn(text: string): readonly X509Certificate[] {
  const blocks = blocksIn(text);
  const found = blocks.filter(({ label }) => CERTIFICATE_LABELS.has(label));
  if (found.length === 0)
    throw new Error(
      missing("certificate", text, blocks, "openssl x509 -inform der, or for a .p12 or .pfx file with openssl pkcs12 -nodes"),
    );
  try {
    return found.map(({ body }) => new X509Certificate(clean("CERTIFICATE", body)));
  } catch {
    throw new Error("contains a damaged certificate: regenerate the file");
  }
}

/** Parses the private key in a PEM file. An error's message completes the sentence "the file …, which ". */
export function privateKeyIn(text: string): KeyObject {
  const blocks = blocksIn(text);
  const found = blocks.find(({ label }) => label.endsWith("PRIVATE KEY"));
  if (found === undefined) throw new Error(missing("private key", text, blocks, "openssl pkey -inform der"));
  const { label, body } = found;
  if (label.startsWith("ENCRYPTED") || body.includes("ENCRYPTED"))
    throw new Error("needs a passphrase: provide an unencrypted key, which you can create with openssl pkey -in FILE -out OTHER");
  try {
    return createPrivateKey(clean(label, body));
  } catch {
    throw new Error(`contains a damaged private key, or a key type that TLS does not support (${label}): regenerate the file`);
  }
}

function blocksIn(text: string): readonly Block[] {
  const { blocks, isTruncated } = scan(text);
  if (isTruncated) throw new Error('is truncated: the "-----END" line is missing, so copy the file again');
  return blocks;
}

function scan(text: string): { readonly blocks: readonly Block[]; readonly isTruncated: boolean } {
  // If a file has real lines, a comment extends to the end of its line, past any escaped line breaks.
  const lineBreak = /[\n\r]/.test(text.trim()) ? /[\n\r]/ : /\\[nr]/;
  const blocks: Block[] = [];
  let isTruncated = false;
  /** The text on the current line, after any block that ends there. */
  let prefix = "";
  for (let from = 0, at = text.indexOf(BEGIN); at !== -1; at = text.indexOf(BEGIN, from)) {
    prefix = (prefix + text.slice(from, at)).split(lineBreak).at(-1) ?? "";
    const [block, label = "", body = ""] = BLOCK.exec(text.slice(at)) ?? [];
    const isStart = INDENTATION.test(prefix) || (STRING_START.test(prefix) && /^\\[nr]/.test(body));
    const isBlock = isStart && block !== undefined;
    if (isBlock) blocks.push({ label, body });
    else if (isStart) isTruncated = true;
    prefix = isBlock ? "" : BEGIN;
    from = at + (isBlock ? block : BEGIN).length;
  }
  return { blocks, isTruncated };
}

/** Normalizes a PEM block. Passing it through an environment variable may have turned its line breaks into a literal `\n`. */
function clean(label: string, body: string): string {
  const lines = body.replaceAll(/\\[nr]|\s/g, "").match(/.{1,64}/g) ?? [];
  return [`-----BEGIN ${label}-----`, ...lines, `-----END ${label}-----`, ""].join("\n");
}

function missing(what: string, text: string, blocks: readonly Block[], converter: string): string {
  if (text.trim() === "") return `is empty: it must contain a ${what}`;
  if (BINARY.test(text)) return `contains binary data: convert it to PEM with ${converter}`;
  if (text.split(BEGIN).length - 1 > blocks.length)
    return `contains no ${what}, because a "-----BEGIN" line is ignored if it is commented out or follows other text: add a block that starts on a line of its own`;
  const others = [...new Set(blocks.map(({ label }) => label))].join(", ");
  return `contains no ${what} in PEM format${others === "" ? "" : `, only ${others}`}: choose another file, or convert this one with openssl`;
}
