/** Decides on one request: identifies its caller, and checks the endpoint's rule against a state that is recent enough. */
import { AuthFaults, type Identity } from "../../store/index.js";
import type { CallContext } from "../../transport/context.js";
import { GrpcError } from "../../transport/grpc/status.js";
import type { Backend } from "../backend.js";
import { faultError, NO_LEADER } from "../errors.js";
import { timeoutOf } from "../store-access.js";
import type { Authority } from "./authority.js";
import { isExposed, PORT_CLOSED } from "./closed-port.js";
import type { Guarded } from "./policies.js";

/** How long a refusal waits for this member to catch up. */
const CONFIRM_REFUSAL_MS = 1000;

/** A denied request is common, and creating an error with its stack trace is slow. */
const COMMON_REFUSALS = new Map(Object.values(AuthFaults).map((fault) => [fault, faultError(fault)]));

export interface Decision {
  /** The request's context, with its identity. */
  readonly context: CallContext;
  readonly refusal: GrpcError | null;
}

export interface AdmissionHost {
  readonly authority: Authority;
  readonly backend: () => Backend | null;
  readonly hasLeader: () => boolean;
}

export class Admission {
  readonly #host: AdmissionHost;
  readonly #policy: Guarded;

  constructor(host: AdmissionHost, policy: Guarded) {
    this.#host = host;
    this.#policy = policy;
  }

  /**
   * Whether the cluster has never had a user, as far as this endpoint needs to know. Authentication cannot be enabled until every
   * member knows that users exist, so only a member without any state can be wrong about it. An exposed port always needs a decision.
   */
  isUnneeded(context: CallContext): boolean {
    const { state, hasState } = this.#host.authority;
    return !state.isAvailable && (hasState || this.#policy.timing !== "cluster") && !isExposed(context);
  }

  isClosedTo(context: CallContext): boolean {
    return !this.#host.authority.state.enabled && isExposed(context);
  }

  /** Calls `close` if authentication is disabled while a stream is open on an exposed port. Returns a function that stops this. */
  onClosed(context: CallContext, close: (error: GrpcError) => void): (() => void) | null {
    if (!isExposed(context)) return null;
    return this.#host.authority.onChange(() => {
      if (this.isClosedTo(context)) close(PORT_CLOSED);
    });
  }

  /** An allowed request is normally decided synchronously, so that requests stay in order. */
  decide(request: Uint8Array, context: CallContext): Decision | Promise<Decision> {
    if (this.#policy.timing === "cluster" && context.caller.transport !== "in-process")
      return this.#decideCaughtUp(request, context);
    const identity = this.#host.authority.identify(context);
    if (identity instanceof Promise) return identity.then((known) => this.#decideAs(known, request, context));
    return this.#decideAs(identity, request, context);
  }

  #decideAs(identity: Identity, request: Uint8Array, context: CallContext): Decision | Promise<Decision> {
    const decision = this.#check(identity, request, context);
    if (decision.refusal === null) return decision;
    return this.#host.hasLeader() ? this.#confirmRefusal(request, context) : unconfirmed(decision);
  }

  /** The token or the permission may be so new that this member has not applied it yet. */
  async #confirmRefusal(request: Uint8Array, context: CallContext): Promise<Decision> {
    const isCaughtUp = await this.#catchUp(Math.min(timeoutOf(context), CONFIRM_REFUSAL_MS)).then(
      () => true,
      () => false,
    );
    const decision = this.#check(await this.#host.authority.identify(context), request, context);
    return isCaughtUp ? decision : unconfirmed(decision);
  }

  async #decideCaughtUp(request: Uint8Array, context: CallContext): Promise<Decision> {
    await this.#catchUp(timeoutOf(context));
    return this.#check(await this.#host.authority.identify(context), request, context);
  }

  async #catchUp(timeoutMs: number): Promise<void> {
    await this.#host.backend()?.node.read(() => undefined, { timeoutMs });
  }

  #check(identity: Identity, request: Uint8Array, context: CallContext): Decision {
    if (!this.#host.authority.state.isAvailable && !isExposed(context)) return { context, refusal: null };
    const recheck = (): void => {
      const refusal = this.#refusal(identity, request, context);
      if (refusal !== null) throw refusal;
    };
    return { context: new IdentifiedContext(context, identity, recheck), refusal: this.#refusal(identity, request, context) };
  }

  #refusal(identity: Identity, request: Uint8Array, context: CallContext): GrpcError | null {
    const { authority } = this.#host;
    if (!authority.state.enabled) return isExposed(context) ? PORT_CLOSED : null;
    if (identity.kind === "system") return null;
    const verdict = this.#policy.rule(authority.accessOf(identity), request, context);
    if (verdict === null || verdict instanceof GrpcError) return verdict;
    return COMMON_REFUSALS.get(verdict) ?? faultError(verdict);
  }
}

/** A member that is behind cannot tell whether authentication is disabled, so the client must be free to try another member. */
function unconfirmed(decision: Decision): Decision {
  return decision.refusal === PORT_CLOSED ? { ...decision, refusal: NO_LEADER } : decision;
}

/** A transport shares one context between calls, so the identity of a call needs a context of its own. */
class IdentifiedContext implements CallContext {
  readonly path: string;
  readonly caller: CallContext["caller"];
  readonly metadata: CallContext["metadata"];
  readonly timeoutMs: number | null;
  readonly parent: CallContext["parent"];
  readonly session: CallContext["session"];
  readonly identity: Identity;
  readonly recheck: () => void;
  readonly #original: CallContext;

  constructor(original: CallContext, identity: Identity, recheck: () => void) {
    this.path = original.path;
    this.caller = original.caller;
    this.metadata = original.metadata;
    this.timeoutMs = original.timeoutMs;
    this.parent = original.parent;
    this.session = original.session;
    this.identity = identity;
    this.recheck = recheck;
    this.#original = original;
  }

  countsOf(path: string): ReturnType<NonNullable<CallContext["countsOf"]>> {
    return this.#original.countsOf?.(path);
  }
}
