/**
 * Runs the child processes of `quorate dev`, one per node. A child that dies is not restarted until the user asks, because an
 * automatic restart would hide how the cluster handles the failure. Signals go only to these children, through their own handles.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { type EventReport, parseReport, type StatusReport } from "../serve/report.js";
import { withoutOptions } from "../sources/environment.js";
import { type ProcessList, type ProcessRequest, parseProcessRequest, STOP_REQUEST } from "./link.js";
import type { NodeView, ProcessState } from "./view.js";

export interface ChildPlan {
  readonly name: string;
  readonly clientAddress: string;
  /** The script and its arguments, run by the same Node.js. */
  readonly arguments: readonly string[];
}

export interface SupervisorEvents {
  /** Called when the view may have changed. */
  readonly changed: () => void;
  /** Called for each line that a node reports. */
  readonly onEvent: (name: string, event: EventReport) => void;
  /** Called when the console of a node asks for an action. */
  readonly asked?: (request: ProcessRequest) => void;
}

/** A child that was asked to stop is killed after this long. */
const STOP_GRACE_MS = 5000;
const GOOD_ORDER = "exit 0";
const MAX_LAST_WORDS = 4096;

/** Windows has no SIGSTOP or SIGCONT, and its SIGTERM kills a process at once. */
export function hasPosixSignals(): boolean {
  return process.platform !== "win32";
}

export class Supervisor {
  readonly #children: ReadonlyMap<string, SupervisedChild>;

  constructor(plans: readonly ChildPlan[], events: SupervisorEvents, graceMs = STOP_GRACE_MS) {
    this.#children = new Map(plans.map((plan) => [plan.name, new SupervisedChild(plan, events, graceMs)]));
  }

  startAll(): void {
    for (const child of this.#children.values()) child.start();
  }

  child(name: string): SupervisedChild {
    const child = this.#children.get(name);
    if (child === undefined) throw new RangeError(`no node ${name}`);
    return child;
  }

  views(): NodeView[] {
    return Array.from(this.#children.values(), (child) => child.view());
  }

  /** True if no child runs and none ever reported, so there is nothing to wait for. */
  get allFailedToStart(): boolean {
    return this.#children.values().every((child) => !child.alive && !child.everReported);
  }

  /** Asks all children to stop, kills those that take too long, and starts none again. */
  async stopAll(): Promise<void> {
    await Promise.all(Array.from(this.#children.values(), (child) => child.retire()));
  }
}

class SupervisedChild {
  readonly #plan: ChildPlan;
  readonly #events: SupervisorEvents;
  readonly #graceMs: number;
  #process: ChildProcess | null = null;
  #ended: Promise<void> = Promise.resolve();
  #processState: ProcessState = { phase: "dead", how: "not started", reason: null };
  #report: StatusReport | null = null;
  #reportedAt = 0;
  #lastWords = "";
  #restarting: Promise<void> | null = null;
  /** Keeps a pending restart from starting a new process after shutdown has begun. */
  #retired = false;
  everReported = false;

  constructor(plan: ChildPlan, events: SupervisorEvents, graceMs: number) {
    this.#plan = plan;
    this.#events = events;
    this.#graceMs = graceMs;
  }

  get alive(): boolean {
    return this.#process !== null;
  }

  view(): NodeView {
    return {
      name: this.#plan.name,
      clientAddress: this.#plan.clientAddress,
      pid: this.#process?.pid ?? null,
      processState: this.#processState,
      report: this.#report,
      silentMs: this.#report === null ? 0 : performance.now() - this.#reportedAt,
    };
  }

  start(): void {
    if (this.#process !== null || this.#retired) return;
    // Each child gets its own process group, so that Ctrl-C reaches only this process, which then stops the children gracefully.
    // If this process dies, the IPC channel closes and the node stops.
    const child = spawn(process.execPath, this.#plan.arguments, {
      detached: true,
      env: withoutOptions(process.env),
      stdio: ["ignore", "ignore", "pipe", "ipc"],
      serialization: "json",
    });
    this.#process = child;
    this.#processState = { phase: "running" };
    this.#report = null;
    this.#lastWords = "";
    child.stderr?.setEncoding("utf8").on("data", (text: string) => {
      this.#lastWords = (this.#lastWords + text).slice(-MAX_LAST_WORDS);
    });
    child.on("message", (message) => this.#receive(message));
    this.#ended = new Promise((resolve) => {
      const over = (how: string): void => {
        // A failed start may be reported twice, and a new process may be running by the second report.
        if (this.#process === child) this.#die(how);
        resolve();
      };
      child.on("error", (error) => {
        // "error" is also emitted if a signal or message could not be sent. The start failed only if there is no pid.
        if (child.pid === undefined) over(error.message);
      });
      // Unlike "exit", "close" is emitted only after all output has arrived.
      child.on("close", (code, signal) => over(signal ?? `exit ${code}`));
    });
    this.#events.changed();
  }

  /** Does nothing if the process is not running. */
  send(message: ProcessList | typeof STOP_REQUEST): void {
    if (this.#process?.connected === true) this.#process.send(message, () => {});
  }

  /** Sends SIGKILL, to simulate a crash. Returns false if the process is not running. */
  kill(): boolean {
    return this.#process?.kill("SIGKILL") ?? false;
  }

  /** Sends SIGSTOP. Returns false if the process is not running. */
  pause(): boolean {
    if (this.#processState.phase !== "running" || this.#process?.kill("SIGSTOP") !== true) return false;
    this.#setLife({ phase: "paused" });
    return true;
  }

  /** Sends SIGCONT. Returns false if the process is not paused. */
  resume(): boolean {
    if (this.#processState.phase !== "paused" || this.#process?.kill("SIGCONT") !== true) return false;
    this.#reportedAt = performance.now();
    this.#setLife({ phase: "running" });
    return true;
  }

  /** Stops the process gracefully if it is running, and starts it again. Concurrent calls cause a single restart. */
  restart(): Promise<void> {
    this.#restarting ??= this.end().then(() => {
      this.#restarting = null;
      this.start();
    });
    return this.#restarting;
  }

  /** Stops the process permanently. */
  retire(): Promise<void> {
    this.#retired = true;
    return this.end();
  }

  /** Asks the process to stop, and kills it after the grace period. Resolves when the process is gone. */
  async end(): Promise<void> {
    const child = this.#process;
    if (child === null) return;
    this.#setLife({ phase: "stopping" });
    if (hasPosixSignals()) {
      child.kill("SIGTERM");
      // A paused process receives SIGTERM only when it continues.
      child.kill("SIGCONT");
    } else this.send(STOP_REQUEST);
    const timer = setTimeout(() => child.kill("SIGKILL"), this.#graceMs);
    await this.#ended;
    clearTimeout(timer);
  }

  #receive(message: unknown): void {
    const report = parseReport(message);
    if (report?.type === "status") {
      this.#report = report;
      this.#reportedAt = performance.now();
      this.everReported = true;
      this.#events.changed();
    } else if (report !== null) {
      this.#events.onEvent(this.#plan.name, report);
    } else {
      const request = parseProcessRequest(message);
      if (request !== null) this.#events.asked?.(request);
    }
  }

  #die(how: string): void {
    const asAsked = this.#processState.phase === "stopping" && how === GOOD_ORDER;
    this.#process = null;
    this.#setLife(asAsked ? { phase: "stopped" } : { phase: "dead", how, reason: lastSentence(this.#lastWords) });
  }

  #setLife(processState: ProcessState): void {
    this.#processState = processState;
    this.#events.changed();
  }
}

/** The last line with content, without the program's name. */
export function lastSentence(text: string): string | null {
  const line = text.trimEnd().split("\n").at(-1)?.trim() ?? "";
  return line === "" ? null : line.replace(/^quorate: /, "");
}
