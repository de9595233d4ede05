/**
 * Parses PEM files (RFC 7468). OpenSSL silently skips a block whose first line is not exact, so it is given only normalized blocks.
 *
 * Text between blocks is ignored, but a boundary that is not part of a valid block is an error. Using such a block might trust a CA
 * that was commented out, and skipping it might drop a revocation list. The exception is `validCertificatesIn`.
 */
import { createPrivateKey, type KeyObject, X509Certificate } from "node:crypto";

interface Block {
  readonly label: string;
  readonly body: string;
}

/** A block starts a line, or directly follows another block, as when files without a final newline are concatenated. */
const BLOCK =
  /(?<=^|[\n\r]|-----END [A-Z0-9 ]+-----)[ \t\uFEFF]*-----BEGIN ([A-Z0-9 ]+)-----((?:(?!-----BEGIN ).)*?)-----END \1-----/gs;
/** Only an encrypted key in OpenSSL's traditional format has headers. */
const BODY = /^(?:\s*Proc-Type: 4,ENCRYPTED\s+DEK-Info: \S+)?[\sA-Za-z\d+/=]*$/;
const BOUNDARY = /\p{Pd}{2}(?:BEGIN|END) /u;
/** Only a closed comment counts, because a line of text between blocks may contain an opening mark for another reason. */
const MULTILINE_COMMENT = /(?<!\S)(?:\/\*.*?\*\/|<!--.*?-->)/gs;
/** Files often combine certificates with these blocks, which neither grant nor revoke trust. */
const KEY_MATERIAL = / (?:KEY|PARAMETERS|REQUEST)$/;

/** The blocks of any PEM file, in the form that OpenSSL requires. Throws if one of them is invalid. */
export function normalizedPem(bytes: Buffer): string {
  try {
    return blocksIn(bytes.toString(), "openssl").map(normalized).join("");
  } catch (error) {
    throw new Error(`the file ${(error as Error).message}`);
  }
}

/** Parses the certificates in a PEM file. An error's message completes the sentence "the file …, which ". */
export function certificatesIn(text: string): readonly X509Certificate[] {
  const blocks = blocksIn(text, "openssl x509 -inform der, or for a .p12 or .pfx file with openssl pkcs12 -nodes");
  const found = blocks.filter(({ label }) => !KEY_MATERIAL.test(label));
  if (found.length === 0) throw new Error(missing("certificate", text, blocks));
  return found.map(certificateOf);
}

/** Skips whatever `certificatesIn` would refuse. A running node cannot refuse its CA file without trusting the previous CAs. */
export function validCertificatesIn(text: string): readonly X509Certificate[] {
  return [...withCommentsMarked(text).matchAll(BLOCK)].flatMap(([, label = "", body = ""]) => {
    try {
      return BODY.test(body) ? [certificateOf({ label, body })] : [];
    } catch {
      return [];
    }
  });
}

function certificateOf({ label, body }: Block): X509Certificate {
  if (label !== "CERTIFICATE" && label !== "X509 CERTIFICATE")
    throw new Error(`contains a block of type ${label}, which would have no effect: remove it, or convert it with openssl`);
  try {
    return new X509Certificate(normalized({ label: "CERTIFICATE", body }));
  } catch {
    throw new Error("contains a damaged certificate: regenerate the file");
  }
}

/** Parses the private key in a PEM file. An error's message completes the sentence "the file …, which ". */
export function privateKeyIn(text: string): KeyObject {
  const blocks = blocksIn(text, "openssl pkey -inform der");
  const found = blocks.find(({ label }) => label.endsWith("PRIVATE KEY"));
  if (found === undefined) throw new Error(missing("private key", text, blocks));
  const { label, body } = found;
  if (label.startsWith("ENCRYPTED") || body.includes("ENCRYPTED"))
    throw new Error("needs a passphrase: provide an unencrypted key, which you can create with openssl pkey -in FILE -out OTHER");
  try {
    return createPrivateKey(normalized(found));
  } catch {
    throw new Error(`contains a damaged private key, or a key type that TLS does not support (${label}): regenerate the file`);
  }
}

function blocksIn(text: string, converter: string): readonly Block[] {
  if (text.includes("\0"))
    throw new Error(`contains UTF-16 or binary data: save it as UTF-8, or convert it to PEM with ${converter}`);
  const blocks: Block[] = [];
  const rest = withCommentsMarked(text).replace(BLOCK, (block, label: string, body: string) => {
    if (!BODY.test(body)) return block;
    blocks.push({ label, body });
    return block.replaceAll(/.+/g, " ");
  });
  const line = rest.split(/\r\n?|\n/).findIndex((each) => BOUNDARY.test(each)) + 1;
  if (line === 0) return blocks;
  throw new Error(
    `has an invalid PEM block at line ${line}, such as one that is truncated, quoted, escaped or commented out: delete the block, or write it with only base64 between a "-----BEGIN" line and an "-----END" line`,
  );
}

/** Makes a block inside a multi-line comment invalid, like one whose first line is commented out. */
function withCommentsMarked(text: string): string {
  return text.replaceAll(MULTILINE_COMMENT, (comment) => comment.replaceAll("-----BEGIN ", "#$&"));
}

function normalized({ label, body }: Block): string {
  const lines = body.replaceAll(/\s/g, "").match(/.{1,64}/g) ?? [];
  return [`-----BEGIN ${label}-----`, ...lines, `-----END ${label}-----`, ""].join("\n");
}

function missing(what: string, text: string, blocks: readonly Block[]): string {
  if (text.trim() === "") return `is empty: it must contain a ${what}`;
  const others = [...new Set(blocks.map(({ label }) => label))].join(", ");
  return `contains no ${what} in PEM format${others === "" ? "" : `, only ${others}`}: choose another file, or convert this one with openssl`;
}
