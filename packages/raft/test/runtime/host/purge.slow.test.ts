/** Superseded data leaves every running host's directory: when `purge` is called, and otherwise within the period. */
import { describe, expect, test } from "vitest";
import type { Index } from "../../../src/core/index.js";
import { defineMachine } from "../../../src/machine/index.js";
import type { PurgeResult } from "../../../src/runtime/api/purge.js";
import { createHostApi, type RaftHost } from "../../../src/runtime/facade/raft-host.js";
import { submitProposal } from "../../../src/runtime/group/requests.js";
import { openClientSession } from "../../../src/runtime/group/sessions/client-session.js";
import type { RaftError } from "../../../src/runtime/index.js";
import { replaceFile } from "../../../src/runtime/log/replace-file.js";
import type { VirtualClock } from "../../../src/sim/ports/virtual-clock.js";
import { HOMES, storeObjectsIn } from "./objects/object-hosts.js";
import { RecoveryWorld, upTo } from "./recovery-world.js";
import { commandOf, Ledger, type VirtualHost, type VirtualHostsOptions } from "./virtual-hosts.js";

const SECRET = "a private complaint";
const NAME = "ann@example.com";
const HOUR_MS = 3_600_000;
const NOTHING_LEFT = { members: ["a", "b", "c"], outOfReach: [] };
const DEFAULT_LOG = { snapshotLogEntries: 100_000, trailingEntries: 10_000 };
/** Makes a virtual day cheap. */
const SLOW = { heartbeatIntervalMs: 60_000, electionTimeoutMs: 120_000, idleHeartbeatMs: HOUR_MS };

/** Its state is the latest command's text, which the next command supersedes. */
class Notes extends Ledger {
  text: Uint8Array = new Uint8Array(0);
  override apply(entries: readonly { readonly index: Index; readonly data: Uint8Array }[]): readonly Uint8Array[] {
    for (const { data } of entries) this.text = data.slice(4);
    return super.apply(entries);
  }
  override snapshot(): Iterable<Uint8Array> {
    return [Uint8Array.of(1, ...this.text), ...Array.from(super.snapshot(), (chunk) => Buffer.concat([Uint8Array.of(0), chunk]))];
  }
  override restore(chunk: Uint8Array): void {
    if (chunk[0] === 1) this.text = chunk.slice(1);
    else super.restore(chunk.slice(1));
  }
}

const withText = (value: number, text: string): Uint8Array => Buffer.concat([commandOf(value), Buffer.from(text)]);

class World extends RecoveryWorld {
  /** Applies from a host's next start. */
  hasWallClock = false;

  constructor(options: VirtualHostsOptions["options"] = {}, names = "abc", isOnDisk = false) {
    super(names, isOnDisk ? (_group, id) => `${id}` : null, false, { stateMachine: () => new Notes(), ...options });
  }

  protected override createClock(at: VirtualHost): VirtualClock {
    const clock = super.createClock(at);
    return this.hasWallClock ? Object.assign(clock, { unixSeconds: () => Math.floor(this.now) }) : clock;
  }

  /** Every timeout of the harness is scaled to the election timeout. */
  override until(what: string, holds: () => boolean): void {
    super.until(what, holds, 90 * this.at("a").host.root.options.electionTimeoutMs);
  }

  note(group: string, value: number, text: string, through = "a"): void {
    this.until("the group is open", () => this.at(through).host.find(group)?.state === "open");
    this.result((done) => submitProposal(this.node(through, group), withText(value, text), HOUR_MS, done));
  }

  /** Writes the commands 1 to 13, of which the first twelve have the secret. Frequent snapshots then have it too. */
  supersede(group: string, members: readonly string[] | null = null): void {
    this.result((done) => this.at("a").host.create(group, members, HOUR_MS, done));
    for (const value of upTo(12)) this.note(group, value, SECRET);
    this.note(group, 13, "withdrawn");
  }

  remove(group: string): void {
    this.result((done) => this.at("a").host.remove(group, { timeoutMs: HOUR_MS, force: undefined }, done));
  }

  purge(through = "a"): PurgeResult {
    return this.result((done) => this.at(through).host.root.hostProcess.purge(undefined, done));
  }

  override values(name: string, group: string): readonly number[] {
    this.until("the group is open", () => this.at(name).host.find(group)?.state === "open");
    return super.values(name, group);
  }

  async settle<T>(call: Promise<T>): Promise<T> {
    let isSettled = false;
    void Promise.allSettled([call]).then(() => (isSettled = true));
    while (!isSettled) await Promise.resolve(this.run(100));
    return call;
  }

  holding(text: string, names = this.hosts.map(({ name }) => name).join("")): string[] {
    return names
      .split("")
      .flatMap((name) =>
        [...this.at(name).virtualDisk.files]
          .filter(([, bytes]) => Buffer.from(bytes).includes(text))
          .map(([path]) => `${name}/${path}`),
      );
  }

  get operations(): number {
    return this.hosts.reduce((sum, { virtualDisk }) => sum + virtualDisk.operations, 0);
  }

  snapshotsOf(name: string, group: string): string[] {
    const folder = `groups/${this.node(name, group).number.toString(16).padStart(8, "0")}/`;
    return this.at(name).virtualDisk.paths.filter((path) => path.startsWith(folder) && path.endsWith(".snapshot"));
  }
}

const found = ({ outOfReach }: PurgeResult): string[] =>
  outOfReach.map(({ member, kind, message }) => `${member} ${kind} ${message}`);

describe("purge", () => {
  test.each([
    ["the log", DEFAULT_LOG],
    ["snapshots and trailing entries", { trailingEntries: 100 }],
  ])("removes a superseded value and a removed group from %s", (_where, options) => {
    const world = new World(options);
    world.supersede("kept");
    world.supersede(NAME);
    world.note(NAME, 14, SECRET);
    world.remove(NAME);
    for (const text of [SECRET, NAME]) expect(world.holding(text).length).toBeGreaterThanOrEqual(3);
    expect(world.purge("b")).toEqual(NOTHING_LEFT);
    expect([world.holding(SECRET), world.holding(NAME)]).toEqual([[], []]);
    for (const name of "abc") world.restart(name);
    for (const name of "abc") expect(world.values(name, "kept")).toEqual(upTo(13));
  });

  test("removes a segment that waits to be recycled", () => {
    const world = new World();
    world.create("a", "g");
    for (let value = 1; !world.holding(SECRET).some((path) => path.endsWith("used.tmp")); value += 1)
      world.note("g", value, SECRET.repeat(100));
    world.note("g", 0, "");
    expect(world.purge()).toEqual(NOTHING_LEFT);
    expect(world.holding(SECRET)).toEqual([]);
  });

  test("leaves two snapshots, so a sole replica survives the loss of either", () => {
    for (const lost of [0, 1]) {
      const world = new World(DEFAULT_LOG);
      world.supersede("g", ["a"]);
      world.purge();
      const snapshots = world.snapshotsOf("a", "g");
      expect(snapshots).toHaveLength(2);
      world.at("a").virtualDisk.damage(snapshots[lost] ?? "", (bytes) => bytes.fill(7, 4100));
      world.restart("a");
      expect(world.values("a", "g")).toEqual(upTo(13));
    }
  });

  test("waits for a former member to delete its replica", () => {
    const world = new World();
    world.create("a", "g", ["a", "c"]);
    world.note("g", 1, SECRET);
    world.changeGroup("a", "g", { add: "b", remove: "c" });
    world.note("g", 2, "withdrawn");
    expect(world.holding(SECRET, "c")).not.toEqual([]);
    expect(world.purge()).toEqual(NOTHING_LEFT);
    expect(world.holding(SECRET)).toEqual([]);
    // Its tombstone has the group's name.
    world.remove("g");
    world.purge();
    expect(world.at("c").virtualDisk.paths.filter((path) => path.endsWith(".group"))).toEqual([]);
  });

  test("first brings a lagging replica up to date", () => {
    const world = new World(DEFAULT_LOG);
    world.create("a", "g");
    world.note("g", 1, SECRET);
    world.values("c", "g");
    world.kill("c");
    world.note("g", 2, "withdrawn");
    world.start("c");
    world.until("c is open", () => world.at("c").opened);
    expect(world.purge("c")).toEqual(NOTHING_LEFT);
    expect(world.holding(SECRET)).toEqual([]);
  });

  test("names a host that is down, and gives it no superseded entries when it returns", () => {
    const world = new World(DEFAULT_LOG);
    world.create("a", "g");
    world.values("c", "g");
    world.kill("c");
    world.note("g", 1, SECRET);
    world.note("g", 2, "withdrawn");
    const result = world.purge();
    expect([result.members, found(result)]).toEqual([["a", "b"], [expect.stringMatching(/^c member it does not respond/)]]);
    world.restart("c");
    expect(world.values("c", "g")).toEqual([1, 2]);
    expect(world.holding(SECRET)).toEqual([]);
  });

  /** Host c is receiving a snapshot, which takes it about four seconds. Returns the indexes of the snapshots that were sent. */
  function transferring(isOnDisk: boolean): { readonly world: World; readonly sent: Index[] } {
    const world = new World({ ...DEFAULT_LOG, snapshotBytesPerSecond: 65_536 }, "abc", isOnDisk);
    world.create("a", "g");
    world.values("c", "g");
    world.kill("c");
    world.note("g", 1, "");
    const sent: Index[] = [];
    for (const name of "ab") {
      const node = world.node(name, "g");
      world.values(name, "g");
      for (const value of upTo(16_000)) node.running?.runner.machine.commands.set(-value, 0);
      world.listen(node, (event) => {
        if (event.type === "snapshotSending") sent.push(event.lastIncludedIndex);
      });
    }
    world.purge();
    world.restart("c");
    world.until("the transfer", () => world.at("c").virtualDisk.paths.some((path) => /^groups.*receiving/.test(path)));
    sent.length = 0;
    world.note("g", 2, SECRET);
    world.note("g", 3, "withdrawn");
    return { world, sent };
  }

  test.each([false, true])("does not make a snapshot transfer start over (on disk: %s)", (isOnDisk) => {
    const { world, sent } = transferring(isOnDisk);
    world.purge();
    expect([world.values("c", "g").slice(-2), sent]).toEqual([[2, 3], []]);
    expect(world.holding(SECRET, "ab")).toEqual([]);
  });

  test.each([false, true])("is not held up by a transfer to a host that has died (on disk: %s)", (isOnDisk) => {
    const { world } = transferring(isOnDisk);
    world.kill("c");
    world.run(11_000);
    expect(found(world.purge()).filter((line) => line.includes(" replica "))).toEqual([]);
    expect(world.holding(SECRET, "ab")).toEqual([]);
  });

  test("names a failed replica and quarantined files, keeps them, and purges the rest", () => {
    const world = new World(DEFAULT_LOG);
    world.fill("a", "failed", 3);
    world.supersede("g");
    world.purge();
    world.at("b").virtualDisk.damage(world.snapshotsOf("b", "g")[1] ?? "", (bytes) => bytes.fill(7, 4100));
    world.restart("b");
    world.note("g", 14, SECRET);
    world.note("g", 15, "");
    world.write("a", "failed", 4);
    world.values("c", "failed");
    world.node("c", "failed").fail("a bug");
    expect(found(world.purge())).toEqual([
      expect.stringMatching(/^b file \/b\/groups\/.*\.damaged: set aside/),
      expect.stringMatching(/^c replica group "failed": the replica has failed/),
    ]);
    expect(world.holding(SECRET)).toEqual([]);
    for (const name of "ab") world.kill(name);
    world.restart("c");
    expect(world.node("c", "failed").running?.raft.recovering).toBeNull();
    world.restart("a");
    expect(world.values("c", "failed")).toEqual(upTo(4));
  });

  test("names a group without a leader, and keeps its uncommitted entries", () => {
    const world = new World(DEFAULT_LOG);
    world.supersede("g", ["a", "c"]);
    const leader = world.node("a", "g").leader()?.name ?? "";
    const other = leader === "a" ? "c" : "a";
    world.kill(other);
    submitProposal(world.node(leader, "g"), withText(14, "pending"), 100, () => undefined);
    expect(found(world.purge(leader))).toContainEqual(expect.stringMatching(/replica group "g": no leader has confirmed/));
    expect(world.holding(SECRET, leader)).toEqual([]);
    world.restart(leader);
    world.restart(other);
    expect(world.values(other, "g")).toEqual(upTo(14));
  });

  test("removes entries that a group has moved to the end of the log meanwhile", () => {
    const world = new World(DEFAULT_LOG);
    world.supersede("g");
    const { virtualDisk } = world.at("a");
    let hasMoved = false;
    virtualDisk.before = (kind, path) => {
      if (hasMoved || kind !== "open" || !/^groups.*taking/.test(path)) return null;
      hasMoved = true;
      world.node("a", "g").running?.driver.onPinning();
      // This entry follows the snapshot, and so keeps the segment with the moved entries.
      submitProposal(world.node("a", "g"), commandOf(14), undefined, () => undefined);
      return null;
    };
    expect(world.purge()).toEqual(NOTHING_LEFT);
    expect([hasMoved, world.holding(SECRET)]).toEqual([true, []]);
  });

  test("names a group whose removal begins during the purge, and cannot finish", () => {
    const world = new World({}, "abcde");
    for (const value of upTo(30)) world.fill("a", `earlier-${value}`, 1, ["a"]);
    world.supersede("g", ["a", "d", "e"]);
    for (const name of "de") world.kill(name);
    const { host, virtualDisk } = world.at("a");
    virtualDisk.before = (kind, path) => {
      if (kind !== "open" || !path.includes("taking")) return null;
      virtualDisk.before = () => null;
      host.remove("g", {}, () => undefined);
      return null;
    };
    expect(found(world.purge())).toContainEqual(expect.stringMatching(/^a replica group "g": the removal has not finished/));
    expect(world.holding(SECRET, "a")).not.toEqual([]);
  });

  test("names a snapshot that a backup is still reading", () => {
    const world = new World();
    world.create("a", "g");
    world.note("g", 1, SECRET);
    const backup = world.result<{ close(): void }>((done) => world.node("b", "g").openBackup("", done));
    world.note("g", 2, "withdrawn");
    expect(found(world.purge())).toEqual([expect.stringMatching(/^b replica group "g": the replica is being .*backed up/)]);
    backup.close();
    expect(world.purge()).toEqual(NOTHING_LEFT);
    expect(world.holding(SECRET)).toEqual([]);
  });

  test("deletes the log and the snapshot files of an on-disk state machine, and names its database", () => {
    const world = new World(DEFAULT_LOG, "abc", true);
    world.supersede("g");
    world.result<{ close(): void }>((done) => world.node("a", "g").openBackup("", done)).close();
    world.write("a", "g", 14);
    expect(world.snapshotsOf("a", "g")).toHaveLength(1);
    expect(found(world.purge())).toEqual(
      ["a", "b", "c"].map((name): unknown => expect.stringMatching(`^${name} database group "g"`)),
    );
    expect([world.holding(SECRET), world.snapshotsOf("a", "g")]).toEqual([[], []]);
    world.cutPower("a", 0, (done) => done());
    expect(world.node("a", "g").running?.raft.recovering).toBeNull();
    expect(world.values("a", "g")).toEqual(upTo(14));
  });

  test("names an open session, and removes the results of one that has expired in an idle group", () => {
    const world = new World();
    world.create("a", "g");
    const session = world.result<Parameters<Parameters<typeof openClientSession>[2]>[1]>((done) =>
      openClientSession(world.node("a", "g"), { expireAfterMs: 30_000, keepAlive: false }, done),
    );
    world.result((done) => session?.propose(withText(1, SECRET), undefined, done));
    world.note("g", 2, "withdrawn");
    expect(found(world.purge())).toEqual(
      ["a", "b", "c"].map((name): unknown => expect.stringMatching(`^${name} session group "g"`)),
    );
    expect(world.holding(SECRET)).not.toEqual([]);
    world.run(31_000);
    expect(world.purge()).toEqual(NOTHING_LEFT);
    expect(world.holding(SECRET)).toEqual([]);
  });

  test("does not fill a volume that has no space for a snapshot", () => {
    const world = new World(DEFAULT_LOG);
    world.supersede("g");
    const { virtualDisk } = world.at("b");
    virtualDisk.capacity = virtualDisk.usedBytes;
    expect(found(world.purge())).toEqual([expect.stringMatching(/^b replica .*"g": the volume has no space/)]);
    virtualDisk.capacity = Number.POSITIVE_INFINITY;
    virtualDisk.faults.full = true;
    expect(found(world.purge())).toEqual([expect.stringMatching(/^b member the purge has failed: .*ENOSPC/)]);
    virtualDisk.repair();
    expect(world.purge()).toEqual(NOTHING_LEFT);
    expect(world.holding(SECRET)).toEqual([]);
  });

  test("fails no write, and serves concurrent calls", () => {
    const world = new World(DEFAULT_LOG);
    const groups = upTo(12).map((each) => `g${each}`);
    for (const group of groups) {
      world.create("a", group);
      for (const text of [SECRET, ""]) world.note(group, 1, text);
    }
    const [results, errors]: [unknown[], (RaftError | null)[]] = [[], []];
    for (const name of "aab")
      world.at(name).host.root.hostProcess.purge(undefined, (error, result) => results.push(error ?? result));
    let sent = 0;
    for (; results.length < 3; world.run(1))
      submitProposal(world.node("c", groups[sent++ % groups.length] ?? ""), commandOf(0), 1000, (error) => errors.push(error));
    world.until("the writes end", () => errors.length === sent);
    expect(sent).toBeGreaterThan(50);
    expect([results, errors.filter((error) => error !== null)]).toEqual([[NOTHING_LEFT, NOTHING_LEFT, NOTHING_LEFT], []]);
    expect(world.holding(SECRET)).toEqual([]);
  });

  test("ends with its timeout or its member, and names those that have not finished", () => {
    const world = new World();
    world.supersede("g");
    world.kill("c");
    const { host } = world.at("a");
    expect(() => world.result((done) => host.root.hostProcess.purge(4000, done))).toThrow(
      "timeoutMs elapsed before c had finished",
    );
    const closing = (done: (error: Error | null, result: unknown) => void): void => {
      host.root.hostProcess.purge(undefined, done);
      host.close(() => undefined);
    };
    expect(() => world.result(closing)).toThrow("this member stopped");
  });

  test.each([1, 2])("survives a power loss at every step, and can then be repeated (seed %i)", (seed) => {
    let steps = 0;
    for (let wasInterrupted = true; wasInterrupted; steps += 2) {
      const world = new World({ trailingEntries: 100 }, "a");
      world.supersede("g");
      world.supersede(NAME);
      world.remove(NAME);
      const purge = (done: () => void): void => void world.at("a").host.root.hostProcess.purge(undefined, done);
      wasInterrupted = world.cutPower("a", steps + seed - 1, purge, seed);
      expect(world.values("a", "g")).toEqual(upTo(13));
      expect(world.at("a").virtualDisk.paths.filter((path) => /damaged|aside/.test(path))).toEqual([]);
      expect(world.purge().outOfReach).toEqual([]);
      expect([world.holding(SECRET), world.holding(NAME)]).toEqual([[], []]);
    }
    expect(steps).toBeGreaterThan(100);
  });
});

describe("without a call", () => {
  test("a day removes a superseded value and a removed group, and an idle cluster then leaves its disks alone", () => {
    const world = new World({ ...SLOW, trailingEntries: 100 });
    world.supersede("kept");
    world.run(12.1 * HOUR_MS);
    world.supersede(NAME);
    world.remove(NAME);
    world.supersede("moved", ["a", "c"]);
    world.note("moved", 14, SECRET);
    world.changeGroup("a", "moved", { remove: "c" });
    world.note("moved", 15, "withdrawn");
    expect(world.holding(SECRET, "c")).not.toEqual([]);
    world.run(24 * HOUR_MS);
    expect([world.holding(SECRET), world.holding(NAME)]).toEqual([[], []]);
    const { operations } = world;
    world.run(48 * HOUR_MS);
    expect(world.operations).toBe(operations);
  });

  test("restarts do not postpone the purge", () => {
    const world = new World({ ...DEFAULT_LOG, purgePeriodMs: 64_000 }, "a");
    world.supersede("g");
    for (let seconds = 0; seconds < 60; seconds += 10) {
      world.restart("a");
      world.run(10_000);
    }
    expect(world.holding(SECRET)).toEqual([]);
  });

  /** Restarts host a, and closes it as soon as it is open. Returns the milliseconds that closing took. */
  async function runBriefly(world: World, purgedAt: string | null): Promise<number> {
    world.hasWallClock = true;
    world.kill("a");
    if (purgedAt !== null) world.finish(replaceFile(world.at("a").virtualDisk.mount(), "purged", Buffer.from(purgedAt)));
    world.restart("a");
    const { host } = world.at("a");
    const began = world.now;
    let stoppedAt = Number.NaN;
    host.root.whenStopped.add(() => {
      stoppedAt = world.now;
    });
    await world.settle(createHostApi(host).close({ handOver: false }));
    return (stoppedAt - began) * 1000;
  }

  test("an overdue purge starts at startup, and close waits for it", async () => {
    const world = new World({ ...DEFAULT_LOG, purgePeriodMs: 64_000 }, "a");
    world.supersede("g");
    expect(await runBriefly(world, null)).toBeLessThan(250);
    expect(world.holding(SECRET)).not.toEqual([]);
    // Virtual time passes only while something is scheduled.
    world.scheduler.schedule(40_000_000, () => undefined);
    world.run(40_000);
    await runBriefly(world, null);
    expect([world.holding(SECRET), world.warnings("a")]).toEqual([[], expect.not.stringContaining("purge")]);
  });

  test.each(["9000000000000", "damaged"])("a stored time of %s makes a purge due", async (purgedAt) => {
    const world = new World(DEFAULT_LOG, "a");
    world.supersede("g");
    await runBriefly(world, purgedAt);
    expect(world.holding(SECRET)).toEqual([]);
  });

  test("close waits only a second, and warns, and the next start purges", async () => {
    const world = new World(DEFAULT_LOG);
    world.supersede("g");
    for (const name of "bc") world.kill(name);
    expect(await runBriefly(world, "damaged")).toSatisfy((ms: number) => ms >= 1000 && ms < 1300);
    expect(world.warnings("a")).toContain("closed before its automatic purge had finished");
    for (const name of "bca") world.restart(name);
    world.run(10_000);
    expect(world.holding(SECRET, "a")).toEqual([]);
  });

  test("a member that returns late also erases what was deleted while it was down", () => {
    const world = new World({ ...DEFAULT_LOG, purgePeriodMs: 640_000 });
    world.create("a", "g");
    world.note("g", 1, SECRET);
    world.values("c", "g");
    world.run(50_000);
    world.kill("c");
    world.note("g", 2, "withdrawn");
    world.run(330_000);
    world.hasWallClock = true;
    world.restart("c");
    world.run(10_000);
    expect(world.holding(SECRET, "c")).toEqual([]);
  });

  test("a scrub that could not finish is reported, and repeated within the period", () => {
    const world = new World({ ...DEFAULT_LOG, purgePeriodMs: 64_000 }, "a");
    world.supersede("g");
    const { virtualDisk } = world.at("a");
    virtualDisk.capacity = virtualDisk.usedBytes;
    world.until("the warning", () => world.warnings("a").includes("superseded data is still on disk"));
    virtualDisk.capacity = Number.POSITIVE_INFINITY;
    world.run(16_000);
    expect(world.holding(SECRET)).toEqual([]);
  });
});

describe("objects", () => {
  const user = defineMachine({
    version: 1,
    initial: { notes: [] as string[] },
    commands: { add: (state, text: string) => state.notes.push(text), take: (state) => state.notes.pop() },
  });

  const CASES = HOMES.flatMap((home) => ["purge", "a day"].map((how) => [how, home] as const));

  test.each(CASES)(
    "%s removes a removed object, a deleted value and the result of an expired key from a %s",
    async (how, home) => {
      storeObjectsIn(home);
      const world = new World({ ...SLOW, ...DEFAULT_LOG, objects: { user } });
      world.until("the hosts are ready", () => world.hosts.every(({ host }) => host.root.running !== null));
      const { objects } = createHostApi(world.at("a").host) as unknown as RaftHost<Ledger, { user: typeof user }>;
      const patient = { timeoutMs: HOUR_MS };
      for (const name of [NAME, "bob"]) await world.settle(objects.user(name, patient).add(SECRET));
      await world.settle(objects.user.remove(NAME, patient));
      expect(await world.settle(objects.user("bob", { ...patient, key: "old" }).take())).toBe(SECRET);
      world.run(0.8 * HOUR_MS);
      const repeat = () => world.settle(objects.user("bob", { ...patient, key: "new" }).add("kept"));
      await repeat();
      // A key lasts for an hour, and is swept within a further quarter.
      world.run(0.5 * HOUR_MS);
      for (const text of [SECRET, NAME]) expect(world.holding(text).length).toBeGreaterThanOrEqual(3);
      const keysLeft = ["a", "b", "c"].map((name): unknown => expect.stringMatching(`^${name} session group .*with a key`));
      if (how === "purge") expect([found(world.purge()), await repeat()]).toEqual([keysLeft, 1]);
      else world.run(24 * HOUR_MS);
      expect([world.holding(SECRET), world.holding(NAME)]).toEqual([[], []]);
      // The last key expires, and the scrubs end.
      world.run(26 * HOUR_MS);
      expect(world.holding(":addnew")).toEqual([]);
      const { operations } = world;
      world.run(24 * HOUR_MS);
      expect(world.operations).toBe(operations);
    },
  );
});
