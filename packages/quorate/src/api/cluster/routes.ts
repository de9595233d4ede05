/** etcdserverpb.Cluster. */
import { WarningLimiter } from "@quorate/raft/internal/node";
import { Cluster } from "../../protocol/gen/cluster_pb.js";
import type { CallContext } from "../../transport/context.js";
import type { Backend } from "../backend.js";
import { type RpcEndpoint, withErrorMapper } from "../pipeline/pipeline.js";
import { implement } from "../pipeline/service.js";
import { timeoutOf } from "../store-access.js";
import { add, Call, changeError, promote, remove, update } from "./changes.js";
import { describeMember, knownAttributes, type MemberList, memberList, publishedIn } from "./members.js";

export function clusterRoutes(backendNow: () => Backend, warn: (message: string) => void): RpcEndpoint[] {
  const limiter = new WarningLimiter();
  const warnOnce = (message: string): void => {
    if (limiter.allow(message)) warn(message);
  };
  const changing =
    <Request>(change: (call: Call, request: Request) => Promise<void>) =>
    async (request: Request, context: CallContext): Promise<MemberList> => {
      const backend = backendNow();
      await change(new Call(backend, context, warnOnce), request);
      return memberList(backend, backend.status(), await knownAttributes(backend));
    };
  return implement(Cluster, {
    async memberAdd(request, context) {
      const backend = backendNow();
      const added = await add(new Call(backend, context, warnOnce), request);
      const node = backend.status();
      const published = await knownAttributes(backend);
      return { ...memberList(backend, node, published), member: describeMember(backend, node, added, published) };
    },
    memberRemove: changing(remove),
    memberUpdate: changing(update),
    memberPromote: changing(promote),
    async memberList({ linearizable }, context) {
      const backend = backendNow();
      const published = await backend.node.read(
        publishedIn,
        linearizable ? { timeoutMs: timeoutOf(context) } : { consistency: "stale" },
      );
      return memberList(backend, backend.status(), published);
    },
  }).map((endpoint) => withErrorMapper(endpoint, (error) => changeError(error, backendNow)));
}
