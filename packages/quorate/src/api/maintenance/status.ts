/** etcdserverpb.Maintenance/Status. A member's ID is its incarnation: 64 random bits stored in its data directory. */
import type { MessageInitShape } from "@bufbuild/protobuf";
import type { NodeStatus } from "@quorate/raft";
import { hazardsOf } from "@quorate/raft/internal/node";
import type { StatusRequest, StatusResponseSchema } from "../../protocol/gen/maintenance_pb.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";
import type { Backend } from "../backend.js";
import { NO_LEADER } from "../errors.js";
import { headerAt } from "../header.js";
import { PACKAGE_VERSION } from "../package-files.js";
import { API_VERSION } from "../version.js";
import { alarmText } from "./alarms.js";

/** etcd's database is never empty, and its clients divide by its size. A store has this size after its first write. */
const MIN_DB_BYTES = 65_536;

export async function status(backend: Backend, request: StatusRequest): Promise<MessageInitShape<typeof StatusResponseSchema>> {
  const node = backend.status();
  const leader = node.members.find((member) => member.name === node.leader?.name);
  // There is no store before bootstrap. A user who has started the first of several nodes should learn what it is waiting for.
  if (node.state === "founding") throw new GrpcError(GrpcCode.UNAVAILABLE, bootstrapText(node));
  const store = await backend.node.read(
    (machine) => ({
      revision: machine.currentRevision,
      size: machine.sizeInBytes,
      inUse: machine.sizeInUseInBytes,
      alarms: machine.alarms,
    }),
    { consistency: "stale" },
  );
  const errors = [
    leader === undefined ? NO_LEADER.message : "",
    ...node.obstacles.filter((each) => each !== node.recovering),
    // Only for `quorate status`, because etcd's tools can take any error to mean that this member is unhealthy.
    ...(request.quorateVersion ? [...hazardsOf(backend.node), ...node.members.map(({ obstacle = "" }) => obstacle)] : []),
    ...store.alarms.map(alarmText),
    node.state === "joining" ? "joining: this node is not a member yet, and is waiting to be added to the cluster" : "",
    // A member that has lost entries responds as usual, but neither votes nor leads. The status must show that.
    node.recovering === null ? "" : `recovering: ${node.recovering}`,
  ];
  return {
    header: headerAt(backend, store.revision, node.currentTerm),
    version: API_VERSION,
    quorateVersion: request.quorateVersion ? PACKAGE_VERSION : "",
    dbSize: BigInt(Math.max(store.size, MIN_DB_BYTES)),
    leader: leader === undefined ? 0n : BigInt(`0x${leader.incarnation}`),
    raftIndex: BigInt(node.commitIndex),
    raftTerm: BigInt(node.currentTerm),
    raftAppliedIndex: BigInt(node.lastApplied),
    errors: errors.filter((text) => text !== ""),
    dbSizeInUse: BigInt(store.inUse),
    isLearner: node.learners.includes(node.id),
    storageVersion: API_VERSION,
    // The quota is an option that the user may have computed, so it need not be an integer, or even finite.
    dbSizeQuota: BigInt(Math.floor(Math.min(backend.space.quotaBytes, Number.MAX_SAFE_INTEGER))),
  };
}

function bootstrapText({ peers, obstacles }: NodeStatus): string {
  if (obstacles.length > 0) return obstacles.join("; ");
  const missing = peers.filter(({ connected }) => !connected).map(({ name }) => name);
  const who = missing.length === 0 ? "" : `; not connected: ${missing.join(", ")}`;
  const failures = new Set(peers.flatMap(({ dialFailure }) => dialFailure ?? []));
  const why = failures.size === 0 ? "" : `: ${[...failures].join("; ")}`;
  return `the cluster bootstraps once all initial members are running at the same time${who}${why}`;
}
