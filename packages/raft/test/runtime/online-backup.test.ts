/** Backing up a running node while its snapshots change. */
import { expect, test } from "vitest";
import { BackupReader } from "../../src/runtime/group/snapshots/backup-file.js";
import type { BackupSource } from "../../src/runtime/group/snapshots/online-backup.js";
import { BytesDisk, flip } from "./log/bytes-disk.js";
import { ListMachine, NodeBench } from "./node-bench.js";

/** Serializes the same state differently each time, into more bytes than one read returns. */
class SignedList extends ListMachine {
  #written = 0;

  override snapshot(): Iterable<Uint8Array> {
    this.#written += 1;
    return Array.from({ length: 8 }, () => new Uint8Array(20_000).fill(this.#written));
  }
}

test("a backup fails if its snapshot is rewritten while it is read", () => {
  const disk = new BytesDisk();
  const options = { snapshotLogEntries: 5, trailingEntries: 0, stateMachine: () => new SignedList() };
  const bench = new NodeBench(disk, ["a", "b", "c"], options);
  bench.found();
  bench.lead();
  const { currentTerm: term } = bench.host.status();
  const agree = (): void => {
    const { lastLogIndex: matchIndex } = bench.host.status();
    const answer = { type: "AppendEntriesResponse", term, success: true, prevLogIndex: 0, hintIndex: 0, hintTerm: 0 } as const;
    bench.hears("b", { ...answer, matchIndex });
  };
  agree();
  const writeAndAgree = (): void => {
    bench.propose(1);
    bench.clock.run();
    agree();
  };
  bench.until(() => bench.host.status().snapshotIndex >= Math.max(10, bench.host.status().lastApplied), writeAndAgree);

  let source: BackupSource | null = null;
  bench.host.openBackup("2030-01-01T00:00:00Z", (error, opened) => {
    expect(error).toBeNull();
    source = opened;
  });
  bench.clock.run();
  const round = bench.said("Heartbeat").at(-1);
  bench.hears("b", {
    type: "HeartbeatResponse",
    term,
    readRound: round?.type === "Heartbeat" ? round.readRound : 0,
    grantsLease: false,
  });
  const backup = source as BackupSource | null;
  const reader = new BackupReader();
  const failures: string[] = [];
  const next = (): boolean => {
    let goesOn = false;
    backup?.next((error, bytes) => {
      if (error !== null) failures.push(error.message);
      if (bytes !== null) reader.push(bytes);
      goesOn = bytes !== null;
    });
    return goesOn;
  };
  expect([next(), next()]).toEqual([true, true]);

  // The file is damaged behind what was read. A follower that is sent it makes the node notice, and write it anew.
  const path = [...disk.files.keys()].findLast((each) => each.endsWith(".snapshot")) ?? "";
  flip(disk.bytesOf(path), 100_000);
  bench.connect("c");
  bench.hears("c", { type: "HeartbeatResponse", term, readRound: 0, grantsLease: false });
  expect(bench.events).toContainEqual(expect.objectContaining({ message: expect.stringContaining("a new snapshot") }));

  while (next());
  expect(failures).toEqual([expect.stringContaining("take the backup again")]);
});

test("a snapshot that a backup finds corrupt is rewritten, so the next backup succeeds even without new writes", () => {
  const disk = new BytesDisk();
  const bench = new NodeBench(disk, ["a"], { snapshotLogEntries: 5, stateMachine: () => new SignedList() });
  bench.lead();
  const write = (): void => {
    bench.propose(1);
    bench.clock.run();
  };
  bench.until(() => bench.host.status().snapshotIndex >= bench.host.status().lastApplied, write);
  const path = [...disk.files.keys()].findLast((each) => each.endsWith(".snapshot")) ?? "";
  flip(disk.bytesOf(path), 100_000);
  const backup = (): string => {
    const reader = new BackupReader();
    let failure: string | null = null;
    bench.host.openBackup("2030-01-01T00:00:00Z", (_error, source) => {
      const next = (): void =>
        source?.next((error, bytes) => {
          failure ??= error?.message ?? null;
          if (bytes === null) return source.close();
          reader.push(bytes);
          next();
        });
      next();
    });
    bench.clock.run();
    return failure ?? `whole, up to ${reader.finish().last.index}`;
  };
  expect(backup()).toContain("take the backup again");
  expect(backup()).toBe(`whole, up to ${bench.host.status().lastApplied}`);
});

/** Opens a backup, and reads all of it once it is open. */
function backUp(bench: NodeBench, isLocal: boolean): { lastIndex?: number; error?: string } {
  const outcome = {};
  const reader = new BackupReader();
  const read = (error: Error | null, source: BackupSource | null): void => {
    if (source === null) return void Object.assign(outcome, { error: error?.message });
    source.next((failure, bytes) => {
      if (bytes === null && failure === null) return void Object.assign(outcome, { lastIndex: reader.finish().last.index });
      if (bytes !== null) reader.push(bytes);
      read(failure, failure === null ? source : null);
    });
  };
  bench.host.openBackup("", read, isLocal);
  bench.clock.run();
  return outcome;
}

test("only a local backup includes an entry that is not known to be committed", () => {
  const bench = new NodeBench(new BytesDisk(), ["a", "b", "c"]);
  bench.found();
  bench.lead();
  const { currentTerm: term, lastLogIndex: matchIndex } = bench.host.status();
  bench.hears("b", {
    type: "AppendEntriesResponse",
    term,
    success: true,
    prevLogIndex: 0,
    hintIndex: 0,
    hintTerm: 0,
    matchIndex,
  });
  bench.propose(1);
  const ordinary = backUp(bench, false);
  const round = bench.said("Heartbeat").at(-1);
  const readRound = round?.type === "Heartbeat" ? round.readRound : 0;
  bench.hears("b", { type: "HeartbeatResponse", term, readRound, grantsLease: false });
  expect([ordinary, backUp(bench, true)]).toEqual([{ lastIndex: matchIndex }, { lastIndex: matchIndex + 1 }]);
});

test("a member that has no entries yet refuses a local backup", () => {
  const bench = new NodeBench(new BytesDisk(), ["a", "b", "c"]);
  bench.found();
  expect(backUp(bench, true).error).toContain("has no data yet");
});

test("a member that has applied nothing takes a local backup of its log, unless it has failed", () => {
  const bench = new NodeBench(new BytesDisk(), ["a", "b", "c"]);
  bench.found();
  const entries = [{ index: 1, term: 1, type: "command", data: Uint8Array.of(1) }] as const;
  bench.hears("b", { type: "AppendEntries", term: 1, prevLogIndex: 0, prevLogTerm: 0, entries, leaderCommit: 0, leases: false });
  expect(backUp(bench, true)).toEqual({ lastIndex: 1 });
  bench.host.fail("its state has diverged");
  expect(backUp(bench, true).error).toContain("its state has diverged");
});
