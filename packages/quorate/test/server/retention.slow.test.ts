/**
 * Members under steady writes, on virtual clocks and disks: they keep the promised history, little more, and stop growing.
 * `npm run suite -- growth` runs the day at the rate of a light application.
 */
import assert from "node:assert/strict";
import { createNodeApi, NodeHost, type RaftNode } from "@quorate/raft/runtime";
import { Scheduler, SeededRandom, VirtualClock, VirtualDisk, VirtualNetwork } from "@quorate/raft/sim";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { checkNodeOptions } from "../../../raft/src/runtime/api/options.js";
import { DataQuota } from "../../src/api/space/data-quota.js";
import { deleteOp, encodeTxnRequest, putOp, type TxnRequest, txnRequest } from "../../src/protocol/index.js";
import { encodeCommand, KvMachine } from "../../src/store/index.js";
import { bytes } from "../store/harness.js";

const ONCES_PER_MINUTE = Number(process.env["ONCES_PER_MINUTE"] ?? 20);
const HOUR_MS = 3_600_000;
const TICK_MS = 30_000;
const TICKS_PER_HOUR = HOUR_MS / TICK_MS;
const SPACE = {
  quotaBytes: 2 ** 31,
  autoCompaction: { mode: "periodic", periodMs: HOUR_MS },
  maxLogBytes: 2 ** 31,
  maxWaitingBytes: 0,
} as const;

beforeEach(() => void vi.useFakeTimers({ toFake: ["Date", "performance"] }));
afterEach(() => void vi.useRealTimers());

class Member {
  readonly disk: VirtualDisk;
  readonly #name: string;
  readonly #cluster: Cluster;
  #running: { clock: VirtualClock; host: NodeHost<KvMachine>; node: RaftNode<KvMachine>; quota: DataQuota | null } | null = null;

  constructor(cluster: Cluster, name: string) {
    this.#cluster = cluster;
    this.#name = name;
    this.disk = new VirtualDisk({ scheduler: cluster.scheduler, random: cluster.random, location: name, syncMicros: 500 });
  }

  get node(): RaftNode<KvMachine> | undefined {
    return this.#running?.host.running ? this.#running.node : undefined;
  }

  get machine(): KvMachine | undefined {
    return this.#running?.host.running?.runner.machine;
  }

  start(): void {
    const { scheduler, random, network, names } = this.#cluster;
    const clock = new VirtualClock(scheduler);
    const options = {
      id: this.#name,
      cluster: names.map((name) => ({ name, address: `${name}:1` })),
      directory: this.#name,
      stateMachine: () => new KvMachine(),
      heartbeatIntervalMs: 2000,
      electionTimeoutMs: 10_000,
      segmentBytes: 1024 * 1024,
    };
    const disk = this.disk.mount((body) => clock.asNode(body));
    const ports = { clock, random, disk, transport: network.attach(`${this.#name}:1`, clock) };
    const host = new NodeHost<KvMachine>(checkNodeOptions(options), ports, options.stateMachine);
    host.open((error) => assert.ifError(error));
    this.#running = { clock, host, node: createNodeApi(host), quota: null };
  }

  crash(): void {
    this.#running?.clock.kill();
    this.disk.kill();
    this.#cluster.network.crash(`${this.#name}:1`);
    this.#running = null;
  }

  /** Stands for the timer of `DataQuota`. */
  check(): void {
    if (this.#running === null || this.node === undefined) return;
    this.#running.quota ??= new DataQuota(this.node, 1n, SPACE);
    this.#running.quota.check().catch(() => undefined);
  }
}

class Cluster {
  readonly scheduler = new Scheduler();
  readonly random = new SeededRandom(5);
  readonly network = new VirtualNetwork(this);
  readonly names: readonly string[];
  readonly members: readonly Member[];
  /** The revision at the end of each tick. */
  readonly revisions: number[] = [];

  constructor(...names: string[]) {
    this.names = names;
    this.members = names.map((name) => new Member(this, name));
    for (const member of this.members) member.start();
    this.scheduler.runUntil(() => this.leader !== undefined, 60_000_000);
    assert.ok(this.leader, "no leader was elected");
  }

  get leader(): Member | undefined {
    return this.members.find(({ node }) => node?.status().role === "leader");
  }

  get compactedRevision(): number {
    return Math.max(0, ...this.members.map(({ machine }) => machine?.compactedRevision ?? 0));
  }

  revisionBefore(ms: number): number {
    return this.revisions.at(-1 - ms / TICK_MS) ?? 0;
  }

  write(...success: TxnRequest["success"]): void {
    this.leader?.node?.propose(encodeCommand("txn", encodeTxnRequest(txnRequest({ success })))).catch(() => undefined);
  }

  /** Fails if a revision that was current less than an hour ago has been compacted. */
  async tick(): Promise<void> {
    for (const member of this.members) member.check();
    // Checks continue in promises and immediates.
    for (const ms of [100, 100, TICK_MS - 200]) {
      await new Promise((resolve) => setImmediate(resolve));
      this.scheduler.runUntil(() => false, ms * 1000);
      vi.advanceTimersByTime(ms);
    }
    const revisions = this.members.map(({ machine }) => machine?.currentRevision ?? 0);
    this.revisions.push(Math.max(this.revisions.at(-1) ?? 0, ...revisions));
    const promised = Math.max(1, this.revisionBefore(HOUR_MS));
    assert.ok(this.compactedRevision <= promised, `revision ${promised} was compacted early`);
  }

  expectLittleMoreThanAnHour(): void {
    const expired = this.revisionBefore(HOUR_MS + HOUR_MS / 10);
    assert.ok(this.compactedRevision >= expired, `the history before revision ${expired} is still there`);
  }
}

/** Writes the keys of one `once` call, and deletes the record of an earlier one, as its lease would. */
function writeOnce(cluster: Cluster, number: number): void {
  const key = (suffix: string, of = number): Uint8Array => bytes(`_quorate/once/hook/${of}${suffix}`);
  const [lock, attempt] = [key("/694d77aa9e38260f"), key("/@attempt")];
  cluster.write(putOp({ key: lock }), putOp({ key: attempt, value: bytes("694d77aa9e38260f") }));
  const expired = key("", number - ONCES_PER_MINUTE);
  const record = putOp({ key: key(""), value: bytes("2030-01-01T00:00:00.000Z") });
  cluster.write(record, ...[attempt, lock, expired].map((each) => deleteOp({ key: each })));
}

test("memory and disk reach a plateau within a day", { timeout: 3_600_000 }, async () => {
  const cluster = new Cluster("a");
  const { disk, node, machine } = cluster.members[0] as Member;
  const halves = [0, 1].map(() => ({ data: 0, log: 0, disk: 0 }));
  let onces = 0;
  for (const peak of halves) {
    for (let tick = 0; tick < 12 * TICKS_PER_HOUR; tick += 1) {
      for (const end = onces + (ONCES_PER_MINUTE * TICK_MS) / 60_000; onces < end; onces += 1) writeOnce(cluster, onces);
      cluster.write(putOp({ key: bytes("state"), value: new Uint8Array(8192) }));
      await cluster.tick();
      cluster.expectLittleMoreThanAnHour();
      peak.data = Math.max(peak.data, machine?.sizeInBytes ?? 0);
      peak.log = Math.max(peak.log, node?.status().logBytesInMemory ?? 0);
      if (tick % 10 === 0)
        peak.disk = Math.max(
          peak.disk,
          [...disk.files.values()].reduce((sum, { length }) => sum + length, 0),
        );
    }
  }
  console.log("the peaks of each half of the day, in bytes:", halves);
  expect(machine?.currentRevision).toBe(1 + 2 * onces + 24 * TICKS_PER_HOUR);
  for (const name of ["data", "log", "disk"] as const)
    expect(halves[1]?.[name], name).toBeLessThan(1.15 * (halves[0]?.[name] ?? 0));
});

async function run(cluster: Cluster, hours: number, check = (): void => undefined): Promise<void> {
  for (let tick = 0; tick < hours * TICKS_PER_HOUR; tick += 1) {
    cluster.write(putOp({ key: bytes("key") }));
    await cluster.tick();
    check();
  }
}

test("a new leader continues the schedule, whatever happens to the time of day", async () => {
  const cluster = new Cluster("a", "b", "c");
  const check = (): void => cluster.expectLittleMoreThanAnHour();
  await run(cluster, 0.5, check);
  vi.setSystemTime(Date.now() + 24 * HOUR_MS);
  await run(cluster, 0.75, check);
  cluster.leader?.crash();
  vi.setSystemTime(Date.now() - 48 * HOUR_MS);
  await run(cluster, 1, check);
  expect(cluster.compactedRevision).toBeGreaterThan(TICKS_PER_HOUR);
});

test("restarts delay compaction by one period, and never advance it", async () => {
  const cluster = new Cluster("a", "b", "c");
  await run(cluster, 1.25);
  for (const stopped of [[cluster.leader as Member], cluster.members]) {
    for (const member of stopped) member.crash();
    await run(cluster, 0.25);
    for (const member of stopped) member.start();
    await run(cluster, 0.25);
  }
  await run(cluster, 0.85);
  await run(cluster, 0.25, () => cluster.expectLittleMoreThanAnHour());
  expect(cluster.compactedRevision).toBeGreaterThan(TICKS_PER_HOUR);
});
