/**
 * Simple tokens are random strings. A login commits the token's hash, so that every member accepts it. Each member expires a
 * token by itself, when it has not been used there for the token lifetime.
 */
import { createHash, randomBytes } from "node:crypto";
import { keyFromBytes } from "../../protocol/keys.js";
import { type AuthState, type Identity, INVALID_CREDENTIALS, type Login, MAX_LOGINS, remember } from "../../store/index.js";

const TOKEN_BYTES = 24;

export function newSimpleToken(): string {
  return randomBytes(TOKEN_BYTES).toString("base64url");
}

export function hashOfToken(token: string): Uint8Array {
  return createHash("sha256").update(token).digest();
}

interface KnownToken {
  readonly key: string;
  readonly identity: Identity;
}

export class SimpleTokens {
  readonly #ttlMs: number;
  /** Tokens that were valid before, so that a request need not hash its token. */
  readonly #known = new Map<string, KnownToken>();

  constructor(ttlMs: number) {
    this.#ttlMs = ttlMs;
  }

  /** Restarts the lifetime of a valid token. */
  identify(auth: AuthState, token: string): Identity {
    const known = this.#known.get(token);
    const key = known?.key ?? keyFromBytes(hashOfToken(token));
    const login = auth.logins.get(key);
    const now = Date.now();
    if (login === undefined || now - login.usedAt > this.#ttlMs) return INVALID_CREDENTIALS;
    login.usedAt = now;
    return known?.identity ?? this.#learn(token, key, login);
  }

  #learn(token: string, key: string, { user, revision }: Login): Identity {
    const identity: Identity = { kind: "token", user, revision };
    remember(this.#known, token, { key, identity }, MAX_LOGINS);
    return identity;
  }
}
