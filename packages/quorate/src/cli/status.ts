/** `quorate status`: asks each endpoint for its state, with calls that every etcd client uses, so it works with etcd too. */

import type { TlsCredentials } from "@quorate/raft/tls";
import { clientCredentials } from "../client/index.js";
import { ProtobufError } from "../protocol/wire-format.js";
import type { Connection } from "./connection.js";
import { decodeMembers, decodeStatus } from "./etcd-answers.js";
import type { ExitCode } from "./failure.js";
import { CallFailure, GrpcChannel } from "./grpc-call.js";
import { type Answer, isUnreachable, renderStatus, statusJson } from "./status-view.js";

const STATUS_PATH = "/etcdserverpb.Maintenance/Status";
const MEMBER_LIST_PATH = "/etcdserverpb.Cluster/MemberList";
/** StatusRequest, and MemberListRequest without `linearizable`: the node's own data, which needs no leader. */
const EMPTY_REQUEST = new Uint8Array(0);

export interface StatusSettings extends Connection {
  /** The limit for each endpoint. */
  readonly timeoutMs: number;
  readonly json: boolean;
}

export async function status(
  { endpoints, tls, timeoutMs, json }: StatusSettings,
  print: (line: string) => void,
): Promise<ExitCode> {
  const credentials = clientCredentials(tls);
  const answers = await Promise.all(endpoints.map((endpoint) => ask(endpoint, timeoutMs, credentials)));
  for (const line of json ? [statusJson(answers)] : renderStatus(answers)) print(line);
  return answers.some(isUnreachable) ? 1 : 0;
}

async function ask(endpoint: string, timeoutMs: number, credentials: TlsCredentials | null): Promise<Answer> {
  let channel: GrpcChannel | null = null;
  try {
    channel = await GrpcChannel.open(endpoint, timeoutMs, credentials);
    const [statusBytes, memberBytes] = await Promise.all([
      channel.call(STATUS_PATH, EMPTY_REQUEST),
      // A node that can't list the members may still report its state.
      channel.call(MEMBER_LIST_PATH, EMPTY_REQUEST).catch(() => EMPTY_REQUEST),
    ]);
    const answer = decodeStatus(statusBytes);
    return {
      endpoint,
      name: decodeMembers(memberBytes).find(({ id }) => id === answer.memberId)?.name ?? null,
      memberId: answer.memberId,
      version: answer.version,
      dbSizeBytes: answer.dbSize,
      isLeader: answer.leader !== 0n && answer.leader === answer.memberId,
      isLearner: answer.isLearner,
      term: answer.raftTerm,
      raftIndex: answer.raftIndex,
      appliedIndex: answer.raftAppliedIndex,
      errors: answer.errors,
    };
  } catch (error) {
    if (error instanceof CallFailure) return { endpoint, why: error.message };
    if (error instanceof ProtobufError) return { endpoint, why: `answers with something that can't be read: ${error.message}` };
    throw error;
  } finally {
    channel?.close();
  }
}
