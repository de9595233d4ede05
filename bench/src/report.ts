/** The results as tables in Markdown: medians of the rounds, and ratios, which are the point (numbers of two machines or days can't be compared). */
import type { LoadResult } from "./embedded/messages.js";
import type { GrpcResult } from "./grpc/load.js";
import type { ServerKind } from "./grpc/servers.js";
import type { MachineFacts } from "./machine-facts.js";
import { byLoad, count, cpu, middle, table, time } from "./markdown.js";
import { QUIET_LOAD } from "./quiet.js";
import { type ReadRound, readRatios, readTables } from "./report-reads.js";
import type { RestartResult } from "./restart.js";
import { median } from "./statistics.js";

/** Writes, measured on one cluster after the other. */
export interface Turn {
  readonly embedded: readonly LoadResult[];
  readonly grpc: { readonly [Kind in ServerKind]?: readonly GrpcResult[] };
}

/** All of it, with clusters of its own. */
export interface Round {
  readonly turns: readonly Turn[];
  readonly reads: ReadRound;
}

export interface Ratio {
  /** The etcd that it is a ratio to. */
  readonly kind: "etcd" | "otherEtcd";
  readonly what: string;
  readonly ratios: (round: Round) => readonly number[];
}

export interface Results {
  readonly command: string;
  readonly facts: MachineFacts;
  readonly payloadBytes: number;
  readonly rounds: readonly Round[];
  readonly restarts: readonly RestartResult[];
  /** Sentences on what was not measured, and why. */
  readonly leftOut: readonly string[];
}

const RATIOS: readonly Ratio[] = (["etcd", "otherEtcd"] as const).flatMap((kind) => [
  ...[1, 64, 256, 4096].map((outstanding) => ({
    kind,
    what: `embedded commits / etcd puts, ${count(outstanding)} in flight`,
    ratios: ({ turns }: Round) => turns.map((turn) => commitsAt(turn, outstanding) / putsAt(turn, kind, outstanding)),
  })),
  ...[64, 256].map((streams) => ({
    kind,
    what: `Quorate puts / etcd puts at ${streams} streams`,
    ratios: ({ turns }: Round) => turns.map((turn) => putsAt(turn, "quorate", streams) / putsAt(turn, kind, streams)),
  })),
  ...readRatios(kind),
]);

export const SERVER_KINDS: readonly ServerKind[] = ["etcd", "otherEtcd", "quorate"];

/** Where two versions of etcd are measured, the version tells them apart. */
function serverName(kind: ServerKind, { etcd, otherEtcd }: MachineFacts): string {
  if (kind === "quorate") return "Quorate";
  if (otherEtcd === null) return "etcd";
  return `etcd ${/[\d.]+/.exec((kind === "etcd" ? etcd : otherEtcd) ?? "")?.[0] ?? ""}`;
}

export function report(results: Results): string {
  const parts = [
    machine(results),
    embeddedTable(results),
    grpcTable(results),
    ...readTables(
      results.rounds.map(({ reads }) => reads),
      (kind) => serverName(kind, results.facts),
    ),
    restartTable(results),
    ratioTable(results),
    leftOut(results),
  ];
  return `${parts.filter((part) => part !== "").join("\n\n")}\n`;
}

function machine({ command, facts, rounds, payloadBytes }: Results): string {
  return [
    "```",
    command,
    "```",
    "",
    `- ${facts.startedAt}; ${rounds.length} ${rounds.length === 1 ? "round" : "rounds"} of ${rounds[0]?.turns.length ?? 0} measurements, medians shown; values of ${payloadBytes} bytes`,
    `- ${facts.cores} × ${facts.cpu}, ${facts.memoryGiB} GiB, ${facts.kernel}; data on ${facts.fileSystem}`,
    `- Node.js ${facts.node}; ${facts.etcd ?? "etcd not installed"}${facts.otherEtcd === null ? "" : `; ${facts.otherEtcd}`}; ${facts.h2load ?? "h2load not installed"}`,
    ...(facts.loadBefore > QUIET_LOAD
      ? ["- The machine was busy, which favors multithreaded programs, so the ratios are unreliable"]
      : []),
  ].join("\n");
}

function embeddedTable({ rounds }: Results): string {
  const rows = byLoad(
    turnsOf(rounds).map(({ embedded }) => embedded),
    ({ outstanding }) => outstanding,
  );
  if (rows.length === 0) return "";
  return table(
    "Embedded commits: three processes, load generated in the leader",
    [
      "in flight",
      "durable commits/s",
      "p50",
      "p99",
      "p99.9",
      "fdatasyncs/s",
      "commits per fdatasync",
      "CPU per commit: leader, followers",
    ],
    rows.map(([outstanding, runs]) => [
      count(outstanding),
      count(middle(runs, (run) => run.commitsPerSecond)),
      time(middle(runs, (run) => run.p50Micros)),
      time(middle(runs, (run) => run.p99Micros)),
      time(middle(runs, (run) => run.p999Micros)),
      count(middle(runs, (run) => run.syncs / run.seconds)),
      count(middle(runs, (run) => run.commitsPerSync)),
      cpu(runs.map((run) => run.cpuMicrosPerCommit)),
    ]),
  );
}

function grpcTable({ rounds, facts }: Results): string {
  const rows = SERVER_KINDS.flatMap((kind) =>
    byLoad(
      turnsOf(rounds).map(({ grpc }) => grpc[kind] ?? []),
      ({ streams }) => streams,
    ).map(([streams, runs]) => ({ kind, streams, runs })),
  );
  if (rows.length === 0) return "";
  rows.sort((a, b) => a.streams - b.streams);
  return table(
    "gRPC puts: h2load against the leader, one hot key",
    ["streams", "server", "puts/s", "p50", "p99", "p99.9", "CPU per put: leader, followers"],
    rows.map(({ kind, streams, runs }) => [
      count(streams),
      serverName(kind, facts),
      count(middle(runs, (run) => run.putsPerSecond)),
      time(middle(runs, (run) => run.p50Micros)),
      time(middle(runs, (run) => run.p99Micros)),
      time(middle(runs, (run) => run.p999Micros)),
      cpu(runs.map((run) => run.cpuMicrosPerPut)),
    ]),
  );
}

function ratioTable({ rounds, facts }: Results): string {
  const rows = RATIOS.flatMap(({ kind, what, ratios }) => {
    const all = rounds.flatMap(ratios).filter((each) => Number.isFinite(each));
    if (all.length === 0) return [];
    const each = all.map((ratio) => ratio.toFixed(2)).join(", ");
    return [[what, serverName(kind, facts), median(all).toFixed(2), each]];
  });
  if (rows.length === 0) return "";
  return table("Throughput relative to etcd, from back-to-back measurements", ["ratio", "baseline", "median", "samples"], rows);
}

function restartTable({ restarts }: Results): string {
  if (restarts.length === 0) return "";
  const names = { embedded: "embedded node", etcd: "etcd", otherEtcd: "etcd", quorate: "Quorate's server" } as const;
  const own = (kind: keyof typeof names): number => median(restarts.find((each) => each.kind === kind)?.milliseconds ?? []);
  return table(
    "Follower restart with a long log: time until the first linearizable read",
    ["server", "log entries", "median time", "samples", "entries/s", "speedup over etcd"],
    restarts.map(({ kind, entries, milliseconds }) => [
      names[kind],
      count(entries),
      `${(own(kind) / 1000).toFixed(2)} s`,
      `${milliseconds.map((ms) => (ms / 1000).toFixed(2)).join(", ")} s`,
      count(entries / (own(kind) / 1000)),
      Number.isNaN(own("etcd")) ? "–" : (own("etcd") / own(kind)).toFixed(2),
    ]),
  );
}

function leftOut({ leftOut: sentences }: Results): string {
  return sentences.map((sentence) => `Left out: ${sentence}`).join("\n\n");
}

function turnsOf(rounds: readonly Round[]): readonly Turn[] {
  return rounds.flatMap(({ turns }) => turns);
}

function commitsAt({ embedded }: Turn, outstanding: number): number {
  return embedded.find((run) => run.outstanding === outstanding)?.commitsPerSecond ?? Number.NaN;
}

function putsAt({ grpc }: Turn, kind: ServerKind, streams: number): number {
  return grpc[kind]?.find((run) => run.streams === streams)?.putsPerSecond ?? Number.NaN;
}
