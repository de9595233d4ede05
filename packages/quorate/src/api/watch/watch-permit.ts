/** A watcher's permission to read its range. Unlike in etcd, a watcher loses it when it is revoked. */
import type { WatchCreateRequest } from "../../protocol/index.js";
import { ANONYMOUS, admittedIdentity, type Identity } from "../../store/index.js";
import type { CallContext } from "../../transport/context.js";
import type { Authority } from "../auth/authority.js";
import { isExposed, PORT_CLOSED } from "../auth/closed-port.js";
import { watchVerdict } from "../auth/policies.js";

export class WatchPermit {
  readonly #authority: Authority;
  readonly #context: CallContext;
  readonly #range: Pick<WatchCreateRequest, "key" | "rangeEnd">;
  /** Undefined until the cluster has users. */
  #identity: Identity | undefined;
  /** The generation of users and roles that last allowed the watcher. */
  #allowedIn = 0;

  constructor(authority: Authority, context: CallContext, { key, rangeEnd }: WatchCreateRequest) {
    this.#authority = authority;
    this.#context = context;
    // Copies, because the request is a view of a whole network buffer.
    this.#range = { key: new Uint8Array(key), rangeEnd: new Uint8Array(rangeEnd) };
    this.#identity = context.identity;
  }

  /** The cancel reason in etcd's words, or null if the watcher may receive events. */
  denial(): string | null {
    const { state } = this.#authority;
    if (!state.enabled)
      return isExposed(this.#context) ? `rpc error: code = PermissionDenied desc = ${PORT_CLOSED.message}` : null;
    if (state.generation === this.#allowedIn) return null;
    const identified = this.#identity ?? this.#authority.identify(this.#context);
    // A token that is older than the first user cannot be valid.
    const identity = identified instanceof Promise ? ANONYMOUS : identified;
    const fault = watchVerdict(this.#authority.accessOf(identity), this.#range);
    if (fault !== null) return `rpc error: code = ${fault.code} desc = ${fault.message}`;
    this.#identity = admittedIdentity(identity);
    this.#allowedIn = state.generation;
    return null;
  }
}
