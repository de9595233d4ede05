/** The authentication options of `quorate serve`. */
import type { Command } from "commander";
import type { AuthOptions, JwtOptions } from "../server/auth-options.js";
import { parseDuration } from "./duration.js";
import { usage } from "./failure.js";
import { parseWhole, shown } from "./values.js";

export interface AuthArgs {
  readonly tokenTtl?: string;
  readonly bcryptCost?: string;
  readonly jwtAlgorithm?: string;
  readonly jwtPrivateKeyFile?: string;
  readonly jwtPublicKeyFile?: string;
}

export function addAuthOptions(serve: Command): void {
  serve
    .option("--token-ttl <duration>", "the lifetime of a JWT, or the idle timeout of a simple token (default: 5m)")
    .option("--bcrypt-cost <n>", "the cost of new password hashes, from 4 to 31 (default: 10)")
    .option("--jwt-algorithm <name>", "issue JSON Web Tokens signed with this algorithm, such as ES256 (default: simple tokens)")
    .option("--jwt-private-key-file <file>", "the key that signs JWTs (PEM, or an HMAC secret); must be the same on every node")
    .option("--jwt-public-key-file <file>", "the key that verifies JWTs (PEM) (default: derived from the private key)");
}

export function authSettings(args: AuthArgs): { readonly auth?: AuthOptions } {
  const { tokenTtl, bcryptCost } = args;
  const jwt = jwtSettings(args);
  const auth = {
    ...(tokenTtl !== undefined && { tokenTtlMs: parseTokenTtl(tokenTtl) }),
    ...(bcryptCost !== undefined && { bcryptCost: parseWhole("--bcrypt-cost", bcryptCost, 4, 31) }),
    ...(jwt !== null && { jwt }),
  };
  return Object.keys(auth).length === 0 ? {} : { auth };
}

function parseTokenTtl(text: string): number {
  const ms = parseDuration(text);
  if (ms === null || ms < 1000) throw usage(`--token-ttl is ${shown(text)}: it must be a duration of at least 1s, such as 5m`);
  return Math.round(ms);
}

function jwtSettings({ jwtAlgorithm, jwtPrivateKeyFile, jwtPublicKeyFile }: AuthArgs): JwtOptions | null {
  const files = {
    ...(jwtPrivateKeyFile !== undefined && { privateKeyFile: jwtPrivateKeyFile }),
    ...(jwtPublicKeyFile !== undefined && { publicKeyFile: jwtPublicKeyFile }),
  };
  if (jwtAlgorithm !== undefined && Object.keys(files).length === 0)
    throw usage("--jwt-algorithm is given without a key: add --jwt-private-key-file, or --jwt-public-key-file");
  if (jwtAlgorithm !== undefined) return { algorithm: jwtAlgorithm, ...files };
  if (Object.keys(files).length > 0) throw usage("a JWT key file is given without --jwt-algorithm: add it, such as ES256");
  return null;
}
