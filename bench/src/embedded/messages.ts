/** What the benchmark's parent and its three members say to each other, over the channel that `fork` opens. */
import type { Founder, PeerTlsOptions } from "@quorate/raft";
import type { Percentiles } from "../statistics.js";

export type MachineName = "counter" | "wallets" | "versioned wallets";

export interface OpenOrder {
  readonly type: "open";
  readonly id: string;
  readonly cluster: readonly Founder[];
  readonly listenAddress: string;
  readonly directory: string;
  /** Leaders may answer reads from a lease. */
  readonly leases?: boolean;
  /** No snapshots: the log keeps every entry. */
  readonly keepsLog?: boolean;
  /** URL of the module to take the library from; of another build, for example. Default: this checkout's. */
  readonly library?: string;
  /** Default "counter". */
  readonly machine?: MachineName;
  /** The size of the versioned wallets. */
  readonly accounts?: number;
  /** Members speak TLS with each other. */
  readonly tls?: PeerTlsOptions;
}

export interface LoadOrder {
  readonly type: "load";
  readonly outstanding: number;
  /** The calls are linearizable reads instead of commands. */
  readonly reads?: boolean;
  readonly payloadBytes: number;
  readonly warmUpMs: number;
  readonly measureMs: number;
  /** The processes whose CPU time is read at the beginning and the end of the measured window. */
  readonly pids: readonly number[];
}

export interface ReadOrder {
  readonly type: "read";
  readonly consistency: "linearizable" | "lease";
  /** So many reads begin in one turn of the event loop, and the next ones when all have their answers. */
  readonly together: number;
  readonly warmUpMs: number;
  readonly measureMs: number;
  readonly pids: readonly number[];
}

/** Commits so many entries, as fast as it goes. */
export interface FillOrder {
  readonly type: "fill";
  readonly outstanding: number;
  readonly entries: number;
  readonly payloadBytes: number;
}

export type Order =
  | OpenOrder
  | LoadOrder
  | ReadOrder
  | FillOrder
  | { readonly type: "pace"; readonly perSecond: number; readonly seconds: number }
  /** Answered once a linearizable read is. */
  | { readonly type: "serve" }
  | { readonly type: "report" }
  | { readonly type: "close" };

export interface LoadResult {
  readonly outstanding: number;
  readonly seconds: number;
  readonly commits: number;
  readonly commitsPerSecond: number;
  readonly p50Micros: number;
  readonly p99Micros: number;
  readonly p999Micros: number;
  /** fdatasyncs of the leader's log in the measured window. */
  readonly syncs: number;
  readonly commitsPerSync: number;
  /** Microseconds of CPU for each commit, by process in the order of `pids`. */
  readonly cpuMicrosPerCommit: readonly number[];
}

export interface ReadResult {
  readonly consistency: ReadOrder["consistency"];
  readonly together: number;
  readonly reads: number;
  readonly readsPerSecond: number;
  readonly p50Micros: number;
  readonly p99Micros: number;
  /** Questions to the leader that were answered by a round of heartbeats, for each thousand reads. */
  readonly roundsPerThousand: number;
  /** Microseconds of CPU for each read, by process in the order of `pids`. */
  readonly cpuMicrosPerRead: readonly number[];
}

/** Each answers one order; `failed` answers any. */
export type Answer =
  | { readonly type: "opened" }
  | { readonly type: "report"; readonly role: string; readonly applied: number; readonly checksum: number }
  | { readonly type: "loaded"; readonly result: LoadResult }
  | { readonly type: "read"; readonly result: ReadResult }
  /** CPU time of the leader's process for all of them. */
  | { readonly type: "filled"; readonly cpuMicros: number }
  | { readonly type: "paced"; readonly percentilesMs: Percentiles }
  | { readonly type: "serves"; readonly entries: number }
  | { readonly type: "failed"; readonly message: string };
