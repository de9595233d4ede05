/**
 * Which configuration applies (dissertation section 4.1). A node uses the latest one in its log, committed or not, and falls back
 * to the previous one after a truncation. A snapshot has the configuration at its last entry, never a newer one.
 */
import { describe, expect, test } from "vitest";
import { type Configuration, decodeConfiguration, encodeConfiguration } from "../../src/core/index.js";
import { configurationOf } from "./golden-cluster.js";
import { ABC, command, configurationEntry, hears, noop, settle, snapshotAt, startCore } from "./one-core.js";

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

test("a restarted node ignores the configuration entries that its snapshot covers", () => {
  const raft = startCore({
    hardState: { currentTerm: 1, votedFor: null, commitIndex: 1 },
    entries: [configurationEntry(1, 1, ["a", "b"])],
    snapshot: snapshotAt(1, 1),
  });
  expect(raft.configuration).toEqual(ABC);
});

describe("the encoding of a configuration", () => {
  const ids = (count: number): string[] => Array.from({ length: count }, (_, index) => `m${index}`);
  const staged = { promote: ["d"], remove: [], demote: ["c"] };
  const withMembers = (...members: readonly (readonly [id: string, name: string])[]): Configuration => ({
    ...configurationOf(members.map(([id]) => id)),
    members: members.map(([id, name]) => ({ id, name, address: "" })),
  });

  test.each<[string, Configuration]>([
    ["a staged demotion", { ...configurationOf(["a", "b", "c"], ["d"]), staged }],
    ["the maximum number of members", configurationOf(ids(64))],
    ["the longest ID and name", withMembers(["i".repeat(81), "n".repeat(64)])],
  ])("preserves %s", (_what, configuration) => {
    expect(decodeConfiguration(encodeConfiguration(configuration))).toEqual(configuration);
  });

  test.each<[string, Configuration]>([
    ["too many members", configurationOf(ids(65))],
    ["no voter", configurationOf([], ["a"])],
    ["a voter that is also a learner", configurationOf(["a"], ["a"])],
    ["an empty ID", withMembers(["", "a"])],
    ["an empty name", withMembers(["a", ""])],
    ["a repeated ID, which would vote twice", withMembers(["a", "a"], ["a", "b"])],
    ["a repeated name", withMembers(["a", "a"], ["b", "a"])],
    ["unsorted members", withMembers(["b", "b"], ["a", "a"])],
    ["a staged change that waits for no learner", { ...ABC, staged: { ...staged, promote: [] } }],
    ["a staged change during joint consensus", { ...configurationOf(["a", "c"], ["d"], ["b"]), staged }],
  ])("is invalid with %s", (_what, configuration) => {
    expect(decodeConfiguration(encodeConfiguration(configuration))).toBeNull();
  });
});
