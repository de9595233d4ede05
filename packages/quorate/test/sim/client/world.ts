/** Virtual time and simulated processes, for code that uses promises and the global timers. */
import { Scheduler, SeededRandom, VirtualClock } from "@quorate/raft/sim";

const START_OF_TIME = Date.parse("2030-01-01T00:00:00Z");
/** An ordinary run stays far below these limits, so only a busy loop reaches them. */
const MAX_STEPS = 300_000;
const MAX_CALLS_IN_STEP = 20_000;
const realSetImmediate = setImmediate;

/** A computer. Its wall clock outlives its processes. */
export interface Host {
  readonly name: string;
  wallOffsetMs: number;
}

export class World {
  readonly scheduler = new Scheduler();
  readonly random: SeededRandom;
  readonly trace: string[] = [];
  /** The situations that this run has reached. */
  readonly reached = new Set<string>();
  /** The first violation, which ends the run. */
  complaint: string | null = null;
  /** The process whose code is running. */
  current: SimulatedProcess | null = null;
  #lastPid = 100;
  #callsInStep = 0;

  constructor(seed: number) {
    this.random = new SeededRandom(seed);
  }

  get nowMs(): number {
    return this.scheduler.now() / 1000;
  }

  after(ms: number, action: () => void): void {
    this.scheduler.schedule(Math.round(ms * 1000), action);
  }

  pick<T>(choices: readonly T[]): T {
    return this.random.pick(choices) as T;
  }

  spawn(host: Host): SimulatedProcess {
    this.#lastPid += 1;
    return new SimulatedProcess(this, host, this.#lastPid);
  }

  note(text: string): void {
    if (this.complaint === null) this.trace.push(`${this.nowMs.toFixed(3).padStart(10)} ${this.current?.name ?? "-"}: ${text}`);
  }

  /** Records a situation whose coverage the test asserts. */
  reach(situation: string, detail = ""): void {
    this.reached.add(situation);
    this.note(`${situation} ${detail}`);
  }

  require(holds: boolean, complaint: string): void {
    if (holds) return;
    this.note(`VIOLATION: ${complaint}`);
    this.complaint ??= complaint;
  }

  /** Throws if a step keeps calling the runtime. Virtual time cannot pass in a loop of promise callbacks, so it would never end. */
  noteActivity(): void {
    this.#callsInStep += 1;
    if (this.#callsInStep < MAX_CALLS_IN_STEP) return;
    const error = new Error("a process does not yield to its event loop");
    this.require(false, error.stack ?? error.message);
    throw error;
  }

  /** Runs steps until `isDone` or a violation. A step includes all the promise callbacks that it causes. */
  async runUntil(isDone: () => boolean): Promise<void> {
    while (this.complaint === null && !isDone() && this.#step()) {
      const { current } = this;
      if (current === null) continue;
      await new Promise((resolve) => process.nextTick(resolve));
      this.current = null;
      // Node.js reports unhandled rejections only between turns of its event loop.
      if (current.isClient) await new Promise((resolve) => realSetImmediate(resolve));
    }
  }

  runFor(ms: number): Promise<void> {
    let isOver = false;
    this.after(ms, () => {
      isOver = true;
    });
    return this.runUntil(() => isOver);
  }

  #step(): boolean {
    this.#callsInStep = 0;
    this.require(this.scheduler.steps < MAX_STEPS, "a process is in a busy loop");
    try {
      return this.scheduler.step();
    } catch (error) {
      this.require(false, `uncaught exception: ${(error as Error).stack}`);
      return true;
    }
  }
}

/** It is also the clock of a member's Raft node. */
export class SimulatedProcess extends VirtualClock {
  readonly host: Host;
  readonly pid: number;
  readonly name: string;
  isClient = false;
  /** When the latest pause ends. */
  awakeFromMs: number;
  readonly #world: World;
  #suspendedMicros = 0;
  /** The callbacks that are due during a pause. */
  #waiting: (() => void)[] | null = null;
  #pauses = 0;

  constructor(world: World, host: Host, pid: number) {
    super(world.scheduler);
    this.#world = world;
    this.host = host;
    this.pid = pid;
    this.name = `${host.name} ${pid}`;
    this.awakeFromMs = world.nowMs;
  }

  get wallMs(): number {
    return START_OF_TIME + Math.floor(this.#world.nowMs) + this.host.wallOffsetMs;
  }

  /** The monotonic clock. */
  override now(): number {
    return super.now() - this.#suspendedMicros;
  }

  override asNode(callback: () => void): void {
    if (!this.isAlive) return;
    if (this.#waiting !== null) return void this.#waiting.push(callback);
    this.#world.current = this;
    callback();
  }

  /** As by SIGSTOP: both clocks keep running. */
  pauseFor(ms: number): void {
    this.#waiting ??= [];
    this.#pauses += 1;
    this.awakeFromMs = Math.max(this.awakeFromMs, this.#world.nowMs + ms);
    this.#world.after(ms, () => {
      this.#pauses -= 1;
      if (this.#pauses > 0) return;
      for (const callback of this.#waiting ?? []) this.setImmediate(callback);
      this.#waiting = null;
    });
  }

  /** As when a laptop sleeps: the monotonic clock stops, and with it the timers. */
  suspendFor(ms: number): void {
    if (this.#waiting !== null) return;
    this.#world.after(ms, () => {
      this.#suspendedMicros += ms * 1000;
    });
    this.pauseFor(ms);
  }

  /** Stands for synchronous work: the caller continues before any callback that has become due meanwhile. */
  blockFor(ms: number): Promise<void> {
    this.pauseFor(ms);
    return new Promise((resolve) => this.#waiting?.unshift(resolve));
  }
}
