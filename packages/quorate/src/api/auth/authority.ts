/** Identifies callers, and tracks the users and roles of this member's state machine. */
import { Access, ANONYMOUS, AuthLimits, type AuthState, type Identity, KvMachine, SYSTEM } from "../../store/index.js";
import { type CallContext, metadataValue } from "../../transport/context.js";
import { JsonWebTokens } from "./json-web-tokens.js";
import type { AuthSettings } from "./settings.js";
import { SimpleTokens } from "./simple-tokens.js";

export class Authority {
  readonly settings: AuthSettings;
  /** Null for simple tokens. */
  readonly jwt: JsonWebTokens | null;
  /** Empty until the state machine has applied an entry or restored a snapshot. */
  state: AuthState = new KvMachine().auth;
  /** Whether `state` is that of the member's state machine. */
  hasState = false;
  readonly #simpleTokens: SimpleTokens;
  readonly #listeners = new Set<() => void>();
  #generation = this.state.generation;

  constructor(settings: AuthSettings) {
    this.settings = settings;
    this.jwt = settings.jwt === null ? null : new JsonWebTokens(settings.jwt, settings.tokenTtlMs);
    this.#simpleTokens = new SimpleTokens(settings.tokenTtlMs);
  }

  /** For `KvMachineOptions.onAuthState`. */
  readonly observe = (state: AuthState): void => {
    this.state = state;
    this.hasState = true;
    if (state.generation === this.#generation) return;
    this.#generation = state.generation;
    // Not from within the state machine, where an error would stop the node.
    for (const listener of this.#listeners) setImmediate(listener);
  };

  /** Calls `listener` soon after any permission may have changed. Returns a function that stops the calls. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  accessOf(identity: Identity): Access {
    return new Access(this.state, identity);
  }

  /** A token takes precedence over a client certificate. The promise is rare: see `JsonWebTokens.identify`. */
  identify({ identity, caller, metadata }: CallContext): Identity | Promise<Identity> {
    if (identity !== undefined) return identity;
    if (caller.transport === "in-process") return SYSTEM;
    const header = metadataValue(metadata, "token") ?? metadataValue(metadata, "authorization");
    if (header !== undefined) {
      const token = header.startsWith("Bearer ") ? header.slice("Bearer ".length) : header;
      return this.jwt === null ? this.#simpleTokens.identify(this.state, token) : this.jwt.identify(token);
    }
    const user = this.settings.certificateUsers ? (caller.certificateName ?? "") : "";
    return user === "" || user.length > AuthLimits.nameBytes ? ANONYMOUS : { kind: "certificate", user, revision: 0 };
  }
}
