/**
 * How a host serves the routed calls of a `defineMachine` machine. A function cannot travel, so a caller sends the name and the
 * arguments of a query as one message, in the format of a command.
 */
import { RaftError } from "./errors.js";
import type { ReadOptions } from "./node.js";
import type { Stopwatch } from "./time-limit.js";
import type { Command, PeerVersions } from "./typed-call.js";

/** A symbol, because a byte-level state machine may have a property of any name. */
export const NAMED_CALLS: unique symbol = Symbol.for("quorate.namedCalls");

/** The limit on a query's message, and on its result. */
export const MAX_QUERY_BYTES = 16 * 1024 * 1024;

/** All instances of a definition share one. machine/api/query-table.ts implements it. */
export interface NamedCalls {
  /** Describes the command or query that a message names, if the definition lacks it. Otherwise null. */
  missing(kind: "command" | "query", message: Command): string | null;
  timeLimitOf(message: Uint8Array): NonNullable<ReadOptions["timeLimit"]>;
  /** A command to commit before a query: if the machine still has its own initial state, or the object has yet to be migrated. */
  barrierOf(machine: object, message: Uint8Array): Uint8Array | null;
  /** Tells the object of a query from its predecessors and successors. */
  idOf(machine: object, message: Uint8Array): number;
  /** Never throws: an error of the query is encoded in the result. `peers` is present if the result may be sent to one. */
  query(machine: object, message: Uint8Array, stopwatch?: Stopwatch, peers?: PeerVersions): Uint8Array;
  digestOf(result: Uint8Array): string;
  /** `object` selects one of a shard. Returns null if that is missing. */
  inspect(machine: object, object: string | undefined): MachineInspection | null;
}

/** Values are JSON in the format of the default codec, and times are in ISO 8601. */
export interface MachineInspection {
  readonly version: number;
  readonly stateVersion: number;
  readonly state: unknown;
  readonly timerCount: number;
  readonly timers: readonly { readonly id: number; readonly dueAt: string; readonly command: string; readonly args: unknown }[];
  readonly eventCount: number;
  readonly events: readonly {
    readonly id: number;
    readonly emittedAt: string;
    readonly name: string;
    readonly payload: unknown;
  }[];
  /** Whether any value was abbreviated, or any timer or event left out. */
  readonly truncated: boolean;
}

/** What a watch has seen: a result, and the ID of the object that gave it. */
export function watchDigestOf(calls: NamedCalls, result: Uint8Array, id: number): string {
  return `${calls.digestOf(result)}${id === 0 ? "" : id.toString(36)}`;
}

/** Returns undefined for a byte-level state machine. */
export function namedCallsOf(machine: object): NamedCalls | undefined {
  return (machine as { readonly [NAMED_CALLS]?: NamedCalls })[NAMED_CALLS];
}

/** The error for a command or query that a member's code lacks, or null. A byte-level state machine accepts any command. */
export function missingCode(calls: NamedCalls | undefined, kind: "command" | "query", message: Command): RaftError | null {
  const missing = calls === undefined ? (kind === "query" ? "named queries" : null) : calls.missing(kind, message);
  if (missing === null) return null;
  const text = `this member's state machine has no ${missing}: deploy code that defines it`;
  return new RaftError("outdated", text, { outcome: "not-executed", retry: "elsewhere" });
}
