/** How a request reads from the store and writes to it, within its deadline. */
import { RaftError } from "@quorate/raft/runtime";
import { REQUEST_TIMEOUT_MS } from "../protocol/priority.js";
import { firstAttemptMs } from "../protocol/session.js";
import {
  AuthFaults,
  type AuthState,
  CommandKind,
  decodeResult,
  encodeResponseWithHeader,
  type Identity,
  identityPrefix,
  type KvMachine,
  type Steps,
  SYSTEM,
} from "../store/index.js";
import type { CallContext } from "../transport/context.js";
import { GrpcCode, GrpcError } from "../transport/grpc/status.js";
import type { Backend } from "./backend.js";
import { faultError, NO_LEADER } from "./errors.js";
import { laneOf } from "./lanes.js";
import { begin } from "./long-reads.js";

/** A member counts as overloaded for this long after it has shed a write. */
const OVERLOADED_MS = 10_000;

/** The timeout for a request to the node: the client's timeout, capped at etcd's. */
export function timeoutOf(context: CallContext): number {
  const { timeoutMs } = context;
  return timeoutMs === null ? REQUEST_TIMEOUT_MS : Math.max(1, Math.min(timeoutMs, REQUEST_TIMEOUT_MS));
}

/**
 * The client of a session sends no timeout, but abandons an attempt after a known time. That attempt normally keeps its place in the
 * queue. Under overload, it must be executed or shed while the client still listens, or every outcome would be unknown.
 */
export function writeTimeoutOf({ shedAt }: Pick<Backend, "shedAt">, context: CallContext, bytes: number): number {
  const isOverloaded = context.session !== undefined && shedAt !== null && performance.now() - shedAt < OVERLOADED_MS;
  return isOverloaded ? Math.min(timeoutOf(context), firstAttemptMs(bytes)) : timeoutOf(context);
}

/** The client's deadline on the clock of `performance.now()`. */
export function deadlineOf({ timeoutMs }: CallContext): number {
  return timeoutMs === null ? Number.POSITIVE_INFINITY : performance.now() + timeoutMs;
}

/** Checks the permissions again before the query, because the member may have caught up since the request arrived. */
export function read<T>(
  backend: Backend,
  context: CallContext,
  serializable: boolean,
  query: (machine: KvMachine) => T,
): Promise<T> {
  // Without a leader lease, this is an ordinary linearizable read.
  return backend.node.read(
    (machine) => {
      recheck(machine.auth, context);
      return query(machine);
    },
    serializable ? { consistency: "stale" } : { consistency: "lease", timeoutMs: timeoutOf(context) },
  );
}

/** Like `read`, for a query that may take many steps. Later steps can see later writes, so the permissions must last. */
export async function readInSteps<T>(
  backend: Backend,
  context: CallContext,
  serializable: boolean,
  query: (machine: KvMachine) => Steps<T>,
): Promise<T> {
  const deadline = deadlineOf(context);
  const barrier = serializable ? null : backend.leases.deadlines.barrier(timeoutOf(context));
  let begun: ReturnType<typeof begin<T>>;
  try {
    if (barrier !== null) await barrier;
    begun = await read(backend, context, serializable, (machine) => begin(query(machine)));
  } catch (error) {
    if (!serializable) countFailedRead(backend, error);
    throw error;
  }
  if ("result" in begun) return begun.result;
  const result = await backend.longReads.finish(begun.rest, deadline);
  recheck(backend.authority.state, context);
  return result;
}

/** The barrier times out with `NO_LEADER`. A request that is refused for its own sake does not count. */
function countFailedRead(backend: Backend, error: unknown): void {
  if (error === NO_LEADER || (error instanceof RaftError && error.code === "timeout")) backend.timedOutReads += 1;
  else if (error instanceof RaftError) backend.failedReads += 1;
}

function recheck(auth: AuthState, context: CallContext): void {
  if (context.recheck !== undefined) context.recheck();
  else if (auth.enabled && context.caller.transport !== "in-process") throw faultError(AuthFaults.USER_NAME_EMPTY);
}

/** A call that arrives before its member knows of any users has no identity, which would make the embedding program anonymous. */
function identityOf({ authority }: Backend, { identity, caller }: CallContext): Identity | undefined {
  return identity ?? (caller.transport === "in-process" && authority.state.isAvailable ? SYSTEM : undefined);
}

function isEmpty({ authority, node }: Backend): boolean {
  return !authority.hasState && node.status().lastApplied === 0;
}

/** Like `encodeCommand`, but with the caller's identity, and in Node's pool of small buffers. The node copies it. */
function commandOf(kind: CommandKind, body: Uint8Array, identity: Identity | undefined): Uint8Array {
  const prefix = identity === undefined || identity.kind === "anonymous" ? null : identityPrefix(identity);
  const start = prefix?.length ?? 0;
  const command = Buffer.allocUnsafe(start + 1 + body.length);
  if (prefix !== null) command.set(prefix);
  command[start] = CommandKind[kind];
  command.set(body, start + 1);
  return command;
}

/**
 * A member that was behind may have admitted a write to another user's session, and its result may be that user's. The error
 * leaves the outcome open, as it must for the owner, whom such a member does not recognize either.
 */
function checkSessionOwner({ authority }: Backend, { identity, caller }: CallContext, session: number): void {
  const owner = authority.state.sessionOwners.get(session);
  if (owner === undefined || (owner !== "" && owner === identity?.user) || caller.transport === "in-process") return;
  throw new GrpcError(GrpcCode.UNAVAILABLE, "etcdserver: request timed out, possibly due to connection lost");
}

/** Commits a command, and returns the encoded response: the header, followed by the result of applying it on this member. */
export async function propose(
  backend: Backend,
  kind: CommandKind,
  request: Uint8Array,
  context: CallContext,
  remainingMs = REQUEST_TIMEOUT_MS,
): Promise<Uint8Array> {
  let applied: { readonly result: Uint8Array; readonly term: number };
  const { session } = context;
  try {
    // A member that is joining must first learn whether the cluster has users.
    if (context.caller.transport === "in-process" && isEmpty(backend)) await read(backend, context, false, () => undefined);
    const command = commandOf(kind, request, identityOf(backend, context));
    const caller = laneOf(kind, context);
    applied = await backend.node.propose(command, {
      caller,
      timeoutMs: Math.min(remainingMs, writeTimeoutOf(backend, context, request.length)),
      session,
    });
  } catch (error) {
    backend.failedProposals += 1;
    if (error instanceof RaftError && error.reason === "shed") backend.shedAt = performance.now();
    throw error;
  }
  if (session !== undefined) {
    checkSessionOwner(backend, context, session.id);
    session.isRecorded = true;
  }
  const result = decodeResult(applied.result);
  if (!result.ok) throw faultError(result.fault);
  return encodeResponseWithHeader(backend.origin(applied.term), result);
}
