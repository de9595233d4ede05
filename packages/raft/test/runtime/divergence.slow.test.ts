/** Members compare their results, report where they diverged, and stop reporting once they are repaired. */
import { serialize } from "node:v8";
import { afterEach, assert, describe, expect, test, vi } from "vitest";
import { BLOCK_ENTRIES, REMEMBERED_BLOCKS } from "../../src/runtime/group/divergence/applied-checksums.js";
import { ResultChecksums, UNKNOWN } from "../../src/runtime/group/divergence/result-checksums.js";
import type { WantedChange } from "../../src/runtime/group/membership/membership.js";
import { submitChange, submitTransfer } from "../../src/runtime/group/requests.js";
import { openClientSession } from "../../src/runtime/group/sessions/client-session.js";
import { type CommittedEntry, type Divergence, type RaftNodeOptions, withChecksums } from "../../src/runtime/index.js";
import { Tally, VirtualNodes } from "./virtual-nodes.js";

const NAMES = ["a", "b", "c"];

/** A changed rule: the third command counts twice. */
class Changed extends Tally {
  override apply(entries: readonly CommittedEntry[]): readonly Uint8Array[] {
    return entries.flatMap((entry) => {
      if (this.count === 2) this.count += 1;
      return super.apply([entry]);
    });
  }
}

/** Three nodes, each of which can be restarted with another program. */
class Cluster extends VirtualNodes {
  readonly #overrides: Map<string, Partial<RaftNodeOptions<Tally>>>;

  constructor(options: Partial<RaftNodeOptions<Tally>> = {}, programs: Record<string, () => Tally> = {}) {
    const overrides = new Map(Object.entries(programs).map(([name, stateMachine]) => [name, { stateMachine }]));
    super(NAMES, options, (name) => overrides.get(name) ?? {});
    this.#overrides = overrides;
    this.lead();
  }

  restart(name: string, stateMachine: () => Tally, more: Partial<RaftNodeOptions<Tally>> = {}): void {
    if (this.node(name).clock.isAlive) this.kill(name);
    this.#overrides.set(name, { stateMachine, ...more });
    this.start(name);
    this.run(4000);
  }

  /** Returns the index of the last command. */
  write(count: number): number {
    const outcomes = Array.from({ length: count }, () => this.propose(this.lead()));
    this.until("the writes", () => outcomes.every(({ settled }) => settled !== null));
    this.run(500);
    return outcomes.at(-1)?.settled?.result?.index ?? Number.NaN;
  }

  transferTo(name: string): void {
    submitTransfer(this.node(name).host, name, undefined, () => undefined);
    this.until(`${name} leads`, () => this.leader === name);
    this.run(500);
  }

  change(wanted: WantedChange): void {
    const errors: unknown[] = [];
    const options = { expectedIndex: null, timeoutMs: undefined, onProgress: null, untilCommitted: false };
    submitChange(this.node("a").host, wanted, options, (error) => errors.push(error));
    this.until("the change", () => errors.length > 0);
    assert.deepEqual(errors, [null]);
    this.run(500);
  }

  expectEverywhere(divergences: readonly Divergence[], names = NAMES): void {
    for (const name of names) {
      const status = this.node(name).host.status();
      const warnings = status.warnings.filter((warning) => warning.includes("diverged"));
      assert.deepEqual([status.state, status.divergences, warnings.length], ["running", divergences, divergences.length], name);
    }
  }

  expectNoAlarm(): void {
    assert.isEmpty(this.nodes.flatMap(({ events }) => events.filter(({ type }) => type === "diverged")));
  }
}

const right = (): Tally => new Tally();
const changed = (): Tally => new Changed();
const C_DIFFERS = [["a", "b"], ["c"]];

afterEach(() => {
  vi.restoreAllMocks();
});

describe("detection", () => {
  test.each(NAMES)("three commands are enough for every member to name the command and the members (%s leads)", (leader) => {
    const cluster = new Cluster({}, { c: changed });
    cluster.transferTo(leader);
    cluster.write(2);
    cluster.expectNoAlarm();
    const index = cluster.write(1);
    cluster.write(600);
    cluster.expectEverywhere([{ index, sides: C_DIFFERS }]);
    for (const { events, host } of cluster.nodes) {
      const alarms = events.filter(({ type }) => type === "diverged");
      expect(alarms.at(-1)).toEqual({ type: "diverged", index, sides: C_DIFFERS });
      expect(alarms.length).toBeLessThanOrEqual(2);
      expect(host.status().warnings.join()).toContain(`the command at index ${index} had different effects on [a, b] and [c]`);
    }
  });

  test("finds a member that replays an old command differently, far back in the log", () => {
    /** Only the third result differs. */
    class Once extends Tally {
      override apply(entries: readonly CommittedEntry[]): readonly Uint8Array[] {
        return entries.flatMap((entry) => super.apply([entry]).map((result) => (this.count === 3 ? Uint8Array.of(0) : result)));
      }
    }
    const cluster = new Cluster();
    cluster.transferTo("a");
    const index = cluster.write(3);
    cluster.write((REMEMBERED_BLOCKS + 2) * BLOCK_ENTRIES);
    cluster.restart("c", () => new Once());
    cluster.expectEverywhere([{ index, sides: C_DIFFERS }]);
  });

  test("compares members that started from different snapshots within one block", () => {
    class Forgetful extends Tally {
      override restore(): void {}
    }
    const cluster = new Cluster();
    cluster.write(5);
    cluster.restart("c", right, { snapshotLogEntries: 1 });
    cluster.restart("c", () => new Forgetful());
    cluster.expectNoAlarm();
    const index = cluster.write(1);
    cluster.expectEverywhere([{ index, sides: C_DIFFERS }]);
  });

  test("a leader compares checksums that arrive before it has applied their commands", () => {
    const cluster = new Cluster();
    cluster.transferTo("a");
    const index = cluster.write(1) + 1;
    const [leader, follower] = ["a", "c"].map((name) => cluster.node(name).host.running);
    const early = new ResultChecksums();
    early.add([{ index, term: 1, data: new Uint8Array() }], [Uint8Array.of(99)], 0);
    const run = early.runAfter(index - 1) ?? expect.unreachable();
    leader?.divergence.received(follower?.raft.id ?? "", { kind: "results", run });
    cluster.expectNoAlarm();
    cluster.write(1);
    expect(cluster.node("a").events).toContainEqual({ type: "diverged", index, sides: [["a"], ["c"]] });
  });

  test("a machine's own checksums reveal a state that no result shows", () => {
    const silent = (inner: Tally) => (): Tally =>
      Object.assign(new Tally(), {
        apply(entries: readonly CommittedEntry[]) {
          const counts = inner.apply(entries).map((result) => result[0] ?? 0);
          return withChecksums(
            Array.from(entries, () => new Uint8Array()),
            counts,
          );
        },
      });
    const cluster = new Cluster({}, { a: silent(right()), b: silent(right()), c: silent(changed()) });
    const index = cluster.write(3);
    cluster.expectEverywhere([{ index, sides: C_DIFFERS }]);
  });

  test("the warning outlasts the log, leader changes and a rolling restart", () => {
    const cluster = new Cluster({ snapshotLogEntries: 10, trailingEntries: 5 }, { c: changed });
    const index = cluster.write(3);
    cluster.write(30);
    for (const name of NAMES) {
      cluster.transferTo(name);
      cluster.kill(name);
      cluster.run(4000);
      cluster.restart(name, right);
      cluster.expectEverywhere([{ index, sides: C_DIFFERS }]);
    }
  });
});

describe("no false alarm", () => {
  test("with restarts, installed snapshots, sessions and different batches", () => {
    const cluster = new Cluster({ snapshotLogEntries: 100, trailingEntries: 10 });
    let executed = 0;
    for (const name of [...NAMES, ...NAMES]) {
      cluster.kill(name);
      cluster.run(4000);
      openClientSession(cluster.node(cluster.lead()).host, {}, (_error, session) =>
        session?.propose(Uint8Array.of(1), undefined, (error) => {
          if (error === null) executed += 1;
        }),
      );
      cluster.write(executed % 2 === 0 ? 333 : 7);
      cluster.restart(name, right);
      cluster.write(3);
    }
    expect(executed).toBe(6);
    expect(cluster.nodes.flatMap(({ events }) => events).some(({ type }) => type === "snapshotRestored")).toBe(true);
    cluster.expectNoAlarm();
  });

  const returning = (result: (entries: readonly CommittedEntry[]) => readonly Uint8Array[]) => (): Tally =>
    Object.assign(new Tally(), { apply: result });
  const local = (name: string, checksum: number | null) =>
    returning((entries) =>
      withChecksums(
        entries.map(() => Buffer.from(name)),
        entries.map(() => checksum),
      ),
    );
  const serializing = (value: unknown) => returning((entries) => entries.map(() => serialize(value)));
  const named = (checksum: unknown) => (): Tally => Object.assign(new Tally(), { checksum, checksums: checksum });
  // The engine represents, and therefore serializes, this array differently from the literal [1].
  const preallocated = Object.assign([] as number[], { length: 1 }).fill(1);

  test.each<[string, Record<string, () => Tally>]>([
    ["results that differ by member, with equal checksums", { a: local("a", 7), b: local("b", 7), c: local("c", null) }],
    ["checksums on only one member, as in a rolling deploy", { c: local("c", 7) }],
    ["properties that happen to be called checksum", { a: named(1), b: named(() => expect.unreachable()), c: named([2]) }],
    ["equal results from v8.serialize", { a: serializing([1]), b: serializing([1]), c: serializing(preallocated) }],
  ])("with %s", (_what, programs) => {
    const cluster = new Cluster({}, programs);
    cluster.write(300);
    cluster.expectEverywhere([]);
    cluster.expectNoAlarm();
  });
});

describe("repair", () => {
  test.each(["a", "c"])("a restart with the fixed program replays the command and ends the warning (%s led)", (leader) => {
    const cluster = new Cluster({}, { c: changed });
    cluster.transferTo(leader);
    const index = cluster.write(3);
    cluster.restart("c", right);
    cluster.expectEverywhere([]);
    expect(cluster.node("b").events).toContainEqual({ type: "divergenceResolved", index });
  });

  test("a member whose snapshot is wrong is repaired by the guide's procedure, and not by a restart", () => {
    const cluster = new Cluster({ snapshotLogEntries: 10, trailingEntries: 5 }, { c: changed });
    cluster.transferTo("c");
    const index = cluster.write(3);
    cluster.write(30);
    cluster.transferTo("a");
    cluster.restart("c", right);
    cluster.expectEverywhere([{ index, sides: C_DIFFERS }]);

    cluster.change({ kind: "members", remove: ["c"] });
    cluster.expectEverywhere([], ["a", "b"]);
    cluster.kill("c");
    cluster.node("c").virtualDisk = cluster.emptyDisk("c");
    cluster.restart("c", right, { join: true });
    cluster.change({ kind: "members", add: [{ name: "c", address: "c:7000" }] });
    cluster.write(5);
    cluster.expectEverywhere([]);
    expect(cluster.nodes.map(({ host }) => host.running?.runner.machine.count)).toEqual([38, 38, 38]);
  });

  test("a member that installs the leader's snapshot agrees with the leader again", () => {
    const cluster = new Cluster({ snapshotLogEntries: 10, trailingEntries: 0 }, { c: changed });
    cluster.transferTo("a");
    const index = cluster.write(3);
    cluster.kill("c");
    cluster.run(4000);
    cluster.write(50);
    cluster.expectEverywhere([{ index, sides: C_DIFFERS }], ["a", "b"]);
    cluster.restart("c", changed);
    expect(cluster.node("c").events.map(({ type }) => type)).toContain("snapshotRestored");
    cluster.expectEverywhere([]);
  });
});

describe("checksums", () => {
  const of = (result: Uint8Array): number => {
    const checksums = new ResultChecksums();
    checksums.add([{ index: 1, term: 1, data: result }], [result], 0);
    return checksums.at(1);
  };

  test("cover every byte of a short result, and the length and both ends of a long one", () => {
    for (const length of [1, 15, 16, 17, 67, 127, 128, 10_001]) {
      const offsets = Array.from({ length }, (_, offset) => offset).filter((offset) => offset < 64 || offset >= length - 64);
      const variants = offsets.map((offset) => new Uint8Array(length).fill(1, offset, offset + 1));
      const all = [new Uint8Array(length), new Uint8Array(length + 1), ...variants];
      expect(new Set(all.map(of)).size).toBe(all.length);
    }
  });

  test("are kept for the whole log, and for the most recent blocks before it", () => {
    const checksums = new ResultChecksums();
    const add = (block: number, logStart: number): void =>
      checksums.add([{ index: block * BLOCK_ENTRIES, term: 1, data: new Uint8Array() }], [undefined], logStart);
    const blocks = Array.from({ length: 3 * REMEMBERED_BLOCKS }, (_, index) => index + 1);
    const kept = (): number => blocks.filter((block) => checksums.at(block * BLOCK_ENTRIES) !== UNKNOWN).length;
    for (const block of blocks.slice(0, -1)) add(block, 0);
    expect(kept()).toBe(blocks.length - 1);
    add(blocks.length, checksums.last);
    expect(kept()).toBe(REMEMBERED_BLOCKS);
  });
});
