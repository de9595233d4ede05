/**
 * The plan of a run, as plain data: everything that is drawn from the seed beforehand. Two runs of one plan are the same run. A
 * plan can be printed and stored, and made smaller until only the faults that matter are left (shrink.ts).
 *
 * Every run draws its own mix of faults: many, few, or only one kind ("swarm testing": Groce and others, 2012). Otherwise a
 * common fault would always hide what a rare one shows.
 */
import type { Micros } from "../../core/types.js";
import type { NetworkWeather } from "../ports/virtual-network.js";

/** When a due incident is injected: immediately, or when the node next performs the named action, waiting at most 50 ms. */
export type Moment = "now" | "writing" | "electing" | "snapshotting" | "applying" | "opening";

interface At {
  /** Time since the beginning of the run. */
  readonly at: Micros;
}

/** A fault, and the time at which it is injected. */
export type Incident = At &
  (
    | { readonly kind: "kill" | "powerLoss"; readonly node: number; readonly moment: Moment; readonly down: Micros }
    | { readonly kind: "blackout"; readonly node: number; readonly moment: Moment; readonly down: readonly Micros[] }
    | { readonly kind: "pause"; readonly node: number; readonly lasts: Micros }
    | { readonly kind: "clockJump"; readonly node: number; readonly by: Micros }
    | {
        readonly kind: "isolate";
        readonly node: number;
        readonly deaf: boolean;
        readonly mute: boolean;
        readonly lasts: Micros;
      }
    | { readonly kind: "partition"; readonly sides: readonly number[]; readonly oneWay: boolean; readonly lasts: Micros }
    | { readonly kind: "bridge"; readonly node: number; readonly sides: readonly number[]; readonly lasts: Micros }
    | { readonly kind: "reset"; readonly node: number; readonly other: number }
    | { readonly kind: "slowDisk"; readonly node: number; readonly extra: Micros; readonly lasts: Micros }
    | { readonly kind: "fullDisk"; readonly node: number; readonly lasts: Micros }
    | { readonly kind: "failSync" | "failWrite"; readonly node: number; readonly down: Micros }
    | {
        readonly kind: "badReads";
        readonly node: number;
        readonly failing: number;
        readonly short: number;
        readonly down: Micros;
      }
    | {
        readonly kind: "damage";
        readonly node: number;
        readonly how: "flip" | "zeros" | "misdirected" | "lostWrite" | "garbledLoss" | "newestVote";
        readonly where: "log" | "snapshot" | "identity";
        /** Position in the files, as a fraction of 2^32. */
        readonly place: number;
        readonly down: Micros;
      }
    | { readonly kind: "wipe"; readonly node: number; readonly down: Micros }
    /** `node` is asked to transfer leadership to `to`, or to the best candidate if `to` is null. */
    | { readonly kind: "transfer"; readonly node: number; readonly to: number | null; readonly timeout: Micros }
    /** Restarts `node` with another of the workload's definitions: 0 is its `stateMachine`, and the rest are its `deploys`. */
    | {
        readonly kind: "deploy";
        readonly node: number;
        readonly deployed: number;
        readonly graceful: boolean;
        readonly down: Micros;
      }
    | { readonly kind: "stepDown"; readonly node: number }
    | { readonly kind: "close"; readonly node: number; readonly down: Micros }
    /** `node` refuses connections from the nodes on the other side while its process runs. */
    | { readonly kind: "refuse"; readonly node: number; readonly sides: readonly number[]; readonly lasts: Micros }
    | {
        /** `node` is asked to change the members. `choice` seeds which ones. */
        readonly kind: "members";
        readonly node: number;
        readonly what:
          | "add"
          | "addLearner"
          | "remove"
          | "replace"
          | "promote"
          | "demote"
          | "cancel"
          | "readdWiped"
          | "leases"
          | "readdress";
        readonly choice: number;
      }
    | {
        /**
         * Injects a fault into the leader at, or shortly after, a step of a membership change. `forgetCommitIndex` waits for the
         * step that leaves a joint configuration. All nodes then lose power, and restart without their commit index.
         */
        readonly kind: "ambush";
        readonly how: "kill" | "powerLoss" | "isolate" | "forgetCommitIndex";
        /** How many steps to let pass first. */
        readonly spares: number;
        readonly after: Micros;
        readonly lasts: Micros;
      }
    /**
     * Isolates the leader (or `node`, if there is none), and corrupts one of its newest entries. When it returns, it can reach
     * every node, but the others cannot reach each other.
     */
    | { readonly kind: "strand"; readonly node: number; readonly alone: Micros; readonly down: Micros; readonly lasts: Micros }
    /**
     * Isolates `node`, so that it may need a snapshot. Once a follower has received part of a snapshot, its connection to the
     * leader is reset, or the leader is killed or isolated.
     */
    | {
        readonly kind: "interrupt";
        readonly node: number;
        readonly alone: Micros;
        readonly how: "reset" | "kill" | "cut";
        readonly lasts: Micros;
      }
    /**
     * Delays messages to the leader (or to `node`, if there is none) by `extra`. After `mutedAfter`, its outgoing messages are
     * dropped, so the others elect a new leader while it still receives responses to old heartbeats.
     */
    | {
        readonly kind: "lateAnswers";
        readonly node: number;
        readonly extra: Micros;
        readonly mutedAfter: Micros;
        readonly lasts: Micros;
      }
  );

/** The faults that a seed draws. Deploys depend on the workload instead. */
export type IncidentKind = Exclude<Incident["kind"], "deploy">;

/** Node options that vary between runs. They are the same on each node, except for `patience`. */
export interface PlannedOptions {
  readonly heartbeatIntervalMs: number;
  readonly electionTimeoutMs: number;
  readonly segmentBytes: number;
  readonly snapshotLogEntries: number;
  readonly snapshotLogBytes: number;
  readonly trailingEntries: number;
  readonly maxPendingProposals: number;
  readonly maxPendingReads: number;
  readonly maxSessions: number;
  readonly maxSessionRequests: number;
  readonly maxSessionResultBytes: number;
  readonly maxApplyLag: number;
  readonly maxTrailingBytes: number;
  /** Absent in plans from earlier versions, which send a snapshot as a single chunk. */
  readonly snapshotChunkBytes?: number;
  readonly snapshotBytesPerSecond?: number;
  /** Absent in most plans, which end before a purge is due. */
  readonly purgePeriodMs?: number;
  /** Never drawn. Lower it to make a versioned machine log a small state in several parts. */
  readonly maxEntryBytes?: number;
  readonly leases: boolean;
  readonly clockDriftPerMille: number;
}

/** Clients that write in sessions (session-client.ts). */
export interface PlannedSessions {
  /** How many of the clients use sessions. */
  readonly clients: number;
  readonly expireAfterMs: number;
  readonly keepAlive: boolean;
  /** The most commands that a client proposes at once. */
  readonly burst: number;
  /** The time between two of these commands, so that one can be lost and the next arrive. Default: none. */
  readonly gapMicros?: Micros;
  /** The probability, per thousand, that a command is retried without waiting for its outcome. Default: 0. */
  readonly hastyPerMille?: number;
  /**
   * The probability, per thousand, that a client closes its session after a burst, or goes idle for up to twice the session
   * timeout.
   */
  readonly closePerMille: number;
  readonly awayPerMille: number;
}

/** The simulated clients of a plan. */
export interface PlannedClients {
  readonly count: number;
  /** The range of a client's pause between operations. */
  readonly pauseLow: Micros;
  readonly pauseHigh: Micros;
  /** The client's request timeout. */
  readonly timeoutMs: number;
  /** The probability, per thousand, that a client switches to another node. */
  readonly restlessPerMille: number;
  /** The probability, per thousand, that a client retries a request that was refused or has an unknown outcome. */
  readonly stubbornPerMille: number;
  /** Null if no client uses sessions. Absent in plans from earlier versions. */
  readonly sessions: PlannedSessions | null;
  /** The probability, per thousand, that a read may use the lease. */
  readonly leasePerMille: number;
}

/** Slow commands, which let crashes, elections and reads occur between two slices of a command. */
export interface PlannedLongCommands {
  /** One command in this many is long. */
  readonly oneIn: number;
  readonly mostSlices: number;
  /** How long a slice takes. */
  readonly sliceMicros: Micros;
}

/** Everything about a run that is generated in advance, as plain data. The same plan always produces the same run. */
export interface Plan {
  readonly seed: number;
  /** The workload with which the plan failed. Absent in a plan that has not failed, and in plans from earlier versions. */
  readonly workload?: { readonly name: string; readonly builtIn: boolean };
  /** The number of initial members. */
  readonly nodes: number;
  /** Nodes that run and wait to be added as members. */
  readonly standby: number;
  readonly options: PlannedOptions;
  readonly weather: NetworkWeather;
  /** How long a sync takes at most. */
  readonly syncMicros: Micros;
  /** For each node, by how many parts per million its clock is fast. */
  readonly drift: readonly number[];
  /** For each node, by how much the wall clock that versioned commands read is ahead. Default 0. */
  readonly skewMs?: readonly number[];
  /**
   * Each node's election timeout, as a percentage of the one in `options`. Defaults to 100 for all nodes, which leases require.
   */
  readonly patience?: readonly number[];
  /** Each node's priority as the target of a leadership transfer. */
  readonly priorities: readonly number[];
  readonly clients: PlannedClients;
  /** How long faults are injected, at most. */
  readonly stormMicros: Micros;
  /** Faults also end after this many events, so that all runs take about the same time. */
  readonly stormEvents: number;
  readonly incidents: readonly Incident[];
  /** State machines keep their state on disk. Default false. */
  readonly onDisk?: boolean;
  /** Some commands are applied in slices. Default: none. */
  readonly longCommands?: PlannedLongCommands;
  /** How often, per thousand readings, a node that restores a snapshot finds its heap full, and drops its state. Default 0. */
  readonly fullHeapPerMille?: number;
  /**
   * When the faults end, a bare majority plus this many nodes are healed first. `outsiders` sets the state of the other nodes
   * meanwhile.
   */
  readonly coreExtra: number;
  readonly outsiders: "down" | "cut" | "paused";
}

/** The election timeout of the node at this index in the list of all nodes. */
export function electionTimeoutMs({ options, patience }: Plan, node: number): number {
  return Math.floor((options.electionTimeoutMs * (patience?.[node] ?? 100)) / 100);
}
