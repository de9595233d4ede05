/**
 * Which configuration applies (dissertation section 4.1). A node uses the latest one in its log, committed or not, and falls back
 * to the previous one after a truncation. A snapshot has the configuration at its last entry, never a newer one.
 */
import { expect, test } from "vitest";
import { command, configurationEntry, hears, noop, settle, snapshotAt, startCore } from "./one-core.js";

test("a restarted node uses the latest configuration in its log, even if it is uncommitted", () => {
  const raft = startCore({
    hardState: { currentTerm: 2, votedFor: null, commitIndex: 1 },
    entries: [noop(1, 1), configurationEntry(2, 2, ["a", "b"]), configurationEntry(3, 2, ["a", "b", "c", "d"])],
  });
  expect(raft.configuration.voters).toEqual(["a", "b", "c", "d"]);
});

test("a snapshot has the configuration at its own index, however many changes follow", () => {
  const raft = startCore({
    hardState: { currentTerm: 1, votedFor: null, commitIndex: 3 },
    entries: [noop(1, 1), configurationEntry(2, 1, ["a", "b"]), command(3, 1), configurationEntry(4, 1, ["a", "b", "c", "d"])],
  });
  expect(raft.configurationAt(1).configuration.voters).toEqual(["a", "b", "c"]);
  expect(raft.configurationAt(3)).toMatchObject({ index: 2, configuration: { voters: ["a", "b"] } });
  expect(raft.configurationAt(4)).toMatchObject({ index: 4, configuration: { voters: ["a", "b", "c", "d"] } });
});

test("compaction keeps the configuration that applies again if a newer one is truncated", () => {
  const raft = startCore({
    hardState: { currentTerm: 1, votedFor: null, commitIndex: 3 },
    entries: [noop(1, 1), configurationEntry(2, 1, ["a", "b"]), command(3, 1), configurationEntry(4, 1, ["a", "b", "c", "d"])],
  });
  settle(raft);
  const { index: configurationIndex, configuration } = raft.configurationAt(3);
  raft.snapshotTaken(0, { ...snapshotAt(3, 1, configuration), configurationIndex });
  expect(raft.compact(0, 3)).toEqual({ index: 3, term: 1 });
  expect(raft.configuration.voters).toEqual(["a", "b", "c", "d"]);
  hears(raft, "b", {
    type: "AppendEntries",
    term: 2,
    prevLogIndex: 3,
    prevLogTerm: 1,
    entries: [command(4, 2)],
    leaderCommit: 3,
    leases: false,
  });
  expect(raft.failed).toBe(false);
  expect(raft.configuration.voters).toEqual(["a", "b"]);
});
