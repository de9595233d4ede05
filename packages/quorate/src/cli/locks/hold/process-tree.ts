/** Signals, pauses and stops the descendants of a command, and reports when the last one has exited. */
import type { Descendants } from "./descendants.js";
import type { ProcessInfo } from "./process-table.js";

/** The time between two scans is a multiple of what a scan takes, so that scanning uses about 2% of a core. */
const SCAN_COST_FACTOR = 50;
const MIN_SCAN_INTERVAL_MS = 50;
const MAX_SCAN_INTERVAL_MS = 2000;

export interface TreeListener {
  /** Called after each scan, with the processes that are still running. */
  readonly scanned: (running: readonly ProcessInfo[]) => void;
  /** The command's process group until the command is reaped. Its ID cannot be reused, so it is signaled even if scans fail. */
  readonly commandGroup?: () => number | null;
  readonly warn: (text: string) => void;
}

export class ProcessTree {
  readonly #descendants: Descendants;
  readonly #listener: TreeListener;
  readonly #warned = new Set<string>();
  #state: "running" | "paused" | "terminating" | "killing" = "running";
  #scanTimer: NodeJS.Timeout | undefined;
  #killTimer: NodeJS.Timeout | undefined;

  constructor(descendants: Descendants, listener: TreeListener) {
    this.#descendants = descendants;
    this.#listener = listener;
  }

  /** Scans now, and periodically until no process is left. Returns the processes that are running. */
  scan(): readonly ProcessInfo[] {
    const began = performance.now();
    const running = this.#tryScan();
    const isStopping = this.#state === "terminating" || this.#state === "killing";
    const intervalMs =
      isStopping || running === null ? 0 : Math.min(MAX_SCAN_INTERVAL_MS, (performance.now() - began) * SCAN_COST_FACTOR);
    clearTimeout(this.#scanTimer);
    if (running?.length === 0) clearTimeout(this.#killTimer);
    else this.#scanTimer = setTimeout(() => this.scan(), Math.max(MIN_SCAN_INTERVAL_MS, intervalMs));
    // Repeated on every scan, because a process may have moved to a new group just before the previous signal.
    if (this.#state === "killing") this.#signalGroups(running ?? [], "SIGKILL");
    if (this.#state === "paused") this.#signalGroups(running ?? [], "SIGSTOP");
    if (running === null) return [];
    this.#listener.scanned(running);
    return running;
  }

  /** Signals the process groups of the descendants that `select` accepts. */
  signal(signal: NodeJS.Signals, select: (each: ProcessInfo) => boolean = () => true): void {
    this.#signalGroups(this.scan().filter(select), signal);
  }

  /** Sends SIGHUP to those of the selected descendants that have a handler for it. */
  reload(select: (each: ProcessInfo) => boolean): void {
    for (const each of this.scan()) if (each.handlesHangup && select(each)) this.#kill(each.pid, "SIGHUP");
  }

  pause(): void {
    if (this.#state !== "running") return;
    this.#state = "paused";
    this.scan();
  }

  resume(): void {
    if (this.#state !== "paused") return;
    this.#state = "running";
    this.signal("SIGCONT");
  }

  /**
   * Sends SIGTERM, and SIGKILL after `graceMs`. A paused tree is killed at once: the lock may have had another holder for a long
   * time, so these processes must not run again.
   */
  stop(graceMs: number): void {
    if (this.#state === "paused") this.#killAll();
    if (this.#state !== "running") return;
    this.#state = "terminating";
    this.#killTimer = setTimeout(() => this.#killAll(), graceMs);
    const running = this.scan();
    this.#signalGroups(running, "SIGTERM");
    // A process that somebody else has stopped handles SIGTERM only after it continues.
    this.#signalGroups(running, "SIGCONT");
  }

  #killAll(): void {
    this.#state = "killing";
    this.scan();
  }

  /** A failed scan proves nothing, so it must not count as "no process is left". */
  #tryScan(): readonly ProcessInfo[] | null {
    try {
      return this.#descendants.scan();
    } catch (error) {
      this.#warnOnce(`cannot list the command's processes, retrying: ${(error as Error).message}`);
      return null;
    }
  }

  /** Signalling a group also reaches children that were forked since the scan. A group never spans sessions. */
  #signalGroups(processes: readonly ProcessInfo[], signal: NodeJS.Signals): void {
    // To kill(2), -1 means every process and 0 means the caller's own group.
    const groups = new Set([...processes.map((each) => each.group), this.#listener.commandGroup?.() ?? 0]);
    for (const group of groups) if (group > 1) this.#kill(-group, signal);
  }

  #kill(target: number, signal: NodeJS.Signals): void {
    try {
      process.kill(target, signal);
    } catch (error) {
      if (signal === "SIGKILL" && (error as NodeJS.ErrnoException).code === "EPERM")
        this.#warnOnce(`no permission to kill process group ${-target}, which is running without the lock: stop it manually`);
    }
  }

  #warnOnce(text: string): void {
    if (!this.#warned.has(text)) this.#listener.warn(text);
    this.#warned.add(text);
  }
}
