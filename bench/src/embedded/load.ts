/**
 * The load: so many loops, each with one proposal under way, each starting its next one when the last is committed and
 * applied. It runs in the leader's process, as the program that embeds a node would, and makes its commands as such programs do: with
 * `Buffer.from`.
 */
import { cpuSecondsOf } from "../process-cpu.js";
import { Histogram, type Percentiles } from "../statistics.js";
import type { FillOrder, LoadOrder, LoadResult } from "./messages.js";
import type { TallyNode } from "./tally-node.js";

/** With many outstanding, one command in so many is timed: to look at the clock twice for each would cost as much as to sync it. */
const TIMED = 8;
const MANY_OUTSTANDING = 64;

export async function runLoad({ node, propose, read }: TallyNode, order: LoadOrder): Promise<LoadResult> {
  const load = new Load(
    order.reads === true ? read : propose,
    order.payloadBytes,
    order.outstanding < MANY_OUTSTANDING ? 1 : TIMED,
  );
  load.start(order.outstanding);
  await pause(order.warmUpMs);
  const cpuBefore = order.pids.map(cpuSecondsOf);
  const syncsBefore = node.status().log.syncs;
  load.measure(true);
  const begin = performance.now();
  await pause(order.measureMs);
  const seconds = (performance.now() - begin) / 1000;
  load.measure(false);
  const syncs = node.status().log.syncs - syncsBefore;
  const cpu = order.pids.map((pid, index) => cpuSecondsOf(pid) - (cpuBefore[index] ?? 0));
  await load.stop();
  const { latencies, commits } = load;
  return {
    outstanding: order.outstanding,
    seconds,
    commits,
    commitsPerSecond: commits / seconds,
    p50Micros: latencies.quantile(0.5),
    p99Micros: latencies.quantile(0.99),
    p999Micros: latencies.quantile(0.999),
    syncs,
    commitsPerSync: commits / syncs,
    cpuMicrosPerCommit: cpu.map((used) => (used * 1e6) / commits),
  };
}

/** So many commits; returns the CPU time that this process has used for them, in microseconds. */
export async function fill({ propose }: TallyNode, { outstanding, entries, payloadBytes }: FillOrder): Promise<number> {
  const load = new Load(propose, payloadBytes);
  const before = process.cpuUsage();
  await load.run(Math.min(outstanding, entries), entries);
  const { user, system } = process.cpuUsage(before);
  return user + system;
}

/** Times each command from when it was due, because a blocked event loop also delays the calls. */
export async function runPaced({ propose }: TallyNode, perSecond: number, seconds: number): Promise<Percentiles> {
  const latencies = new Histogram();
  const command = new Uint8Array(4);
  const failures: unknown[] = [];
  // The first command may have to wait for the initial state.
  await propose(command);
  const start = performance.now();
  for (let sent = 0; latencies.count < perSecond * seconds; await pause(1)) {
    if (failures.length > 0) throw failures[0];
    for (; sent < perSecond * Math.min(seconds, (performance.now() - start) / 1000); sent += 1) {
      const due = start + (1000 * sent) / perSecond;
      propose(command).then(
        () => latencies.add((performance.now() - due) * 1000),
        (error: unknown) => failures.push(error),
      );
    }
  }
  const ms = (share: number): number => latencies.quantile(share) / 1000;
  return [ms(0.5), ms(0.9), ms(0.99), ms(0.999)];
}

class Load {
  readonly latencies = new Histogram();
  /** While measuring. */
  commits = 0;
  readonly #propose: TallyNode["propose"];
  readonly #template: Uint8Array;
  readonly #timed: number;
  #number = 0;
  #maxCommits = Number.POSITIVE_INFINITY;
  #running = true;
  #measuring = false;
  #loops: Promise<void>[] = [];

  /** One command in `timed` is timed. */
  constructor(propose: TallyNode["propose"], payloadBytes: number, timed = 1) {
    this.#propose = propose;
    this.#timed = timed;
    this.#template = new Uint8Array(payloadBytes).fill(0x71);
  }

  start(outstanding: number): void {
    this.#loops = Array.from({ length: outstanding }, () => this.#loop());
  }

  /** Resolves after so many commits. */
  async run(outstanding: number, commits: number): Promise<void> {
    this.#maxCommits = commits;
    this.start(outstanding);
    await Promise.all(this.#loops);
  }

  measure(on: boolean): void {
    this.#measuring = on;
  }

  /** Resolves when the last proposal has settled; rejects if any of them failed, for then the numbers mean nothing. */
  async stop(): Promise<void> {
    this.#running = false;
    await Promise.all(this.#loops);
  }

  async #loop(): Promise<void> {
    while (this.#running && this.#number < this.#maxCommits) {
      const begin = this.#number % this.#timed === 0 ? performance.now() : null;
      await this.#propose(this.#nextCommand());
      if (!this.#measuring) continue;
      this.commits += 1;
      if (begin !== null) this.latencies.add((performance.now() - begin) * 1000);
    }
  }

  #nextCommand(): Uint8Array {
    const command = Buffer.from(this.#template);
    const number = this.#number;
    this.#number = number + 1;
    command[0] = number & 0xff;
    command[1] = (number >>> 8) & 0xff;
    command[2] = (number >>> 16) & 0xff;
    command[3] = (number >>> 24) & 0xff;
    return command;
  }
}

function pause(ms: number): Promise<void> {
  return new Promise((over) => setTimeout(over, ms));
}
