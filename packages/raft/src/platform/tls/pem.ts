/**
 * Parses PEM leniently: it accepts a byte order mark, UTF-16, indentation, and any line endings, escaped ones or none. OpenSSL
 * silently skips a block whose first line is not exact and uses the next one instead, so it is given only normalized blocks.
 *
 * A block that is commented out is ignored, as by OpenSSL and Go. If it is unclear whether the text before a block is meant to
 * disable it, the file is an error: using the block might trust a retired CA, and skipping it might drop a revocation list.
 */
import { createPrivateKey, type KeyObject, X509Certificate } from "node:crypto";

interface Block {
  readonly label: string;
  readonly body: string;
}

const BEGIN = "-----BEGIN ";
const BLOCK = /^-----BEGIN ([A-Z0-9 ]+)-----(.*?)-----END \1-----/s;
const HAS_DATA = /^-----BEGIN [A-Z0-9 ]+-----(?:\s|\\[nr])*[A-Za-z\d+/]{16}/;
const LINE_BREAK = /[\n\r]/;
const ESCAPED_BREAK = /\\[nr]/;
const BLANK = /^[\s\p{Cc}]*$/u;
const STARTS_COMMENT = /^\s*(?:#|;|\/\/|--\s|REM\s)/i;
const ENDS_WITH_COMMENT_MARK = /(?:#|;|\/\/|\s--|\sREM)\s*$/;
const ONLY_MARK = /^\s*(?:[#;]{1,2}|\/\/|--\s|REM\s)\s*$/i;
const COMMENTED_ASSIGNMENT = /^\s*(?:#+|;|\/\/)\s*(?:export )?"?[\w.-]+"?(?:=|\s*[=:]\s*["'])$/;
const BOUNDARY = /-----(?:BEGIN|END) /;
const STARTS_WITH_BREAK = /^[ \t]*[\n\r]/;
const CLOSING_QUOTE = /(?:^|-----END [A-Z0-9 ]+-----)\s*(["'])(?!-)/;
const CERTIFICATE_LABELS = new Set(["CERTIFICATE", "X509 CERTIFICATE"]);
/** Matches binary (DER) data, which starts with an ASN.1 SEQUENCE tag. */
const BINARY = /^0.*[\0\uFFFD]/s;

/** Decodes a text file as UTF-8, or as UTF-16 if it has that byte order mark. */
export function textOf(bytes: Uint8Array): string {
  const [first, second] = bytes;
  const encoding = first === 0xff && second === 0xfe ? "utf-16le" : first === 0xfe && second === 0xff ? "utf-16be" : "utf-8";
  return new TextDecoder(encoding).decode(bytes);
}

/** The complete blocks of any PEM file, in the form that OpenSSL requires. Throws if a block may be commented out. */
export function normalizedPem(bytes: Uint8Array): string {
  const { blocks, unclear } = scan(textOf(bytes));
  if (unclear !== null) throw new Error(`the file ${unclear}`);
  return blocks.map(({ label, body }) => clean(label, body)).join("");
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
  const { blocks, isTruncated, unclear } = scan(text);
  if (unclear !== null) throw new Error(unclear);
  if (isTruncated) throw new Error('is truncated: the "-----END" line is missing, so copy the file again');
  return blocks;
}

/** `unclear` describes the first block that may or may not be commented out. */
function scan(text: string): { readonly blocks: Block[]; readonly isTruncated: boolean; readonly unclear: string | null } {
  const hasLines = LINE_BREAK.test(text.trim());
  const blocks: Block[] = [];
  let isTruncated = false;
  let line = "";
  for (let from = 0, last = 0, at = text.indexOf(BEGIN); at !== -1; last = at, at = text.indexOf(BEGIN, from)) {
    if (hasLines) line = lastPart(line + text.slice(last, at), LINE_BREAK);
    const prefix = lastPart(lastPart(text.slice(from, at), LINE_BREAK), ESCAPED_BREAK);
    const [block, label = "", body = ""] = BLOCK.exec(text.slice(at)) ?? [];
    const isWhole = block !== undefined && !body.includes(BEGIN);
    from = at + (isWhole ? block : BEGIN).length;
    // This is text that only mentions a boundary.
    if (!isWhole && !BLANK.test(prefix) && !HAS_DATA.test(text.slice(at))) continue;
    let state = stateOf(line, prefix, body, text.slice(from));
    // Skipping a revocation list admits somebody, so nothing that could be a heading is taken for its comment mark.
    const isList = label === "X509 CRL";
    if (state === "commented" && isList && !(ONLY_MARK.test(prefix) && STARTS_WITH_BREAK.test(body))) state = "unclear";
    if (state === "commented") continue;
    if (state === "unclear") {
      const number = text.slice(0, at).split(/\r\n?|\n/).length;
      const disable = isList ? "delete it if it no longer applies" : 'put "#" directly before it to disable it';
      const unclear = `has other text before "-----BEGIN" on line ${number}: start the block on a line of its own, or ${disable}`;
      return { blocks, isTruncated, unclear };
    }
    if (block === undefined) isTruncated = true;
    else blocks.push({ label, body });
    from = at + (block ?? BEGIN).length;
  }
  return { blocks, isTruncated, unclear: null };
}

/**
 * `line` is the text before a block on its line, if the file has several lines. `prefix` is the text since the last block or line
 * break, escaped or not. `rest` follows the block.
 */
function stateOf(line: string, prefix: string, body: string, rest: string): "active" | "commented" | "unclear" {
  // Once line breaks are escaped or removed, a heading above a block looks like a comment that extends over it.
  const isFlat = !LINE_BREAK.test(body) && !ESCAPED_BREAK.test(body);
  if (STARTS_COMMENT.test(prefix) || ENDS_WITH_COMMENT_MARK.test(prefix))
    return isFlat && mayBeHeading(line, prefix, body) ? "unclear" : "commented";
  if (STARTS_COMMENT.test(line)) return BOUNDARY.test(line.split(ESCAPED_BREAK)[0] ?? "") ? "commented" : "unclear";
  if (BLANK.test(prefix) || isFlat) return "active";
  // The block may be a value in JSON, YAML or an environment file. A quote that is never closed is not the start of a value.
  const mark = prefix.trimEnd().at(-1) ?? "";
  if (!LINE_BREAK.test(body)) return `"'=:`.includes(mark) ? "active" : "unclear";
  return mark === "=" || CLOSING_QUOTE.exec(rest)?.[1] === mark ? "active" : "unclear";
}

/** Whether the comment before a block without line breaks may have ended with a line break too. */
function mayBeHeading(line: string, prefix: string, body: string): boolean {
  // Every line of the block was commented out.
  if (STARTS_COMMENT.test(body)) return false;
  if (COMMENTED_ASSIGNMENT.test(prefix) || ONLY_MARK.test(line)) return false;
  if (/\s$/.test(prefix)) return true;
  // The comment touches the block. That proves nothing if line breaks were deleted, rather than replaced with spaces.
  return !/^\s/.test(body) && !ONLY_MARK.test(prefix);
}

function lastPart(text: string, separator: RegExp): string {
  return text.split(separator).at(-1) ?? "";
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
    return `contains no ${what}, because a "-----BEGIN" line is ignored if it is commented out: add a block that starts on a line of its own`;
  const others = [...new Set(blocks.map(({ label }) => label))].join(", ");
  return `contains no ${what} in PEM format${others === "" ? "" : `, only ${others}`}: choose another file, or convert this one with openssl`;
}
