/** Faults of one disk, or of all disks, in a cluster of three nodes. Each test covers a row of docs/internals/disk-faults.md. */
import { describe, expect, test } from "vitest";
import { type Disk, type DiskCallback, DiskError } from "../../../src/runtime/ports.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { VirtualDisk } from "../../../src/sim/ports/virtual-disk.js";
import { applyEffect, copyOf, stateOf } from "../../sim/crash-points/disk-state.js";
import { imagesOf } from "../../sim/crash-points/images.js";
import { type IoDelay, RecordingDisk } from "../../sim/crash-points/recording-disk.js";
import { doesNotSyncBatches } from "../../sim/crash-points/wrong-disks.js";
import { BytesDisk, flipEntry, methodsOf } from "./bytes-disk.js";
import { VirtualCluster } from "./virtual-cluster.js";

const NAMES = ["a", "b", "c"];
/** The election timeout of every node is 100 ms. */
const ELECTION_MICROS = 100_000;

interface Three {
  readonly cluster: VirtualCluster;
  readonly disks: ReadonlyMap<string, BytesDisk>;
  readonly leader: string;
  readonly others: readonly string[];
}

/** Bootstraps a cluster of three. `wrap` can wrap the disk of each member to inject faults. */
function three(wrap: (disk: BytesDisk, name: string) => Disk = (disk) => disk): Three {
  const cluster = new VirtualCluster(NAMES);
  const disks = new Map(NAMES.map((name) => [name, new BytesDisk()]));
  for (const [name, disk] of disks) cluster.start(name, wrap(disk, name));
  const leader = cluster.untilLeader();
  cluster.write(leader, 3);
  cluster.untilEqual();
  return { cluster, disks, leader, others: NAMES.filter((name) => name !== leader) };
}

function diskOf({ disks }: Three, name: string): BytesDisk {
  const disk = disks.get(name);
  if (disk === undefined) throw new Error(`there is no ${name}`);
  return disk;
}

function everyoneHas({ acknowledged }: VirtualCluster, operations: readonly number[]): void {
  const there = new Set(operations);
  expect(acknowledged.filter((operation) => !there.has(operation))).toEqual([]);
}

const recovering = (cluster: VirtualCluster, name: string): string | null =>
  cluster.nodes.get(name)?.host.status().recovering ?? null;

const howRepaired = (cluster: VirtualCluster, name: string): string[] =>
  (cluster.events.get(name) ?? []).flatMap((event) => (event.type === "recovered" ? [event.how] : []));

describe("D5 a flipped bit in the middle of a member's log", () => {
  test("D5 is repaired by the leader while the cluster serves, and the member counts again", () => {
    const set = three();
    const { cluster, leader, others } = set;
    const [victim = "", other = ""] = others;
    cluster.write(leader, 3);
    cluster.untilEqual();
    cluster.kill(victim);
    const disk = diskOf(set, victim).copy();
    flipEntry(disk, -2);
    cluster.open(victim, disk);
    expect(recovering(cluster, victim)).not.toBeNull();
    cluster.untilEqual();
    expect(howRepaired(cluster, victim)).toEqual(["copied"]);
    expect(recovering(cluster, victim)).toBeNull();
    cluster.write(leader, 3);
    cluster.untilEqual();
    everyoneHas(cluster, cluster.operationsOf(victim));
    // The quorum now depends on this node.
    cluster.kill(leader);
    cluster.write(cluster.untilLeader([victim, other]), 3);
    cluster.untilEqual([victim, other]);
    // The next start finds no damage.
    cluster.kill(victim);
    expect(cluster.open(victim, disk.copy()).host.status().warnings).toEqual([]);
  });

  test("D5 with one member down, in a member that the quorum needs, is repaired from the remaining member", () => {
    const set = three();
    const { cluster, leader, others } = set;
    const [victim = "", other = ""] = others;
    cluster.write(leader, 3);
    cluster.untilEqual();
    cluster.kill(leader);
    cluster.kill(victim);
    const disk = diskOf(set, victim).copy();
    flipEntry(disk, 1);
    cluster.start(victim, disk);
    const rest = [victim, other];
    cluster.write(cluster.untilLeader(rest), 3);
    cluster.untilEqual(rest);
    expect(howRepaired(cluster, victim)).toEqual(["copied"]);
    for (const name of rest) everyoneHas(cluster, cluster.operationsOf(name));
  });

  test("D5 with the only other copy on a dead member blocks the cluster, is explained, and is repaired when that member returns", () => {
    const set = three();
    const { cluster, leader, others } = set;
    const [victim = "", other = ""] = others;
    cluster.kill(other);
    cluster.write(leader, 3);
    cluster.untilEqual([leader, victim]);
    cluster.kill(leader);
    cluster.kill(victim);
    const disk = diskOf(set, victim).copy();
    flipEntry(disk, -2);
    cluster.start(victim, disk);
    cluster.start(other, diskOf(set, other).copy());
    cluster.run(20_000);
    expect(cluster.leader([victim, other])).toBeNull();
    expect(recovering(cluster, victim)).toMatch(
      new RegExp(
        `^entry \\d+ of term \\d+ is lost on this node; (.*, )?${leader} has not responded.*: waiting for an intact copy`,
      ),
    );
    expect(recovering(cluster, victim)).toContain(`${other} does not have it`);
    const warnings = (cluster.events.get(victim) ?? []).filter((event) => event.type === "warning");
    expect(warnings.some((event) => event.type === "warning" && event.message === recovering(cluster, victim))).toBe(true);
    cluster.start(leader, diskOf(set, leader).copy());
    cluster.write(cluster.untilLeader(), 3);
    cluster.untilEqual();
    expect(recovering(cluster, victim)).toBeNull();
    for (const name of NAMES) everyoneHas(cluster, cluster.operationsOf(name));
  });
});

test("D6 D24 a member with both copies of its latest vote corrupt refuses to start, and the others continue without loss", () => {
  const set = three();
  const { cluster, others } = set;
  const [victim = ""] = others;
  cluster.write(set.leader, 3);
  cluster.untilEqual();
  cluster.kill(victim);
  const disk = diskOf(set, victim).copy();
  const segment =
    [...disk.files.keys()]
      .filter((path) => path.endsWith(".segment"))
      .sort()
      .at(-1) ?? "";
  const bytes = disk.bytesOf(segment);
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  for (const type of [1, 4]) {
    let newest = 0;
    for (let at = 4096; at + 64 <= bytes.length; at += 8)
      if (view.getUint32(at, true) === 0x4c455251 && bytes[at + 8] === type) newest = at;
    bytes[newest + 70] = (bytes[newest + 70] ?? 0) ^ 1;
  }
  cluster.spoke.clear();
  expect(() => cluster.open(victim, disk)).toThrow(/may have held the latest vote.*Remove this member from the cluster/);
  expect([...cluster.spoke]).toEqual([]);
  cluster.kill(victim);
  const rest = NAMES.filter((name) => name !== victim);
  cluster.write(cluster.untilLeader(rest), 5);
  cluster.untilEqual(rest);
  for (const name of rest) everyoneHas(cluster, cluster.operationsOf(name));
});

test("D22 a member with a compacted log and no intact snapshot is restored by the leader before it votes", () => {
  const set = three();
  const { cluster, leader, others } = set;
  const [victim = ""] = others;
  cluster.write(leader, 40);
  cluster.untilEqual();
  cluster.kill(victim);
  const disk = diskOf(set, victim).copy();
  for (const path of [...disk.files.keys()].filter((each) => each.endsWith(".snapshot"))) {
    const bytes = disk.bytesOf(path);
    bytes[4096 + 50] = (bytes[4096 + 50] ?? 0) ^ 4;
  }
  cluster.open(victim, disk);
  expect(recovering(cluster, victim)).toMatch(/an unknown range of the log is lost: waiting for a leader/);
  cluster.write(leader, 2);
  cluster.untilEqual();
  // The leader confirms the repair after its next heartbeat, which can come after the snapshot.
  cluster.runUntil(() => howRepaired(cluster, victim).length > 0, 100);
  expect(howRepaired(cluster, victim)).toEqual(["led"]);
  everyoneHas(cluster, cluster.operationsOf(victim));
});

test("D12 a leader that cannot read its snapshot for a follower keeps leading, and sends it once it can", () => {
  let fails = false;
  const set = three((disk) => ({
    ...methodsOf(disk),
    open: (path, mode, done) => {
      if (fails && mode === "read" && path.endsWith(".snapshot")) done(new DiskError("EIO", "open", path, "made to fail"), null);
      else disk.open(path, mode, done);
    },
  }));
  const { cluster, leader, others } = set;
  const [behind = ""] = others;
  cluster.kill(behind);
  cluster.write(leader, 30);
  fails = true;
  cluster.start(behind, diskOf(set, behind).copy());
  for (let round = 0; round < 5; round += 1) {
    cluster.write(leader, 1);
    cluster.run(500);
  }
  expect(cluster.leader()).toBe(leader);
  expect(cluster.nodes.get(leader)?.failure).toBeNull();
  expect(cluster.operationsOf(behind).length).toBeLessThan(10);
  const sendings = (cluster.events.get(leader) ?? []).filter((event) => event.type === "snapshotSending").length;
  // At most one attempt per heartbeat, so there is no busy loop.
  expect(sendings).toBeGreaterThan(0);
  expect(sendings).toBeLessThan(2.5 * 50 + 10);
  fails = false;
  cluster.untilEqual();
  everyoneHas(cluster, cluster.operationsOf(behind));
});

test("D12 a leader that finds its snapshot corrupt when a follower needs it sends none of it, and takes a new one", () => {
  const set = three();
  const { cluster, leader, others } = set;
  const [behind = ""] = others;
  cluster.kill(behind);
  cluster.write(leader, 30);
  cluster.run(1000);
  const disk = diskOf(set, leader);
  for (const path of [...disk.files.keys()].filter((each) => each.endsWith(".snapshot"))) {
    const bytes = disk.bytesOf(path);
    bytes[4096 + 80] = (bytes[4096 + 80] ?? 0) ^ 1;
  }
  cluster.start(behind, diskOf(set, behind).copy());
  cluster.untilEqual();
  expect(cluster.leader()).toBe(leader);
  const warnings = (cluster.events.get(leader) ?? []).filter((event) => event.type === "warning");
  expect(warnings.map((event) => event.type === "warning" && event.message).join()).toMatch(
    /the snapshot at \d+ is missing or damaged and was not sent; taking a new snapshot/,
  );
  everyoneHas(cluster, cluster.operationsOf(behind));
});

test("D16 a leader that is out of space steps down, is replaced, and follows once there is space", () => {
  const set = three();
  const { cluster, leader, others } = set;
  diskOf(set, leader).before = ({ kind }) => (kind === "write" ? "ENOSPC" : null);
  cluster.propose(leader);
  const next = cluster.untilLeader(others);
  expect(next).not.toBe(leader);
  cluster.write(next, 20);
  expect(cluster.nodes.get(leader)?.failure).toBeNull();
  expect(cluster.nodes.get(leader)?.host.running?.raft.role).not.toBe("leader");
  diskOf(set, leader).before = () => null;
  cluster.untilEqual();
  for (const name of NAMES) everyoneHas(cluster, cluster.operationsOf(name));
});

test("D23 the leader detects a member that returns with an older disk image, and the member catches up", () => {
  const set = three();
  const { cluster, leader, others } = set;
  const [victim = ""] = others;
  const old = diskOf(set, victim).copy();
  cluster.write(victim, 4);
  cluster.untilEqual();
  cluster.kill(victim);
  cluster.start(victim, old);
  const typesOf = (name: string): readonly string[] => (cluster.events.get(name) ?? []).map(({ type }) => type);
  cluster.runUntil(() => typesOf(victim).includes("recovered"), 5000);
  expect(typesOf(leader)).toContain("durableRegressed");
  expect(typesOf(victim)).toContain("diskWentBack");
  cluster.untilEqual();
  everyoneHas(cluster, cluster.operationsOf(victim));
  expect(cluster.nodes.get(victim)?.host.status()).toMatchObject({ recovering: null });
  // Its commands use request IDs that the leader has not seen.
  cluster.write(victim, 3);
});

test("D27 a leader whose disk stalls for ten seconds steps down within two election timeouts, and the others continue", () => {
  const waiting: (() => void)[] = [];
  let stalled = "";
  const set = three((disk, name) => ({
    ...methodsOf(disk),
    open: (path, mode, done) =>
      disk.open(path, mode, (error, file) => {
        if (file === null) return done(error, null);
        const sync = (synced: DiskCallback): void => {
          if (stalled === name) waiting.push(() => file.sync(synced));
          else file.sync(synced);
        };
        done(error, { ...file, sync });
      }),
  }));
  const { cluster, leader, others } = set;
  stalled = leader;
  const settled = cluster.propose(leader);
  const begun = cluster.scheduler.now();
  const leads = (): boolean => cluster.nodes.get(leader)?.host.running?.raft.role === "leader";
  expect(cluster.runUntil(() => !leads(), 10_000)).toBe(true);
  expect(cluster.scheduler.now() - begun).toBeLessThanOrEqual(2 * ELECTION_MICROS);
  const next = cluster.untilLeader(others);
  cluster.write(next, 5);
  cluster.run(10_000);
  expect(cluster.nodes.get(leader)?.failure).toBeNull();
  stalled = "";
  for (const body of waiting.splice(0)) body();
  cluster.untilEqual();
  for (const name of NAMES) everyoneHas(cluster, cluster.operationsOf(name));
  // The call settles whether or not its entry was replicated before the stall was detected.
  expect(settled.outcome).not.toBeNull();
});

describe("D28 a member whose directory was wiped", () => {
  test("D28 is a different member under the same name, and does not vote even if the quorum depends on it", () => {
    const set = three();
    const { cluster, leader, others } = set;
    const [victim = "", third = ""] = others;
    cluster.write(leader, 3);
    cluster.untilEqual();
    cluster.kill(victim);
    const { host } = cluster.start(victim, new BytesDisk());
    cluster.run(2000);
    expect(host.state).toBe("founding");
    cluster.write(leader, 3);
    // The leader is down, so only one of the three members can vote.
    cluster.kill(leader);
    expect(cluster.runUntil(() => cluster.leader([victim, third]) !== null, 20_000)).toBe(false);
    expect(host.running).toBeNull();
    const warnings = (cluster.events.get(third) ?? []).filter((event) => event.type === "warning");
    expect(JSON.stringify(warnings)).toMatch(
      /its disk was lost or replaced\. .* remove it from the cluster, restart it with an empty directory and the join option, and add it again/,
    );
    // Once the leader returns, nothing is lost.
    cluster.start(leader, diskOf(set, leader).copy());
    cluster.untilEqual([leader, third]);
    everyoneHas(cluster, cluster.operationsOf(third));
  });
});

/** Cuts the power to all nodes during writes, discarding unsynced data. Returns what was lost. */
function blackout(
  seed: number,
  wrap: (disk: Disk) => Disk = (disk) => disk,
): { readonly lost: number[]; readonly unsynced: number } {
  const cluster = new VirtualCluster(NAMES, seed);
  const chance = new SeededRandom(seed, 5);
  const delay: IoDelay = (operation, _path, complete) => {
    const isSync = operation === "sync" || operation === "syncDirectory";
    cluster.scheduler.schedule(isSync ? chance.between(50, 4000) : chance.between(1, 60), complete);
  };
  const recordings = new Map(NAMES.map((name) => [name, new RecordingDisk<never>(undefined, delay)]));
  for (const [name, recording] of recordings) cluster.start(name, wrap(recording.mount()));
  const leader = cluster.untilLeader();
  for (let count = 0; count < 40; count += 1) {
    cluster.propose(leader);
    cluster.run(chance.below(2000) / 1000);
  }
  cluster.runUntil(() => cluster.acknowledged.length >= 25, 5000);
  const acknowledged = [...cluster.acknowledged];
  expect(acknowledged.length).toBeGreaterThanOrEqual(25);
  let unsynced = 0;
  const after = new VirtualCluster(NAMES, seed + 100);
  for (const [name, recording] of recordings) {
    const state = copyOf(recording.beginning);
    for (const effect of recording.effects) applyEffect(state, effect);
    const images = [...imagesOf(state, { tears: 0 })];
    unsynced += images.length - 1;
    const [first] = images;
    if (first === undefined) throw new Error("a crash leaves something");
    after.start(name, new RecordingDisk<never>(stateOf(first.image)).mount());
  }
  // If the nodes never converge, everything counts as lost.
  const there = new Set(after.areEqual() ? after.operationsOf(after.untilLeader()) : []);
  return { lost: acknowledged.filter((operation) => !there.has(operation)), unsynced };
}

describe("D32 all members lose power and their unsynced data at the same instant", () => {
  const seeds = [1, 2, 3, 4, 5, 6, 7, 8];

  test("D32 every acknowledged write survives", () => {
    for (const seed of seeds) {
      const { lost, unsynced } = blackout(seed);
      expect(unsynced).toBeGreaterThan(0);
      expect(lost, `seed ${seed}`).toEqual([]);
    }
  });

  test("D26 D32 the tests detect lost writes on a disk that only pretends to sync, which is outside the fault model", () => {
    expect(seeds.filter((seed) => blackout(seed, doesNotSyncBatches).lost.length > 0)).not.toEqual([]);
  });
});

/** Cuts the power while every node is writing, and restarts them. Returns the number of torn tails, and what was lost. */
function tornTails(seed: number): { readonly torn: number; readonly lost: number[] } {
  const cluster = new VirtualCluster(NAMES, seed);
  const { scheduler } = cluster;
  const virtualDisks = new Map(
    NAMES.map((name, index) => [
      name,
      new VirtualDisk({ scheduler, random: new SeededRandom(seed, 20 + index), location: name, syncMicros: 4000 }),
    ]),
  );
  for (const [name, virtualDisk] of virtualDisks) cluster.start(name, virtualDisk.mount());
  const leader = cluster.untilLeader();
  const allWrite = (): boolean => [...virtualDisks.values()].every((virtualDisk) => virtualDisk.isDirty);
  cluster.write(leader, 8);
  for (let count = 0; count < 200 && !allWrite(); count += 1) {
    cluster.propose(leader);
    cluster.run(0.5);
  }
  expect(allWrite()).toBe(true);
  const acknowledged = [...cluster.acknowledged];
  expect(acknowledged.length).toBeGreaterThan(5);
  const chance = new SeededRandom(seed, 30);
  for (const name of NAMES) cluster.kill(name);
  for (const [name, virtualDisk] of virtualDisks) {
    virtualDisk.powerLoss(chance, { keepPerMille: 500, torn: true, garbles: false });
    cluster.start(name, virtualDisk.mount());
  }
  const after = cluster.untilLeader();
  cluster.write(after, 3);
  cluster.untilEqual();
  const torn = NAMES.filter((name) =>
    cluster.nodes
      .get(name)
      ?.host.status()
      .warnings.some((each) => each.includes("torn")),
  );
  for (const name of NAMES) expect(recovering(cluster, name)).toBeNull();
  const there = new Set(cluster.operationsOf(after));
  return { torn: torn.length, lost: acknowledged.filter((operation) => !there.has(operation)) };
}

test("D1 D32 all three members lose power with torn log tails, and recover without intervention", () => {
  let all = 0;
  for (let seed = 1; seed <= 12; seed += 1) {
    const { torn, lost } = tornTails(seed);
    expect(lost, `seed ${seed}`).toEqual([]);
    if (torn === NAMES.length) all += 1;
  }
  expect(all).toBeGreaterThan(0);
});

test("D16 a follower without space for the leader's snapshot reports it, keeps running, and installs it once there is space", () => {
  const set = three();
  const { cluster, leader, others } = set;
  const [victim = ""] = others;
  cluster.kill(victim);
  cluster.write(leader, 30);
  const disk = diskOf(set, victim).copy();
  disk.before = ({ kind, path }) => (kind === "write" && path.startsWith("snapshots/") ? "ENOSPC" : null);
  cluster.start(victim, disk);
  cluster.run(3000);
  expect(cluster.nodes.get(victim)?.failure).toBeNull();
  const warnings = (cluster.events.get(victim) ?? []).filter((event) => event.type === "warning");
  expect(JSON.stringify(warnings)).toMatch(/a snapshot from the leader (could not be written|was refused): .*ENOSPC/);
  expect(cluster.operationsOf(victim).length).toBeLessThan(10);
  disk.before = () => null;
  cluster.untilEqual();
  everyoneHas(cluster, cluster.operationsOf(victim));
});
