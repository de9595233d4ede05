/**
 * v3lockpb.Lock and v3electionpb.Election: locks and elections for clients that do not implement etcd's recipe themselves. They
 * interoperate with clients that do (etcdctl, etcd's client libraries and this package's client).
 *
 * Source: etcd's server/etcdserver/api/v3lock and v3election, for the responses and errors.
 */
import { Election, type LeaderKey as LeaderKeyMessage } from "../../protocol/gen/election_pb.js";
import { Lock } from "../../protocol/gen/lock_pb.js";
import type { CallContext } from "../../transport/context.js";
import type { Routes } from "../../transport/grpc/router.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";
import { headerFrom } from "../header.js";
import { clampedNumber } from "../pipeline/decode-request.js";
import { onBehalfOf } from "../pipeline/inner-call.js";
import type { RpcEndpoint } from "../pipeline/pipeline.js";
import { implement } from "../pipeline/service.js";
import { deleteKey } from "../pipeline/store-calls.js";
import { leaderOf, leaderResponse, Observer } from "./leader.js";
import { CandidateQueue, type LeaderKey, type QueueHost } from "./queue.js";
import { waitingCall } from "./waiting-call.js";

/** `methods`: the registered methods, including the KV and Lease services that this one calls. */
export function lockRoutes(methods: Routes, host: QueueHost): RpcEndpoint[] {
  return implement(Lock, {
    lock: waitingCall(Lock.method.lock, async ({ name, lease }, signal, context) => {
      const { header, key } = await waitingQueue(context, methods, host).win({ name, lease, value: new Uint8Array(0) }, signal);
      return { header: headerFrom(header), key };
    }),
    unlock: async ({ key }, context) => ({ header: headerFrom(await deleteKey(onBehalfOf(context, methods), key)) }),
  });
}

export function electionRoutes(methods: Routes, host: QueueHost): RpcEndpoint[] {
  const queueFor = (context: CallContext): CandidateQueue => new CandidateQueue(onBehalfOf(context, methods), host);
  return implement(Election, {
    campaign: waitingCall(Election.method.campaign, async (request, signal, context) => {
      const { header, name, key, revision, lease } = await waitingQueue(context, methods, host).win(request, signal);
      return { header: headerFrom(header), leader: { name, key, rev: BigInt(revision), lease } };
    }),
    proclaim: async ({ leader, value }, context) => ({
      header: headerFrom(await queueFor(context).proclaim(given(leader), value)),
    }),
    resign: async ({ leader }, context) => ({ header: headerFrom(await queueFor(context).withdraw(given(leader))) }),
    async leader({ name }, context) {
      const [header, leader] = await leaderOf(onBehalfOf(context, methods), name, false);
      if (leader === null) throw new GrpcError(GrpcCode.UNKNOWN, "election: no leader");
      return leaderResponse(header, leader);
    },
    observe: { kind: "stream", open: (stream) => new Observer(stream, onBehalfOf(stream.context, methods), host.hub) },
  });
}

/**
 * A waiter's inner calls do not inherit its deadline. When the deadline passes, the waiter must still learn whether its key was
 * written, and delete it. Otherwise the key would block the lock until its lease expires.
 */
function waitingQueue(context: CallContext, methods: Routes, host: QueueHost): CandidateQueue {
  return new CandidateQueue(onBehalfOf(context, methods, null), host);
}

function given(leader: LeaderKeyMessage | undefined): LeaderKey {
  if (leader === undefined) throw new GrpcError(GrpcCode.UNKNOWN, '"leader" field must be provided');
  return { name: leader.name, key: leader.key, revision: clampedNumber(leader.rev), lease: leader.lease };
}
