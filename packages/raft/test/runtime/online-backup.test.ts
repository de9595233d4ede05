/** Backing up a running node while its snapshots change. */
import { expect, test } from "vitest";
import type { BackupSource } from "../../src/runtime/group/online-backup.js";
import { BackupReader } from "../../src/runtime/group/snapshots/backup-file.js";
import { BytesDisk, flip } from "./log/bytes-disk.js";
import { ListMachine, NodeHarness } from "./node-harness.js";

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
  const harness = new NodeHarness(disk, ["a", "b", "c"], options);
  harness.found();
  harness.lead();
  const { currentTerm: term } = harness.host.status();
  const agree = (): void => {
    const { lastLogIndex: matchIndex } = harness.host.status();
    const answer = { type: "AppendEntriesResponse", term, success: true, prevLogIndex: 0, hintIndex: 0, hintTerm: 0 } as const;
    harness.hears("b", { ...answer, matchIndex });
  };
  agree();
  const writeAndAgree = (): void => {
    harness.propose(1);
    harness.clock.run();
    agree();
  };
  harness.until(() => harness.host.status().snapshotIndex >= Math.max(10, harness.host.status().lastApplied), writeAndAgree);

  let source: BackupSource | null = null;
  harness.host.openBackup("2030-01-01T00:00:00Z", (error, opened) => {
    expect(error).toBeNull();
    source = opened;
  });
  harness.clock.run();
  const round = harness.said("Heartbeat").at(-1);
  harness.hears("b", {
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

  // Damage the unread part of the file. The node detects that when it sends the file to a follower, and rewrites it.
  const path = [...disk.files.keys()].findLast((each) => each.endsWith(".snapshot")) ?? "";
  flip(disk.bytesOf(path), 100_000);
  harness.connect("c");
  harness.hears("c", { type: "HeartbeatResponse", term, readRound: 0, grantsLease: false });
  expect(harness.events).toContainEqual(expect.objectContaining({ message: expect.stringContaining("a new snapshot") }));

  while (next());
  expect(failures).toEqual([expect.stringContaining("take the backup again")]);
});

test("a snapshot that a backup finds corrupt is rewritten, so the next backup succeeds even without new writes", () => {
  const disk = new BytesDisk();
  const harness = new NodeHarness(disk, ["a"], { snapshotLogEntries: 5, stateMachine: () => new SignedList() });
  harness.lead();
  const write = (): void => {
    harness.propose(1);
    harness.clock.run();
  };
  harness.until(() => harness.host.status().snapshotIndex >= harness.host.status().lastApplied, write);
  const path = [...disk.files.keys()].findLast((each) => each.endsWith(".snapshot")) ?? "";
  flip(disk.bytesOf(path), 100_000);
  const backup = (): string => {
    const reader = new BackupReader();
    let failure: string | null = null;
    harness.host.openBackup("2030-01-01T00:00:00Z", (_error, source) => {
      const next = (): void =>
        source?.next((error, bytes) => {
          failure ??= error?.message ?? null;
          if (bytes === null) return source.close();
          reader.push(bytes);
          next();
        });
      next();
    });
    harness.clock.run();
    return failure ?? `whole, up to ${reader.finish().last.index}`;
  };
  expect(backup()).toContain("take the backup again");
  expect(backup()).toBe(`whole, up to ${harness.host.status().lastApplied}`);
});

/** Opens a backup, and reads all of it once it is open. */
function backUp(harness: NodeHarness, isLocal: boolean): { lastIndex?: number; error?: string } {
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
  harness.host.openBackup("", read, isLocal);
  harness.clock.run();
  return outcome;
}

test("only a local backup includes an entry that is not known to be committed", () => {
  const harness = new NodeHarness(new BytesDisk(), ["a", "b", "c"]);
  harness.found();
  harness.lead();
  const { currentTerm: term, lastLogIndex: matchIndex } = harness.host.status();
  harness.hears("b", {
    type: "AppendEntriesResponse",
    term,
    success: true,
    prevLogIndex: 0,
    hintIndex: 0,
    hintTerm: 0,
    matchIndex,
  });
  harness.propose(1);
  const ordinary = backUp(harness, false);
  const round = harness.said("Heartbeat").at(-1);
  const readRound = round?.type === "Heartbeat" ? round.readRound : 0;
  harness.hears("b", { type: "HeartbeatResponse", term, readRound, grantsLease: false });
  expect([ordinary, backUp(harness, true)]).toEqual([{ lastIndex: matchIndex }, { lastIndex: matchIndex + 1 }]);
});

test("a member that has no entries yet refuses a local backup", () => {
  const harness = new NodeHarness(new BytesDisk(), ["a", "b", "c"]);
  harness.found();
  expect(backUp(harness, true).error).toContain("has no data yet");
});

test("a member that has applied nothing takes a local backup of its log, unless it has failed", () => {
  const harness = new NodeHarness(new BytesDisk(), ["a", "b", "c"]);
  harness.found();
  const entries = [{ index: 1, term: 1, type: "command", data: Uint8Array.of(1) }] as const;
  harness.hears("b", {
    type: "AppendEntries",
    term: 1,
    prevLogIndex: 0,
    prevLogTerm: 0,
    entries,
    leaderCommit: 0,
    leases: false,
  });
  expect(backUp(harness, true)).toEqual({ lastIndex: 1 });
  harness.host.fail("its state has diverged");
  expect(backUp(harness, true).error).toContain("its state has diverged");
});
