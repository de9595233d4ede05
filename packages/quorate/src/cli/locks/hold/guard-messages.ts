/** The messages between `quorate lock` (guarded-command.ts) and its guard process (guard.ts). */
import type { ProcessInfo } from "./process-table.js";

/** The guard's descriptors for the command's standard input, output and error. Descriptor 3 is the IPC channel. */
export const COMMAND_STDIO = [4, 5, 6] as const;

/** The signals that ask a program to exit. */
export const TERMINATING: ReadonlySet<NodeJS.Signals> = new Set(["SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT"]);

/** A monotonic clock that both processes share, so that a delayed message cannot extend a deadline. */
export function systemTimeMs(): number {
  return Number(process.hrtime.bigint() / 1_000_000n);
}

export interface Job {
  readonly command: readonly [string, ...string[]];
  readonly environment: NodeJS.ProcessEnv;
  /** The name of the variable in `environment` that identifies descendants. */
  readonly marker: string;
  /** The time from SIGTERM to SIGKILL. */
  readonly graceMs: number;
  /** False: the job is done when the command itself exits, unless it is being stopped. */
  readonly waitsForChildren: boolean;
}

export type ToGuard =
  | { readonly type: "start"; readonly job: Job; readonly pauseAt: number }
  | { readonly type: "signal"; readonly signal: NodeJS.Signals }
  /** Confirms that the lock is still held, and lets the command run until `pauseAt`, a time of `systemTimeMs`. */
  | { readonly type: "heartbeat"; readonly pauseAt: number }
  | { readonly type: "reload" | "pause" | "stop" };

export type FromGuard =
  | { readonly type: "ready" }
  | { readonly type: "running"; readonly processes: readonly ProcessInfo[] }
  | { readonly type: "warning"; readonly text: string }
  | { readonly type: "failed"; readonly code: string | undefined; readonly message: string }
  | { readonly type: "done"; readonly exitCode: number };
