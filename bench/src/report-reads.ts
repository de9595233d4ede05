/** What reads cost, embedded and through gRPC. */
import type { ReadResult } from "./embedded/messages.js";
import type { GrpcReadResult } from "./grpc/reads.js";
import type { ServerKind } from "./grpc/servers.js";
import { byLoad, count, cpu, middle, table, time } from "./markdown.js";
import type { Ratio } from "./report.js";

export interface EmbeddedRead extends ReadResult {
  readonly where: "leader" | "follower";
}

export interface ReadRound {
  readonly embedded: readonly EmbeddedRead[];
  readonly grpc: { readonly [Kind in ServerKind]?: readonly GrpcReadResult[] };
}

export const readRatios = (kind: Ratio["kind"]): readonly Ratio[] =>
  [64, 256].map((streams) => ({
    kind,
    what: `Quorate / etcd linearizable ranges at ${streams} streams`,
    ratios: ({ reads }) => {
      const ours = rangesAt(reads, "quorate", streams);
      return rangesAt(reads, kind, streams).map((theirs, turn) => (ours[turn] ?? Number.NaN) / theirs);
    },
  }));

/** Of each turn. */
function rangesAt({ grpc }: ReadRound, kind: ServerKind, streams: number): readonly number[] {
  const runs = (grpc[kind] ?? []).filter((each) => each.streams === streams && each.where === "leader" && !each.serializable);
  return runs.map((run) => run.readsPerSecond);
}

export function readTables(rounds: readonly ReadRound[], nameOf: (kind: ServerKind) => string): readonly string[] {
  return [embeddedTable(rounds), grpcTable(rounds, nameOf)];
}

function embeddedTable(rounds: readonly ReadRound[]): string {
  const kindOf = ({ where, consistency, together }: EmbeddedRead): string =>
    `${consistency === "lease" ? "lease" : "ReadIndex"}, on ${where === "leader" ? "the leader" : "a follower"}|${together}`;
  const kinds = [...new Set(rounds.flatMap(({ embedded }) => embedded.map(kindOf)))];
  if (kinds.length === 0) return "";
  return table(
    "Embedded reads: issued in batches, one batch per event loop iteration",
    ["read", "batch size", "reads/s", "p50", "p99", "heartbeat rounds per 1,000 reads", "CPU per read: reader, others"],
    kinds.map((kind) => {
      const runs = rounds.flatMap(({ embedded }) => embedded.filter((run) => kindOf(run) === kind));
      return [
        kind.split("|")[0] ?? "",
        count(runs[0]?.together ?? 0),
        count(middle(runs, (run) => run.readsPerSecond)),
        time(middle(runs, (run) => run.p50Micros)),
        time(middle(runs, (run) => run.p99Micros)),
        count(middle(runs, (run) => run.roundsPerThousand)),
        cpu(runs.map((run) => run.cpuMicrosPerRead)),
      ];
    }),
  );
}

const RANGES = [
  { name: "linearizable, on the leader", where: "leader", serializable: false },
  { name: "linearizable, on a follower", where: "follower", serializable: false },
  { name: "serializable, on the leader", where: "leader", serializable: true },
] as const;

function grpcTable(rounds: readonly ReadRound[], nameOf: (kind: ServerKind) => string): string {
  const rows = RANGES.flatMap(({ name, where, serializable }) =>
    (["etcd", "otherEtcd", "quorate"] as const)
      .flatMap((kind) =>
        byLoad(
          rounds.map(({ grpc }) => (grpc[kind] ?? []).filter((run) => run.where === where && run.serializable === serializable)),
          ({ streams }) => streams,
        ).map(([streams, runs]) => ({ name, kind, streams, runs })),
      )
      .sort((a, b) => a.streams - b.streams),
  );
  if (rows.length === 0) return "";
  return table(
    "gRPC ranges: h2load, one key with one version, before any put load",
    ["range", "streams", "server", "ranges/s", "p50", "p99", "CPU per range: leader, followers"],
    rows.map(({ name, kind, streams, runs }) => [
      name,
      count(streams),
      nameOf(kind),
      count(middle(runs, (run) => run.readsPerSecond)),
      time(middle(runs, (run) => run.p50Micros)),
      time(middle(runs, (run) => run.p99Micros)),
      cpu(runs.map((run) => run.cpuMicrosPerRead)),
    ]),
  );
}
