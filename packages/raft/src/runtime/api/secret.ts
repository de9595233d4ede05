/** Validates the `secret` option. Errors never include its value, because they end up in logs. */
import { conflictingOptions, invalidOption } from "./given-options.js";

/** An eavesdropper can test guesses offline, so the secret must be a random key rather than a password. */
const MIN_SECRET_LENGTH = 32;
const MAX_SECRETS = 8;
const GENERATE_HINT = "generate one with: openssl rand -hex 32";
/** Removing text changes which keys a member uses, so it could disconnect the member from its peers. */
const ROTATE_HINT = "If a running cluster already uses this value, rotate its secret first (docs/guides/security.md)";
/** A mark alone is no evidence of a comment, because a random key can contain one, and so can a passphrase. */
const COMMENTS = [
  /\s(?:#|\/\/|;|\/\*|<!--)/,
  /^(?:#|\/\/|;|\/\*|<!--).*\s/,
  /^(?:\/\*.*\*\/|<!--.*-->)$/,
  // These marks count only after a whole key in hex or base64.
  /^[\w+/=-]{32,}(?:#|\/\/|;|\s+--)\s/,
];

/**
 * The pre-shared key for a server's `peerAutoTls`. It is public, so it proves nothing about a peer, exactly like a self-signed
 * certificate that nobody verifies. The traffic keys come from an ephemeral key exchange, so a passive observer still cannot read
 * anything.
 */
export const PEER_AUTO_TLS_KEY = "quorate peer auto TLS: a public key that authenticates nobody";

/**
 * Returns the individual secrets, or throws a RaftError. `tlsOption` is the name of the peer TLS option if that is set too, and
 * null otherwise.
 */
export function checkSecret(given: unknown, tlsOption: string | null): readonly [string, ...string[]] {
  if (tlsOption !== null)
    throw conflictingOptions("secret", tlsOption, "members authenticate with a secret or with certificates, so remove one");
  const wrong = (problem: string): Error => invalidOption("secret", undefined, problem);
  const texts: readonly unknown[] = Array.isArray(given) ? given : [given];
  if (!texts.every((text) => typeof text === "string")) throw wrong(`must be a string or a list of strings: ${GENERATE_HINT}`);
  for (const text of texts) {
    const flaw = flawOf(text);
    if (flaw !== null) throw wrong(`${flaw}. ${ROTATE_HINT}`);
  }
  const secrets = texts.flatMap(secretsIn);
  const [first, ...others] = secrets;
  if (first === undefined) throw wrong(`is empty: ${GENERATE_HINT}`);
  if (secrets.length > MAX_SECRETS)
    throw wrong(`lists ${secrets.length} secrets: at most ${MAX_SECRETS} are allowed, and a rotation needs two`);
  const short = secrets.findIndex((secret) => secret.length < MIN_SECRET_LENGTH);
  if (short >= 0) {
    const which = others.length === 0 ? "" : `${short + 1} of ${secrets.length} (commas and line breaks separate them) `;
    throw wrong(`${which}has ${secrets[short]?.length} characters, but needs at least ${MIN_SECRET_LENGTH}: ${GENERATE_HINT}`);
  }
  return [first, ...others];
}

/** Files and environment variables often add a byte order mark or a final line break, and not on every member. */
function secretsIn(text: string): readonly string[] {
  return text
    .split(/[,\r\n]/)
    .map((part) => part.trim())
    .filter((part) => part !== "");
}

/**
 * Each part of a text is a key that admits a peer, so a comment or heading from a template would admit anyone who knows the template.
 * Such text is refused rather than removed, because removing it would derive another key than the running members have.
 */
function flawOf(text: string): string | null {
  if (text.includes("-----BEGIN ")) return `contains PEM data, but must be a random string: ${GENERATE_HINT}`;
  const secrets = secretsIn(text);
  if (secrets.some((secret) => COMMENTS.some((form) => form.test(secret))))
    return "contains a comment, which would count as a secret or as part of one: remove the comment";
  if (!/[\r\n]/.test(text.trim())) return null;
  // Base64 can start with two slashes, but then its length is still a multiple of four.
  if (secrets.some((secret) => /^[#;]/.test(secret) || (secret.startsWith("//") && secret.length % 4 !== 0)))
    return "contains a comment, which would keep a secret valid that has been commented out: remove that line or, if it is a secret, separate the secrets with commas on one line";
  // A line without a letter or digit is a separator, such as a row of dashes.
  if (secrets.some((secret) => /\s|^[^\p{L}\p{N}]+$/u.test(secret)))
    return "has several lines, and one of them contains whitespace or only punctuation, as a heading does: every line counts as a secret, so remove that line or, if it is a passphrase, separate the secrets with commas on one line";
  return null;
}
