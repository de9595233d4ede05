/**
 * etcdserverpb.Lease. Every member serves all methods: grants, renewals and revocations go through the log, and each member
 * tracks the remaining time of every lease.
 *
 * Source: etcd's server/etcdserver/api/v3rpc/lease.go and server/lease, for the responses, errors and order of checks.
 */
import { randomBytes } from "node:crypto";
import {
  LeaseKeepAliveRequestSchema,
  LeaseKeepAliveResponseSchema,
  LeaseRevokeRequestSchema,
  Lease as LeaseService,
  LeaseTimeToLiveRequestSchema,
} from "../../protocol/gen/lease_pb.js";
import { encode } from "../../protocol/rpc.js";
import {
  decodeLeaseGrant,
  encodeLeaseGrant,
  encodeLeaseIds,
  type KvMachine,
  type Lease,
  MAX_LEASE_TTL,
  STEP_KEYS,
  type Steps,
  sorting,
} from "../../store/index.js";
import type { CallContext } from "../../transport/context.js";
import type { Reply } from "../../transport/grpc/frame.js";
import type { StreamCall, StreamListener } from "../../transport/grpc/router.js";
import type { Backend } from "../backend.js";
import { describedError } from "../errors.js";
import { headerAt } from "../header.js";
import { decodeRequest, decodeWith } from "../pipeline/decode-request.js";
import type { RpcEndpoint } from "../pipeline/pipeline.js";
import { implement } from "../pipeline/service.js";
import { propose, readInSteps, timeoutOf } from "../store-access.js";
import { encodingLeases, encodingTimeToLive } from "./messages.js";

/** How much of the quota a lease counts for, as in etcd. */
const LEASE_COST_BYTES = 64;
/** A stream stops reading requests while this many of its renewals are in flight. */
const MAX_WAITING = 10_000;

/** `minTtl`, in seconds: shorter leases would not survive a change of leader. */
export function leaseRoutes(backendNow: () => Backend, minTtl: number): RpcEndpoint[] {
  return implement(LeaseService, {
    leaseGrant: { kind: "unary", handle: (request, context) => grant(backendNow(), request, context, minTtl) },
    leaseRevoke: { kind: "unary", handle: (request, context) => revoke(backendNow(), request, context) },
    leaseTimeToLive: { kind: "unary", handle: (request, context) => timeToLive(backendNow(), request, context) },
    leaseLeases: { kind: "unary", handle: (_request, context) => list(backendNow(), context) },
    leaseKeepAlive: { kind: "stream", open: (call) => keepAlive(call, backendNow()) },
  });
}

async function grant(backend: Backend, bytes: Uint8Array, context: CallContext, minTtl: number): Promise<Uint8Array> {
  // The log stores a grant in the format of the request, so the store has its codec.
  const asked = decodeWith(decodeLeaseGrant, bytes);
  await backend.space.admit(LEASE_COST_BYTES, timeoutOf(context));
  const id = asked.id === 0n ? randomId() : asked.id;
  const ttl = Math.max(minTtl, asked.ttl);
  // The clock is read here and not when the grant is applied, so that every member and every replay finds the same deadline.
  const deadlineMs = asked.isRealTime === true ? Date.now() + Math.min(ttl, MAX_LEASE_TTL) * 1000 : 0;
  return propose(backend, "leaseGrant", encodeLeaseGrant({ id, ttl, deadlineMs }), context);
}

/** Positive, as clients print it. */
function randomId(): bigint {
  return (randomBytes(8).readBigUInt64BE() >> 1n) | 1n;
}

async function revoke(backend: Backend, bytes: Uint8Array, context: CallContext): Promise<Uint8Array> {
  const id = decodeRequest(LeaseRevokeRequestSchema, bytes).ID;
  return backend.order.after(context.caller, null, timeoutOf(context), (timeoutMs) =>
    propose(backend, "leaseRevoke", encodeLeaseIds([id]), context, timeoutMs),
  );
}

async function timeToLive(backend: Backend, bytes: Uint8Array, context: CallContext): Promise<Reply> {
  const { ID, keys } = decodeRequest(LeaseTimeToLiveRequestSchema, bytes);
  const responding = function* ({ leases, currentRevision }: KvMachine): Steps<Reply> {
    const header = headerAt(backend, currentRevision);
    const lease = leases.get(ID);
    if (lease === undefined) return yield* encodingTimeToLive({ header, ID, TTL: -1n }, []);
    const fields = { header, ID, TTL: BigInt(backend.leases.secondsLeft(lease)), grantedTTL: BigInt(lease.ttl) };
    return yield* encodingTimeToLive(fields, keys ? yield* collecting(leases.keysOf(ID)) : []);
  };
  return readInSteps(backend, context, false, responding);
}

/** Sorted by expiry. */
async function list(backend: Backend, context: CallContext): Promise<Reply> {
  const ordered = function* (leases: Iterable<Lease>): Steps<readonly Lease[]> {
    const all = yield* collecting(leases);
    const left = new Map<Lease, number>();
    for (const [index, lease] of all.entries()) {
      if (index % STEP_KEYS === STEP_KEYS - 1) yield;
      left.set(lease, backend.leases.leftMs(lease));
    }
    return yield* sorting(all, (one, other) => (left.get(one) ?? 0) - (left.get(other) ?? 0));
  };
  const responding = function* ({ leases, currentRevision }: KvMachine): Steps<Reply> {
    return yield* encodingLeases(headerAt(backend, currentRevision), yield* ordered(leases.all()));
  };
  return readInSteps(backend, context, false, responding);
}

/** Items that are added or removed between two steps may or may not be included. */
function* collecting<T>(items: Iterable<T>): Steps<T[]> {
  const found: T[] = [];
  for (const item of items) {
    found.push(item);
    if (found.length % STEP_KEYS === 0) yield;
  }
  return found;
}

/** Responses are sent in the order of the requests. */
function keepAlive(call: StreamCall, backend: Backend): StreamListener {
  let waiting = 0;
  let isHalfClosed = false;
  let isRead = true;
  let isPaused = false;
  const flow = (): void => {
    const mustPause = !isRead || waiting >= MAX_WAITING;
    if (mustPause && !isPaused) call.pause();
    else if (isPaused && !mustPause) call.resume();
    isPaused = mustPause;
    if (isHalfClosed && waiting === 0) call.end();
  };
  return {
    message(request) {
      const id = decodeRequest(LeaseKeepAliveRequestSchema, request).ID;
      waiting += 1;
      backend.leases.renewals.renew(id, (renewed) => {
        waiting -= 1;
        if ("error" in renewed) call.fail(describedError(renewed.error));
        else isRead = call.send(keepAliveResponse(backend, id, renewed.ttl, renewed.revision));
        flow();
      });
      if (waiting === MAX_WAITING) flow();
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

function keepAliveResponse(backend: Backend, id: bigint, ttl: number, revision: number): Uint8Array {
  return encode(LeaseKeepAliveResponseSchema, { header: headerAt(backend, revision), ID: id, TTL: BigInt(ttl) });
}
