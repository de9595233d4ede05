/** When a recovery is refused, what its plan tells the operator, and whether the next start applies a prepared one. */
import { describe, expect, test } from "vitest";
import { hexadecimal } from "../../../src/runtime/cluster-id.js";
import { openSnapshots } from "../../../src/runtime/group/snapshots/snapshot-store.js";
import { memberId } from "../../../src/runtime/member-id.js";
import {
  decideAtStart,
  endText,
  type FoundRecovery,
  NODE_FILES,
  OLD_END,
  SWAP_MARKER,
  witnessOfLeader,
} from "../../../src/runtime/offline/in-place-decisions.js";
import { planRecovery, recoverDirectory } from "../../../src/runtime/offline/recover.js";
import { type ScannedDirectory, scanDirectory } from "../../../src/runtime/offline/scan-directory.js";
import { BLOCK_PATH } from "../../../src/runtime/process/block.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { configurationOf } from "../../core/golden-cluster.js";
import { configurationEntry, snapshotAt } from "../../core/one-core.js";
import { runSync, STOPPED_CLOCK } from "../../sim/crash-points/run-sync.js";
import { BytesDisk, flipEntry } from "../log/bytes-disk.js";
import { entry, OWNER, open, state } from "../log/log-harness.js";

describe("the plan of a recovery", () => {
  /** The entries up to 2 are committed, and entry 4 removes this member. */
  function survivor(): BytesDisk {
    const disk = new BytesDisk();
    const voters = [memberId(OWNER.name, OWNER.incarnation), "b"];
    open(disk).append(state(2, null, 2), [
      configurationEntry(1, 1, voters),
      entry(2, 1),
      entry(3, 2),
      configurationEntry(4, 2, ["b"]),
    ]);
    return disk;
  }

  function plan(disk: BytesDisk, dropAfter: number | null, more: Partial<ScannedDirectory> = {}) {
    return planRecovery(
      { ...runSync(() => scanDirectory(disk)), ...more },
      { name: "d", address: "d:7000", token: "", dropAfter },
    );
  }

  test.each([
    [1, { last: { term: 1 }, knownCommitted: 1, dropped: { first: 2, last: 4, committed: true }, wasVoter: true }],
    [2, { last: { term: 1 }, keptUnknown: null, dropped: { first: 3, last: 4, committed: false }, wasVoter: true }],
    [4, { last: { term: 2 }, keptUnknown: { first: 3, last: 4 }, dropped: null, wasVoter: false }],
  ])("says what is kept and lost if the entries after %i are dropped", (dropAfter, expected) => {
    expect(plan(survivor(), dropAfter)).toMatchObject(expected);
  });

  test("says that committed entries are lost if the commit index is beyond a lost end of the log", () => {
    const { dropped } = plan(survivor(), 4, { endIsLost: true, hardState: state(2, null, 6) });
    expect(dropped).toEqual({ first: 5, last: null, committed: true });
  });

  test("is carried out without leases, unless they were requested", () => {
    const target = new BytesDisk();
    const ports = { clock: STOPPED_CLOCK, random: new SeededRandom(1, 1) };
    runSync(() => recoverDirectory(survivor(), target, ports, { name: "d", address: "d:7000", token: "", dropAfter: null }));
    expect(runSync(() => scanDirectory(target)).configurations.at(-1)?.configuration.leases).toBe(false);
  });

  test("needs an owner, and either a log or a snapshot", () => {
    expect(() => plan(survivor(), null, { owner: null })).toThrow("there is nothing to recover");
    const disk = new BytesDisk();
    open(disk);
    expect(() => plan(disk, null)).toThrow("there is nothing to recover");
    const { store } = runSync(() => openSnapshots(disk, OWNER));
    store.begin(snapshotAt(5, 2, configurationOf(["a"]))).finish((error) => expect(error).toBeNull());
    expect(plan(disk, null).last).toEqual({ index: 5, term: 2 });
  });

  test("cannot keep an unreadable entry, and keeps a doubtful one only on request", () => {
    const disk = survivor();
    flipEntry(disk, -1);
    expect(() => plan(disk, 3)).toThrow("entry 3 cannot be read");
    const unsure = { first: 2, last: 2 };
    expect(() => plan(disk, null, { unsure })).toThrow("--drop-after 2 to keep them");
    expect([plan(disk, 2, { unsure }).unsure, plan(disk, 1, { unsure }).unsure]).toEqual([unsure, null]);
  });
});

describe("a recovery in place", () => {
  const last = { index: 4, term: 2 };
  const waiting = { oldEnd: endText(last), ageMs: 0, last };
  const swapping = { marker: SWAP_MARKER, waiting: null };

  test.each<[string, string, Partial<FoundRecovery>]>([
    ["begin", "nothing has changed", {}],
    ["begin", "only its marker was written", { marker: SWAP_MARKER }],
    ["stayBlocked", "the directory is blocked for another reason", { marker: "removed" }],
    ["discard", "a prepared file is missing", { prepared: ["log", "identity"] }],
    ["discard", "it was cancelled", { waiting: null }],
    ["discard", "it was cancelled after its marker was written", swapping],
    ["discard", "it was cancelled after an earlier recovery", { waiting: null, previous: [BLOCK_PATH] }],
    ["discard", "its files were deleted", { waiting: null, prepared: [] }],
    ["resume", "the swap was committed", { ...swapping, previous: [OLD_END] }],
    ["resume", "the old log has moved", { ...swapping, current: ["snapshots", "identity"] }],
    ["resume", "the new log has moved", { ...swapping, prepared: ["snapshots", "identity"] }],
    ["resume", "even the marker has moved", { waiting: null, prepared: [], previous: [BLOCK_PATH] }],
  ])("takes the step %s if %s", (kind, _when, found) => {
    expect(decideAtStart({ marker: null, current: NODE_FILES, prepared: NODE_FILES, previous: [], waiting, ...found }).kind).toBe(
      kind,
    );
  });

  test("is contradicted only by a server of the same cluster that has a leader", () => {
    const member = { ...OWNER, clusterId: Uint8Array.from({ length: 16 }, (_, index) => index) };
    const witness = { endpoint: "b", clusterId: hexadecimal(member.clusterId).slice(0, 16), hasLeader: true };
    expect(witnessOfLeader(member, [{ ...witness, hasLeader: false }, { ...witness, clusterId: "ff" }, witness])).toBe(witness);
  });
});
