/**
 * etcdserverpb.Lease. Any member will do: grants, renewals and revocations go through the log, and each member measures the
 * remaining time of leases.
 *
 * Source: etcd's rpc.proto. Answers, errors and the order of checks are those of server/etcdserver/api/v3rpc/lease.go and
 * server/lease.
 */
import { randomBytes } from "node:crypto";
import { LEASE_NOT_FOUND } from "../../protocol/index.js";
import {
  decodeLeaseGrant,
  encodeLeaseGrant,
  encodeLeaseIds,
  type Lease,
  STEP_KEYS,
  type Steps,
  sorting,
} from "../../store/index.js";
import type { CallContext, Method, StreamCall, StreamListener } from "../../transport/grpc/router.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";
import { type Backend, faultError, nodeError, timeoutOf } from "../backend.js";
import { deadlineOf, decoding, propose, read } from "../kv.js";
import { begin } from "../long-reads.js";
import { decodeLeaseId, decodeTimeToLive, leaseAnswer, leasesAnswer } from "./messages.js";

/** How much of the quota a lease counts for, as in etcd. */
const LEASE_COST_BYTES = 64;
/** How many renewals of a stream may wait for their answer before reading stops. */
const MOST_WAITING = 10_000;

/** `leastTtl`, in seconds: shorter leases would not survive a change of leader. */
export function leaseRoutes(backendNow: () => Backend, leastTtl: number): readonly (readonly [string, Method])[] {
  const unary = (
    name: string,
    handle: (backend: Backend, request: Uint8Array, context: CallContext) => Promise<Uint8Array>,
  ): readonly [string, Method] => [
    `/etcdserverpb.Lease/${name}`,
    {
      kind: "unary",
      handle: async (request, context) => {
        try {
          return await handle(backendNow(), request, context);
        } catch (error) {
          throw nodeError(error);
        }
      },
    },
  ];
  return [
    unary("LeaseGrant", (backend, request, context) => grant(backend, request, context, leastTtl)),
    unary("LeaseRevoke", revoke),
    unary("LeaseTimeToLive", timeToLive),
    unary("LeaseLeases", list),
    [
      "/etcdserverpb.Lease/LeaseKeepAlive",
      { kind: "stream", clientStreams: true, open: (call) => keepAlive(call, backendNow()) },
    ],
  ];
}

async function grant(backend: Backend, bytes: Uint8Array, context: CallContext, leastTtl: number): Promise<Uint8Array> {
  const asked = decoding(decodeLeaseGrant, bytes);
  await backend.space.admit(LEASE_COST_BYTES, timeoutOf(context));
  await backend.leases.usable(timeoutOf(context));
  const id = asked.id === 0n ? randomId() : asked.id;
  const ttl = Math.max(leastTtl, asked.ttl);
  return propose(backend, "leaseGrant", encodeLeaseGrant({ id, ttl }), context);
}

/** Positive, as clients print it. */
function randomId(): bigint {
  return (randomBytes(8).readBigUInt64BE() >> 1n) | 1n;
}

async function revoke(backend: Backend, bytes: Uint8Array, context: CallContext): Promise<Uint8Array> {
  const id = decodeLeaseId(bytes);
  if (!(await backend.leases.mayExist(timeoutOf(context)))) throw faultError(LEASE_NOT_FOUND);
  return propose(backend, "leaseRevoke", encodeLeaseIds([id]), context);
}

async function timeToLive(backend: Backend, bytes: Uint8Array, context: CallContext): Promise<Uint8Array> {
  const deadline = deadlineOf(context);
  const { id, keys } = decodeTimeToLive(bytes);
  const { attached, ...answer } = await read(backend, context, false, ({ leases, currentRevision: revision }) => {
    const lease = leases.get(id);
    if (lease === undefined) return { revision, id, ttl: -1, attached: null };
    const ttl = backend.leases.secondsLeft(lease);
    return { revision, id, ttl, grantedTtl: lease.ttl, attached: keys ? begin(collecting(leases.keysOf(id))) : null };
  });
  if (attached === null) return leaseAnswer(backend, answer);
  const found = "answer" in attached ? attached.answer : await backend.longReads.finish(attached.rest, deadline);
  return leaseAnswer(backend, { ...answer, keys: found });
}

/** Sorted by expiry. */
async function list(backend: Backend, _request: Uint8Array, context: CallContext): Promise<Uint8Array> {
  const deadline = deadlineOf(context);
  const { keeper } = backend.leases;
  const ordered = function* (leases: Iterable<Lease>): Steps<readonly Lease[]> {
    const all = yield* collecting(leases);
    const left = new Map<Lease, number>();
    for (const [place, lease] of all.entries()) {
      if (place % STEP_KEYS === STEP_KEYS - 1) yield;
      left.set(lease, keeper.leftMs(lease));
    }
    return yield* sorting(all, (one, other) => (left.get(one) ?? 0) - (left.get(other) ?? 0));
  };
  const { revision, leases } = await read(backend, context, false, (machine) => ({
    revision: machine.currentRevision,
    leases: begin(ordered(machine.leases.all())),
  }));
  const found = "answer" in leases ? leases.answer : await backend.longReads.finish(leases.rest, deadline);
  return leasesAnswer(
    backend,
    revision,
    found.map(({ id }) => id),
  );
}

/** Leases that are granted or end between two steps may be missing or not. */
function* collecting<T>(items: Iterable<T>): Steps<T[]> {
  const found: T[] = [];
  for (const item of items) {
    found.push(item);
    if (found.length % STEP_KEYS === 0) yield;
  }
  return found;
}

/** Answers come in the order of the requests. */
function keepAlive(call: StreamCall, backend: Backend): StreamListener {
  let waiting = 0;
  let isHalfClosed = false;
  let isRead = true;
  let isPaused = false;
  const flow = (): void => {
    const mustPause = !isRead || waiting >= MOST_WAITING;
    if (mustPause && !isPaused) call.pause();
    else if (isPaused && !mustPause) call.resume();
    isPaused = mustPause;
    if (isHalfClosed && waiting === 0) call.end();
  };
  return {
    message(request) {
      const id = decodeLeaseId(request);
      waiting += 1;
      backend.leases.renewals.renew(id, (renewed) => {
        waiting -= 1;
        if ("error" in renewed) call.fail(asGrpcError(renewed.error));
        else isRead = call.send(leaseAnswer(backend, { ...renewed, id }));
        flow();
      });
      if (waiting === MOST_WAITING) flow();
    },
    halfClosed() {
      isHalfClosed = true;
      flow();
    },
    drained() {
      isRead = true;
      flow();
    },
    ended() {},
  };
}

function asGrpcError(error: unknown): GrpcError {
  const known = nodeError(error);
  return known instanceof GrpcError ? known : new GrpcError(GrpcCode.INTERNAL, `etcdserver: ${String(error)}`);
}
