/** One process of an application, with the real `Store`. */
import type { Socket } from "node:net";
import { createLog, createLogger, Endpoint, RemoteChannel, Store, SYSTEM_CLOCK, text } from "../../../src/client/index.js";
import type { Cluster, Member } from "./cluster.js";
import { type Link, VirtualConnection } from "./connection.js";
import type { History } from "./history.js";
import type { Host, SimulatedProcess, World } from "./world.js";

export interface AppHost extends Host {
  readonly links: ReadonlyMap<Member, Link>;
  /** From this time on, the host's processes have recovered from all faults of its network and its clock so far. */
  healthyFromMs: number;
  clockSetAtMs: number;
}

/** What the generated functions of one run have in common. */
export interface Habits {
  /** False if processes are only ever shut down gracefully. */
  readonly hasFaults: boolean;
  blocksPerMille: number;
  readonly nestsPerMille: number;
  /** Faults that wait for a function's next step. Faults at random times would seldom hit the rarer steps. */
  readonly ambushes: ((app: App) => void)[];
}

/** How long the program waits for the tasks in `beforeClose`. */
const BEFORE_CLOSE_MS = 8000;
/** Timers fire in order, so a much shorter delay would do in a healthy process. */
export const TIMER_SLACK_MS = 10;

export class App {
  readonly world: World;
  readonly cluster: Cluster;
  readonly history: History;
  readonly host: AppHost;
  readonly process: SimulatedProcess;
  readonly habits: Habits;
  readonly drainTimeoutMs: number;
  readonly warnings: string[] = [];
  /** The calls that have not settled. */
  readonly pending = new Set<{ readonly name: string }>();
  /** The process was asked to shut down. If it is paused, it calls `close` only later. */
  isTerminated = false;
  isClosing = false;
  isDrainOver = false;
  /** The `once` functions that are running, for which `close` holds back all other work. */
  runningOnces = 0;
  /** When the program began its shutdown, and when it called `close`. */
  shutdownAtMs = Number.POSITIVE_INFINITY;
  closedAtMs = Number.POSITIVE_INFINITY;
  /** The first step of the program's shutdown. */
  readonly beforeClose: (() => Promise<unknown>)[] = [];
  /** Resolves when `close` stops waiting for work that is still running. */
  readonly drainOver: Promise<void>;
  #resolveDrainOver = (): void => undefined;
  readonly #startedAtMs: number;
  #store: Store | null = null;

  constructor(cluster: Cluster, host: AppHost, habits: Habits) {
    this.habits = habits;
    this.world = cluster.world;
    this.cluster = cluster;
    this.history = cluster.history;
    this.host = host;
    this.process = this.world.spawn(host);
    this.process.isClient = true;
    this.drainTimeoutMs = this.world.pick([1500, 6000]);
    this.#startedAtMs = this.world.nowMs;
    this.drainOver = new Promise((resolve) => {
      this.#resolveDrainOver = resolve;
    });
  }

  /** Created on first use, which is inside the process. */
  get store(): Store {
    this.#store ??= this.#connect();
    return this.#store;
  }

  /** Whether no fault has affected this process for so long. Only then does it owe progress. */
  hasBeenHealthyFor(ms: number): boolean {
    const healthyFromMs = Math.max(this.cluster.healthyFromMs, this.host.healthyFromMs, this.process.awakeFromMs);
    return this.process.isAlive && healthyFromMs <= this.world.nowMs - ms;
  }

  /** Unlike `hasBeenHealthyFor`, this does not count the start of the process. */
  wasDisturbedSince(sinceMs: number): boolean {
    const { awakeFromMs } = this.process;
    const pausedUntilMs = awakeFromMs > this.#startedAtMs ? awakeFromMs : Number.NEGATIVE_INFINITY;
    return this.habits.hasFaults && Math.max(this.cluster.healthyFromMs, this.host.healthyFromMs, pausedUntilMs) >= sinceMs;
  }

  sleep(minMs: number, maxMs: number): Promise<void> {
    return new Promise((resolve) => setTimeout(resolve, this.world.random.between(minMs, maxMs)));
  }

  /** Counts a `once` function while it runs. */
  counted<Held, Result>(work: (held: Held) => Promise<Result>): (held: Held) => Promise<Result> {
    return async (held) => {
      this.runningOnces += 1;
      try {
        return await work(held);
      } finally {
        this.runningOnces -= 1;
      }
    };
  }

  /** A signal that is aborted after a random time. */
  abortAfter(minMs: number, maxMs: number): AbortSignal {
    const controller = new AbortController();
    void this.sleep(minMs, maxMs).then(() => controller.abort());
    return controller.signal;
  }

  /** Runs a task in this process. It must end once the store is closed. */
  run(name: string, task: () => Promise<unknown>): void {
    const entry = { name };
    this.process.setImmediate(() => {
      this.pending.add(entry);
      void task().then(
        () => this.pending.delete(entry),
        (error: unknown) => this.world.require(false, `${name} threw ${(error as Error).stack}`),
      );
    });
  }

  /** Repeats a task, with pauses of up to `maxPauseMs`, until the store closes. */
  repeat(name: string, maxPauseMs: number, task: () => Promise<unknown>): void {
    this.run(name, async () => {
      for (await this.sleep(1, maxPauseMs); !this.isClosing; await this.sleep(1, maxPauseMs)) await task();
    });
  }

  /** Closes the store as a handler of SIGTERM would. */
  close(done: () => void): void {
    if (this.isTerminated) return;
    this.isTerminated = true;
    this.run("close", async () => {
      this.shutdownAtMs = this.world.nowMs;
      if (this.beforeClose.length > 0) {
        this.world.reach("stopped before close()");
        await Promise.race([Promise.all(this.beforeClose.map((stop) => stop())), this.sleep(BEFORE_CLOSE_MS, BEFORE_CLOSE_MS)]);
      }
      this.world.note("close()");
      this.isClosing = true;
      this.closedAtMs = this.world.nowMs;
      await this.store.close();
      this.world.note("the store is closed");
      done();
    });
  }

  /** The drain lasts longer by the time for which `once` functions have held the shutdown back, which is at most as long again. */
  #endDrain(): void {
    const ms = this.world.nowMs - this.closedAtMs;
    const isLate = ms > 2 * this.drainTimeoutMs + TIMER_SLACK_MS && this.hasBeenHealthyFor(ms);
    this.world.require(ms > this.drainTimeoutMs - TIMER_SLACK_MS && !isLate, `close() stopped waiting after ${ms} ms`);
    this.isDrainOver = true;
    this.#resolveDrainOver();
  }

  #connect(): Store {
    const { world, process } = this;
    const log = createLog(
      createLogger((level, _fields, message) => {
        world.note(`logs ${level}: ${message}`);
        if (level === "warn") this.warnings.push(message);
        if (message.startsWith("close() stopped waiting")) this.#endDrain();
      }),
    );
    const endpoints = Array.from(this.host.links, ([member, link]) => {
      const openSocket = async (): Promise<Socket> =>
        new VirtualConnection(world, process, member.server, link) as unknown as Socket;
      return new Endpoint(`${member.name}:2379`, { openSocket, log });
    });
    // Stores on SYSTEM_CLOCK itself share their deadlines, which separate processes must not.
    const channel = Object.assign(new RemoteChannel(endpoints, log), { clock: { ...SYSTEM_CLOCK } });
    return Store.over(channel, text, { log, drainTimeoutMs: this.drainTimeoutMs });
  }
}

export type Settled<Result> = { readonly result: Result } | { readonly error: unknown };

export function settle<Result>(call: Promise<Result>): Promise<Settled<Result>> {
  return call.then(
    (result) => ({ result }),
    (error: unknown) => ({ error }),
  );
}

export function codeOf(error: unknown): string | undefined {
  return (error as { readonly code?: string } | undefined)?.code;
}

/** A short form for traces and comparisons, such as "resolves true" or "rejects lost executed". */
export function describe(settled: Settled<unknown>): string {
  if ("result" in settled) return `resolves ${String(settled.result)}`;
  const { code, outcome, message } = settled.error as { code?: string; outcome?: string; message?: string };
  return `rejects ${outcome === undefined ? message : `${code} ${outcome}`}`;
}
