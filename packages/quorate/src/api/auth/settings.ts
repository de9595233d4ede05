/** A member's settings for authentication, after validation. */
import type { KeyObject } from "node:crypto";

export interface JwtKeys {
  readonly algorithm: string;
  /** Null if this member only verifies tokens. */
  readonly signing: KeyObject | null;
  readonly verifying: KeyObject;
}

export interface AuthSettings {
  readonly tokenTtlMs: number;
  readonly bcryptCost: number;
  readonly certificateUsers: boolean;
  /** Null for simple tokens. */
  readonly jwt: JwtKeys | null;
}

/** The token lifetime and the cost are etcd's. */
export const DEFAULT_AUTH_SETTINGS: AuthSettings = { tokenTtlMs: 300_000, bcryptCost: 10, certificateUsers: true, jwt: null };
