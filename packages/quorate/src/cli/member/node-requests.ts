/** The requests of `quorate member` to a node, replica or host. The command applies the checks that a server applies itself. */
import { type MembershipProgress, RaftError } from "@quorate/raft";
import { CallError } from "../../client/index.js";
import { remoteMembership } from "../../embedded/control/remote-membership.js";
import { makeChange, objectionTo, viewOf, withSnapshots } from "../../server/http/members/changes.js";
import { describeCallFailure } from "../calls/call-failure.js";
import type { NodeClient } from "../calls/node-client.js";
import type { MemberRequests } from "./requests.js";

/** The node enforces the timeout of a change. The longer local timeout only guards against an unresponsive process. */
const GRACE_MS = 3000;

export function nodeRequests(node: NodeClient, directory: string, force: boolean): MemberRequests {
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
        node.call(request, timeoutMs + GRACE_MS, ({ item, peers = [] }) =>
          onProgress(withSnapshots(item as MembershipProgress, peers)),
        ),
      );
      try {
        const { status, peerTls } = await node.describe(timeoutMs);
        const objection = objectionTo(change, status, peerTls, "the option tls");
        if (objection !== null) return { refused: objection };
        isSent = true;
        return { done: await makeChange(membership, change, { timeoutMs, force }) };
      } catch (error) {
        if (error instanceof CallError) return { broken: error.message, arrived: isSent && error.reachedServer };
        if (!(error instanceof RaftError)) throw error;
        return error.reason === "noReplica" ? { refused: error.message } : { error };
      }
    },
  };
}
