/**
 * Runs a command under a guard process (guard.ts). Each of the two processes stops the command's descendants if the other dies.
 */

import { type ChildProcess, fork } from "node:child_process";
import { randomBytes } from "node:crypto";
import { constants } from "node:os";
import { builtFile } from "../../../api/package-files.js";
import { type Leadership, msUntilFirstDeadline } from "../../../client/index.js";
import { withoutPassword } from "../../auth/login-options.js";
import { CommandFailure } from "../../failure.js";
import { Descendants } from "./descendants.js";
import { type FromGuard, type Job, systemTimeMs, TERMINATING, type ToGuard } from "./guard-messages.js";
import { groupTable, type ProcessInfo, systemTable } from "./process-table.js";
import { ProcessTree } from "./process-tree.js";
import type { HoldSettings } from "./settings.js";

/** The exit code for a failure of `quorate` rather than of the command, as in timeout(1). */
export const LOST = 125;
/** The same as in shells. */
const NOT_EXECUTABLE = 126;
const NOT_FOUND = 127;
export const SIGNAL_BASE = 128;

/** The lock counts as lost when this fraction of its TTL is left (client/data/lease.ts). Until then nobody else can acquire it. */
const GRACE_FRACTION = 0.1;
const HEARTBEAT_FRACTION = 0.1;
/** A lease is renewed after a third of its TTL, so it normally outlasts a silence of this fraction. */
const SILENCE_FRACTION = 0.5;

const GUARD = builtFile("cli/locks/hold/guard.js");

export type Held = Pick<Leadership, "signal" | "token" | "check">;

export class GuardedCommand {
  /** Resolves with the command's exit code once its descendants have exited too. Rejects if the command cannot be started. */
  readonly ended: Promise<number>;
  readonly #job: Job;
  readonly #silenceMs: number;
  readonly #held: Held;
  readonly #warn: (text: string) => void;
  readonly #guard: ChildProcess;
  #hasStarted = false;
  /** The exit code to report if the command was cancelled before the guard was ready. */
  #cancelledWith: number | null = null;
  #running: readonly ProcessInfo[] = [];

  constructor({ command, ttlMs, waitsForChildren }: HoldSettings, held: Held, warn: (text: string) => void) {
    // The name is unique, so that the markers of nested locks do not overwrite each other.
    const marker = `QUORATE_JOB_${randomBytes(12).toString("hex").toUpperCase()}`;
    const environment = withoutPassword(process.env);
    this.#job = {
      command,
      environment: { ...environment, QUORATE_TOKEN: String(held.token), [marker]: "1" },
      marker,
      graceMs: ttlMs * GRACE_FRACTION,
      waitsForChildren,
    };
    this.#silenceMs = ttlMs * SILENCE_FRACTION;
    this.#held = held;
    this.#warn = warn;
    this.#guard = fork(GUARD, {
      detached: true,
      stdio: ["ignore", "ignore", "ignore", "ipc", 0, 1, 2],
      execArgv: [],
      env: { ...environment, NODE_OPTIONS: "" },
    });
    const heartbeats = setInterval(() => this.resume(), ttlMs * HEARTBEAT_FRACTION);
    this.ended = this.#follow().finally(() => clearInterval(heartbeats));
  }

  signal(signal: NodeJS.Signals): void {
    if (TERMINATING.has(signal)) this.#cancelledWith = SIGNAL_BASE + constants.signals[signal];
    this.#send({ type: "signal", signal });
  }

  /** Sends SIGHUP only to processes that have a handler for it. */
  reload(): void {
    this.#send({ type: "reload" });
  }

  pause(): void {
    this.#send({ type: "pause" });
  }

  /** Lets the command run, provided that the lock is still held. */
  resume(): void {
    if (this.#isHeld()) this.#send({ type: "heartbeat", pauseAt: this.#pauseAt() });
  }

  /** Sends SIGTERM to all descendants, and SIGKILL to those that are left after the grace period. */
  stop(): void {
    this.#send({ type: "stop" });
  }

  /** If this process freezes, the command must not outlast the lease, which is the only one in this process. */
  #pauseAt(): number {
    return systemTimeMs() + Math.min(this.#silenceMs, msUntilFirstDeadline() + this.#job.graceMs);
  }

  #isHeld(): boolean {
    try {
      this.#held.check();
      return true;
    } catch {
      return false;
    }
  }

  /** Errors are ignored: they mean that the guard is gone, which its "close" event reports. */
  #send(message: ToGuard): void {
    if (this.#hasStarted) this.#guard.send(message, () => {});
  }

  async #follow(): Promise<number> {
    let outcome: number | CommandFailure | null = null;
    this.#guard.on("message", (message: FromGuard) => {
      if (message.type === "ready") outcome = this.#start();
      else if (message.type === "running") this.#running = message.processes;
      else if (message.type === "warning") this.#warn(message.text);
      else if (message.type === "failed") outcome = failureToStart(this.#job.command[0], message);
      else outcome = message.exitCode;
      // The guard exits by itself after a job. Without one, it waits for the channel to close.
      if (!this.#hasStarted) this.#guard.kill("SIGKILL");
    });
    const cause = await new Promise<string>((resolve) => {
      this.#guard.on("error", ({ message }) => resolve(message));
      this.#guard.once("close", (code, signal) => resolve(signal ?? `exit code ${code}`));
    });
    const result = outcome ?? (await this.#takeOver(cause));
    if (result instanceof CommandFailure) throw result;
    return result;
  }

  /** Returns an exit code if the command must not start any more. */
  #start(): number | null {
    if (this.#cancelledWith !== null) return this.#cancelledWith;
    if (!this.#isHeld()) return LOST;
    this.#hasStarted = true;
    this.#send({ type: "start", job: this.#job, pauseAt: this.#pauseAt() });
    return null;
  }

  /** The guard has died. The command's exit code is lost with it, and the lock must outlive the descendants. */
  async #takeOver(cause: string): Promise<CommandFailure> {
    const { command, marker, graceMs } = this.#job;
    if (!this.#hasStarted) return new CommandFailure(`${command[0]} was not started: its guard process failed (${cause})`, LOST);
    const group = this.#running[0]?.group;
    const table = systemTable() ?? (group === undefined ? null : groupTable(group));
    if (table !== null) {
      await new Promise<void>((resolve) => {
        const scanned = (running: readonly ProcessInfo[]): void => (running.length === 0 ? resolve() : undefined);
        new ProcessTree(new Descendants(table, this.#running, marker), { scanned, warn: this.#warn }).stop(graceMs);
      });
    }
    return new CommandFailure(`${command[0]} was stopped because its guard process died (${cause})`, LOST);
  }
}

function failureToStart(program: string, { code, message }: Extract<FromGuard, { type: "failed" }>): CommandFailure {
  if (code === "ENOENT") return new CommandFailure(`${program}: command not found; check its spelling and PATH`, NOT_FOUND);
  if (code === "EACCES")
    return new CommandFailure(`${program} is not executable: chmod +x it, or run it with its interpreter`, NOT_EXECUTABLE);
  return new CommandFailure(`${program} could not be started: ${message}`, NOT_EXECUTABLE);
}
