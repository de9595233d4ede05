/** JSON Web Tokens with etcd's claims: `username`, `revision` and `exp`. Members keep no state for them. */
import { AuthLimits, type Identity, INVALID_CREDENTIALS, MAX_LOGINS, remember } from "../../store/index.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";
import type { JwtKeys } from "./settings.js";

/** Enough for the longest user name, even if JSON escapes all of it. */
const MAX_TOKEN_LENGTH = 12 * AuthLimits.nameBytes;
/** The library ignores spaces in a signature. Each such variant of a valid token would take a slot in the cache. */
const TOKEN_SYNTAX = /^[\w-]+\.[\w-]+\.[\w-]+$/;

interface Verified {
  readonly identity: Identity;
  readonly expiresAt: number;
}

export class JsonWebTokens {
  readonly #keys: JwtKeys;
  readonly #ttlMs: number;
  readonly #verified = new Map<string, Verified>();
  /** Concurrent requests with the same token share one verification, and so stay in order. */
  readonly #verifying = new Map<string, Promise<Identity>>();
  /** Verifications run one at a time. They use the same thread pool as the disk, and anyone can cause them. */
  #lastVerification: Promise<unknown> = Promise.resolve();

  constructor(keys: JwtKeys, ttlMs: number) {
    this.#keys = keys;
    this.#ttlMs = ttlMs;
  }

  async issue(username: string, revision: number): Promise<string> {
    const { algorithm, signing } = this.#keys;
    if (signing === null)
      throw new GrpcError(GrpcCode.FAILED_PRECONDITION, "quorate: this member has no private key, so it cannot issue tokens");
    const { SignJWT } = await import("jose");
    return new SignJWT({ username, revision })
      .setProtectedHeader({ alg: algorithm, typ: "JWT" })
      .setExpirationTime(Math.ceil((Date.now() + this.#ttlMs) / 1000))
      .sign(signing);
  }

  /** Only the first use of a token is asynchronous. */
  identify(token: string): Identity | Promise<Identity> {
    if (token.length > MAX_TOKEN_LENGTH) return INVALID_CREDENTIALS;
    const verified = this.#verified.get(token);
    if (verified !== undefined) return Date.now() < verified.expiresAt ? verified.identity : INVALID_CREDENTIALS;
    if (!TOKEN_SYNTAX.test(token)) return INVALID_CREDENTIALS;
    return this.#verifying.getOrInsertComputed(token, () => {
      const verifying = this.#lastVerification.then(() => this.#verify(token)).finally(() => this.#verifying.delete(token));
      this.#lastVerification = verifying.catch(() => undefined);
      return verifying;
    });
  }

  async #verify(token: string): Promise<Identity> {
    const { jwtVerify } = await import("jose");
    const { algorithm, verifying } = this.#keys;
    const result = await jwtVerify(token, verifying, { algorithms: [algorithm] }).catch(() => null);
    const claims: { username?: unknown; revision?: unknown; exp?: number } = result?.payload ?? {};
    const { username, revision, exp = Number.POSITIVE_INFINITY } = claims;
    if (typeof username !== "string" || typeof revision !== "number" || !Number.isSafeInteger(revision) || revision < 1)
      return INVALID_CREDENTIALS;
    const identity: Identity = { kind: "jwt", user: username, revision };
    remember(this.#verified, token, { identity, expiresAt: exp * 1000 }, MAX_LOGINS);
    return identity;
  }
}
