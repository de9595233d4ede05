/** The requests of `quorate member` to a node, replica or host. The command applies the checks that a server applies itself. */
import type { ChangeOptions, MembershipProgress } from "@quorate/raft";
import { RaftError } from "@quorate/raft/internal";
import { CallError } from "../../client/index.js";
import { remoteMembership } from "../../embedded/control/remote-membership.js";
import { makeChange, refusalOf, viewOf, withSnapshots } from "../../server/http/members/changes.js";
import { describeCallFailure } from "../calls/call-failure.js";
import type { NodeClient } from "../calls/node-client.js";
import type { NewHost } from "./new-hosts.js";
import type { MemberRequests } from "./requests.js";

export interface NodeChangeOptions extends Pick<ChangeOptions, "expectedIndex" | "force"> {
  /** A learner that a removal adds in the same configuration change. */
  readonly newLearner?: NewHost;
}

export function nodeRequests(node: NodeClient, directory: string, { newLearner, ...given }: NodeChangeOptions): MemberRequests {
  return {
    howToJoin: "with join: true",
    async find(_endpoints, timeoutMs) {
      try {
        const { status, peerTls } = await node.describe(timeoutMs);
        return { endpoint: directory, view: viewOf(status, peerTls) };
      } catch (error) {
        return { why: `${directory}: ${describeCallFailure(error)}` };
      }
    },
    async change(_endpoint, change, timeoutMs, onProgress) {
      let isSent = false;
      const membership = remoteMembership((request) =>
        node.run(request, ({ item, peers = [] }) => onProgress(withSnapshots(item as MembershipProgress, peers))),
      );
      try {
        const { status, peerTls } = await node.describe(timeoutMs);
        const check = (part: typeof change): string | null => refusalOf(part, status, peerTls, "the option tls");
        const learners = newLearner === undefined ? [] : [newLearner];
        const refusal = check(change) ?? check({ kind: "add", members: learners, learner: true });
        if (refusal !== null) return { refused: refusal };
        isSent = true;
        const options = { ...given, timeoutMs };
        if (change.kind !== "remove" || newLearner === undefined) return { done: await makeChange(membership, change, options) };
        const swap = { remove: change.names, add: [], addLearners: [{ name: newLearner.name, address: newLearner.address }] };
        return { done: await membership.replace(swap, options) };
      } catch (error) {
        if (error instanceof CallError) return { broken: error.message, arrived: isSent && error.reachedServer };
        if (!(error instanceof RaftError)) throw error;
        return error.reason === "noReplica" ? { refused: error.message } : { error };
      }
    },
  };
}
