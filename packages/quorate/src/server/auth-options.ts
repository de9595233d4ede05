/** The options that determine how a member issues tokens and hashes passwords. */

export const MAX_TOKEN_TTL_MS = 100 * 365 * 24 * 3_600_000;

/** Settings for authentication. They do not enable it: that is a change to the cluster, made with `quorate auth enable`. */
export interface AuthOptions {
  /** How long a simple token stays valid without being used, or a JWT after it was issued. Default 300,000. */
  readonly tokenTtlMs?: number;
  /** The bcrypt cost of new password hashes, from 4 to 31. Default 10. */
  readonly bcryptCost?: number;
  /** Issues JSON Web Tokens instead of simple tokens. All members need the same keys. */
  readonly jwt?: JwtOptions;
  /** Whether the common name of a verified client certificate identifies a user. Default true. */
  readonly certificateUsers?: boolean;
}

/** The keys for JSON Web Tokens. */
export interface JwtOptions {
  /** RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384, ES512, EdDSA, HS256, HS384 or HS512. */
  readonly algorithm: string;
  /**
   * PEM file with the private key. Without it, the member only verifies. For HS256, HS384 and HS512, a file with a random secret of
   * at least 32, 48 or 64 bytes.
   */
  readonly privateKeyFile?: string;
  /** PEM file with the public key or a certificate. Defaults to the public part of the private key. */
  readonly publicKeyFile?: string;
}
