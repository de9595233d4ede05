/**
 * Parses PEM leniently: it accepts a byte order mark, UTF-16, any line endings or none, and text around the blocks. OpenSSL
 * silently skips a block whose first line is not exact and uses the next one instead, so it is given only normalized blocks.
 */
import { createPrivateKey, type KeyObject, X509Certificate } from "node:crypto";

interface Block {
  readonly label: string;
  readonly body: string;
}

const BLOCK = /-----BEGIN ([A-Z0-9 ]+)-----(.*?)-----END \1-----/gs;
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
  return Array.from(textOf(bytes).matchAll(BLOCK), ([, label = "", body = ""]) => clean(label, body)).join("");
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
  const blocks = [...text.matchAll(BLOCK)].map(([, label = "", body = ""]) => ({ label, body }));
  if (text.replaceAll(BLOCK, "").includes("-----BEGIN "))
    throw new Error('is truncated: the "-----END" line is missing, so copy the file again');
  return blocks;
}

/** Normalizes a PEM block. Passing it through an environment variable may have turned its line breaks into a literal `\n`. */
function clean(label: string, body: string): string {
  const lines = body.replaceAll(/\\[nr]|\s/g, "").match(/.{1,64}/g) ?? [];
  return [`-----BEGIN ${label}-----`, ...lines, `-----END ${label}-----`, ""].join("\n");
}

function missing(what: string, text: string, blocks: readonly Block[], converter: string): string {
  if (text.trim() === "") return `is empty: it must contain a ${what}`;
  if (BINARY.test(text)) return `contains binary data: convert it to PEM with ${converter}`;
  const others = [...new Set(blocks.map(({ label }) => label))].join(", ");
  return `contains no ${what} in PEM format${others === "" ? "" : `, only ${others}`}: choose another file, or convert this one with openssl`;
}
