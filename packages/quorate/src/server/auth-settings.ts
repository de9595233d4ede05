/** Reads and validates the key files of the `auth` options, before anything is opened. */
import { createPrivateKey, createPublicKey, createSecretKey, type KeyObject } from "node:crypto";
import { readFileSync } from "node:fs";
import { inspect } from "node:util";
import { invalid, normalizedPem } from "@quorate/raft/internal";
import { errorMessage } from "@quorate/raft/internal/helpers";
import { type AuthSettings, DEFAULT_AUTH_SETTINGS, type JwtKeys } from "../api/index.js";
import type { AuthOptions, JwtOptions } from "./auth-options.js";

const MIN_RSA_BITS = 2048;

/** The key that each algorithm needs, as `describeKey` names it. */
const KEY_TYPES: ReadonlyMap<string, string> = new Map([
  ...["RS256", "RS384", "RS512", "PS256", "PS384", "PS512"].map((name) => [name, "rsa"] as const),
  ["ES256", "ec prime256v1"],
  ["ES384", "ec secp384r1"],
  ["ES512", "ec secp521r1"],
  ["EdDSA", "ed25519"],
  ...["HS256", "HS384", "HS512"].map((name) => [name, "secret"] as const),
]);

export function authSettingsOf(options: AuthOptions | undefined, allowsShortHmacKey = false): AuthSettings {
  if (options === undefined) return DEFAULT_AUTH_SETTINGS;
  const defaults = DEFAULT_AUTH_SETTINGS;
  const { tokenTtlMs = defaults.tokenTtlMs, bcryptCost = defaults.bcryptCost, certificateUsers = true, jwt } = options;
  return { tokenTtlMs, bcryptCost, certificateUsers, jwt: jwt === undefined ? null : jwtKeysOf(jwt, allowsShortHmacKey) };
}

function jwtKeysOf(options: JwtOptions, allowsShortHmacKey: boolean): JwtKeys {
  const { algorithm, privateKeyFile, publicKeyFile } = options;
  const needed = KEY_TYPES.get(algorithm);
  if (needed === undefined)
    throw invalid(`the JWT algorithm is ${inspect(algorithm)}: it must be one of ${[...KEY_TYPES.keys()].join(", ")}`);
  if (needed === "secret") {
    if (privateKeyFile === undefined) throw invalid(`the JWT algorithm ${algorithm} needs a private key file with the secret`);
    const secret = readKey(privateKeyFile, "a secret", secretKey);
    // RFC 7518, section 3.2. Whoever holds one token can test guesses offline, and then sign a token for root.
    const [bytes, minBytes] = [secret.symmetricKeySize ?? 0, Number(algorithm.slice("HS".length)) / 8];
    if (bytes < minBytes && !allowsShortHmacKey)
      throw invalid(
        `the JWT key ${privateKeyFile} has ${bytes} ${bytes === 1 ? "byte" : "bytes"}, but ${algorithm} needs at least ${minBytes}: generate one with \`openssl rand -hex ${minBytes}\`, and give it to every member`,
      );
    return { algorithm, signing: secret, verifying: secret };
  }
  const signing =
    privateKeyFile === undefined ? null : readKey(privateKeyFile, "a private key in PEM format", pem(createPrivateKey));
  const given = publicKeyFile === undefined ? null : readKey(publicKeyFile, "a public key in PEM format", pem(createPublicKey));
  const verifying = signing === null ? given : createPublicKey(signing);
  if (verifying === null) throw invalid(`the JWT algorithm ${algorithm} needs a private key file, a public key file, or both`);
  if (given !== null && !given.equals(verifying))
    throw invalid(
      `the JWT keys ${privateKeyFile} and ${publicKeyFile} do not belong together: use the two halves of one key pair`,
    );
  const file = privateKeyFile ?? publicKeyFile;
  if (describeKey(verifying) !== needed)
    throw invalid(
      `the JWT key ${file} is of type ${describeKey(verifying)}, but ${algorithm} needs ${needed}: change one of them`,
    );
  const bits = verifying.asymmetricKeyDetails?.modulusLength ?? MIN_RSA_BITS;
  if (bits < MIN_RSA_BITS) throw invalid(`the JWT key ${file} has ${bits} bits: use an RSA key with at least ${MIN_RSA_BITS}`);
  return { algorithm, signing, verifying };
}

function describeKey({ asymmetricKeyType, asymmetricKeyDetails }: KeyObject): string {
  return [asymmetricKeyType, asymmetricKeyDetails?.namedCurve].filter((part) => part !== undefined).join(" ");
}

/** As in etcd, the secret is the whole file, including any final newline. */
function secretKey(bytes: Buffer): KeyObject {
  if (bytes.length === 0) throw new Error("it is empty");
  return createSecretKey(bytes);
}

function pem(create: (text: string) => KeyObject): (bytes: Buffer) => KeyObject {
  return (bytes) => create(normalizedPem(bytes));
}

function readKey(file: string, what: string, parse: (bytes: Buffer) => KeyObject): KeyObject {
  // The error below quotes the path, and would put the key into the log.
  if (String(file).includes("-----BEGIN ")) throw invalid("a JWT key is given as PEM data: pass the path of its file instead");
  try {
    return parse(readFileSync(file));
  } catch (error) {
    const reason = errorMessage(error);
    throw invalid(`cannot use the JWT key file ${inspect(file)} (${reason}): it must contain ${what}, without a passphrase`);
  }
}
