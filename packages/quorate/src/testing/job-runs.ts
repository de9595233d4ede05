/**
 * The runs of an in-memory store's jobs, and the real work that each has pending. `advance` must wait for a run that reads a file,
 * but not for one that waits for the clock or for the test. An async hook tells them apart, so the speed of the machine does not.
 */
import { AsyncLocalStorage, AsyncResource, createHook } from "node:async_hooks";
import { waitInRealTime } from "@quorate/raft/internal";
import { HAS_HOOKS } from "../client/basics/pause-checks.js";

export const DEFAULT_RUN_WAIT_MS = 2000;
/** Waits are counted in slices, so that a stall of the machine does not use them up. */
const SLICE_MS = 10;
/** The wait for a job that has already reached the limit. Otherwise, each of its ticks would cost seconds. */
const REPEATED_WAIT_MS = 250;
/** A computation is over if the process has used less than `IDLE_CPU_US` in each of this many consecutive slices. */
const IDLE_SLICES = 25;
const IDLE_CPU_US = 2000;

/** Types of resources that end with their first callback. */
const REQUEST = /^FSREQ|REQ$|(REQ|CONNECT|QUERY|WRITE|SHUTDOWN|SEND)WRAP$/;
/** Types of node:crypto and node:zlib. Synchronous calls create them too, and those end only when they are garbage collected. */
const COMPUTATION = /REQUEST$|^ZLIB$/;
/** Resources that any run may be waiting for, such as a pooled connection, although another part of the process has created them. */
const SHARED = /^(TCPSocketWrap|FSReq)/;

interface Resource {
  readonly run: Run;
  readonly type: string;
  /** Set for timers, sockets and processes. Like Node.js itself, `advance` does not wait for one that is unreferenced. */
  readonly handle: { hasRef(): boolean } | null;
}

interface Run {
  readonly name: string;
  waitedMs: number;
}

export class JobRuns {
  readonly #limitMs: number;
  readonly #warn: (message: string) => void;
  readonly #runs = new Set<Run>();
  readonly #resources = new Map<number, Resource>();
  readonly #reportedJobs = new Set<string>();
  readonly #current = new AsyncLocalStorage<Run | null>();
  readonly #hook = createHook({
    init: (id, type, _trigger, resource) => this.#add(id, type, resource),
    after: (id) => {
      const resource = this.#resources.get(id);
      // A zlib stream calls back once per chunk.
      if (resource?.handle === null && resource.type !== "ZLIB") this.#resources.delete(id);
    },
    destroy: (id) => void this.#resources.delete(id),
  });
  #idleSlices = 0;
  #onEnd = (): void => undefined;

  constructor(limitMs: number, warn: (message: string) => void) {
    this.#limitMs = limitMs;
    this.#warn = warn;
  }

  track(name: string, work: () => unknown): Promise<unknown> {
    // These streams are created on first use and never closed, so a run that logs must not become their owner.
    this.untracked(() => [process.stdout, process.stderr]);
    const run = { name, waitedMs: 0 };
    this.#runs.add(run);
    if (HAS_HOOKS) this.#hook.enable();
    return this.#current.run(run, async () => await work()).finally(() => this.#forget(run));
  }

  /** Runs the store's own code, whose timers and random numbers a run may cause but does not wait for. */
  untracked<Result>(create: () => Result): Result {
    return this.#runs.size === 0 ? create() : this.#current.run(null, create);
  }

  get hasRealTimer(): boolean {
    return this.#resources.values().some(({ type, handle }) => type === "Timeout" && handle?.hasRef() === true);
  }

  /** Waits for one slice, or until a run ends. Resolves with false at once if no run has real work pending. */
  async waitIfBusy(isStoreBusy: boolean): Promise<boolean> {
    const busy = [...this.#runs].filter((run) => isStoreBusy || this.#isBusy(run));
    if (busy.length === 0) return false;
    const before = process.cpuUsage();
    const hasEnded = await new Promise<boolean>((resolve) => {
      this.#onEnd = () => resolve(true);
      void this.untracked(() => waitInRealTime(SLICE_MS)).then(() => resolve(false));
    });
    if (hasEnded) return true;
    const { user, system } = process.cpuUsage(before);
    this.#idleSlices = user + system < IDLE_CPU_US ? this.#idleSlices + 1 : 0;
    if (this.#idleSlices === IDLE_SLICES) this.#drop(({ type }) => COMPUTATION.test(type));
    for (const run of busy) this.#charge(run);
    return true;
  }

  stop(): void {
    for (const run of this.#runs) this.#forget(run);
  }

  #add(id: number, type: string, resource: object): void {
    if (type === "PROMISE" || resource instanceof AsyncResource) return;
    const run = this.#current.getStore();
    if (run === undefined || run === null || !this.#runs.has(run)) return;
    const handle = "hasRef" in resource ? (resource as Resource["handle"]) : null;
    if (handle === null && !REQUEST.test(type) && !COMPUTATION.test(type)) return;
    this.#resources.set(id, { run, type, handle });
    this.#idleSlices = 0;
  }

  #isBusy(run: Run): boolean {
    return (
      !HAS_HOOKS ||
      this.#resources.values().some((each) => each.run === run && (each.handle === null || each.handle.hasRef())) ||
      process.getActiveResourcesInfo().some((type) => SHARED.test(type))
    );
  }

  #charge(run: Run): void {
    const isReported = this.#reportedJobs.has(run.name);
    run.waitedMs += SLICE_MS;
    if (run.waitedMs < Math.min(this.#limitMs, isReported ? REPEATED_WAIT_MS : this.#limitMs)) return;
    this.#forget(run);
    if (isReported) return;
    this.#reportedJobs.add(run.name);
    this.#warn(
      `advance() stopped waiting for job "${run.name}" after ${this.#limitMs} ms of real time, and moves the clock while it is ` +
        "still running. If the job needs longer, raise the option runWaitMs of openMemoryStore. If it is meant to hang, " +
        "let it wait for its signal or a fake timer, and close the test's open connections",
    );
  }

  #drop(matches: (resource: Resource) => boolean): void {
    for (const [id, resource] of this.#resources) if (matches(resource)) this.#resources.delete(id);
  }

  #forget(run: Run): void {
    if (!this.#runs.delete(run)) return;
    this.#drop((resource) => resource.run === run);
    this.#onEnd();
    if (this.#runs.size > 0) return;
    // Both slow down every promise of the process.
    this.#hook.disable();
    this.#current.disable();
  }
}
