/** How a request reads from the store and writes to it, within its deadline. */
import { CommandKind, decodeResult, encodeResponseWithHeader, type KvMachine } from "../store/index.js";
import type { CallContext } from "../transport/context.js";
import type { Backend } from "./backend.js";
import { faultError } from "./errors.js";

/** etcd gives a request five seconds plus two election timeouts. */
const REQUEST_TIMEOUT_MS = 7000;

/** The timeout for a request to the node: the client's timeout, capped at etcd's. */
export function timeoutOf(context: CallContext): number {
  const { timeoutMs } = context;
  return timeoutMs === null ? REQUEST_TIMEOUT_MS : Math.max(1, Math.min(timeoutMs, REQUEST_TIMEOUT_MS));
}

/** The client's deadline on the clock of `performance.now()`. */
export function deadlineOf({ timeoutMs }: CallContext): number {
  return timeoutMs === null ? Number.POSITIVE_INFINITY : performance.now() + timeoutMs;
}

export function read<T>(
  backend: Backend,
  context: CallContext,
  serializable: boolean,
  query: (machine: KvMachine) => T,
): Promise<T> {
  // Without a leader lease, this is an ordinary linearizable read.
  return backend.node.read(
    query,
    serializable ? { consistency: "stale" } : { consistency: "lease", timeoutMs: timeoutOf(context) },
  );
}

/** Like `encodeCommand`, but in Node's pool of small buffers. The node copies it. */
function commandOf(kind: CommandKind, body: Uint8Array): Uint8Array {
  const command = Buffer.allocUnsafe(body.length + 1);
  command[0] = CommandKind[kind];
  command.set(body, 1);
  return command;
}

/** Commits a command, and returns the encoded response: the header, followed by the result of applying it on this member. */
export async function propose(
  backend: Backend,
  kind: CommandKind,
  request: Uint8Array,
  context: CallContext,
): Promise<Uint8Array> {
  let applied: { readonly result: Uint8Array; readonly term: number };
  const { session } = context;
  try {
    applied = await backend.node.propose(commandOf(kind, request), { timeoutMs: timeoutOf(context), session });
  } catch (error) {
    backend.failedProposals += 1;
    throw error;
  }
  if (session !== undefined) session.isRecorded = true;
  const result = decodeResult(applied.result);
  if (!result.ok) throw faultError(result.fault);
  return encodeResponseWithHeader(backend.origin(applied.term), result);
}
