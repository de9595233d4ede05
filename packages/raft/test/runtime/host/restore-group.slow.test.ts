/** Local backups and restored groups, with a power loss at every disk operation. */

import { present, stride } from "@quorate/test-support";
import { describe, expect, test } from "vitest";
import { NO_CONFIGURATION } from "../../../src/core/membership/configuration.js";
import { encodeConfiguration } from "../../../src/core/membership/configuration-codec.js";
import { RaftError } from "../../../src/runtime/api/errors.js";
import { submitChange, submitProposal } from "../../../src/runtime/group/requests.js";
import { type ClientSession, openClientSession } from "../../../src/runtime/group/sessions/client-session.js";
import { relayCommand } from "../../../src/runtime/group/sessions/relay.js";
import type { SavedState } from "../../../src/runtime/group/snapshots/backup-file.js";
import { BodyReader } from "../../../src/runtime/group/snapshots/snapshot-body.js";
import { encodeCreate } from "../../../src/runtime/host/list/group-list.js";
import { standInId } from "../../../src/runtime/host/list/stand-in.js";
import { stateInDirectory } from "../../../src/runtime/offline/backup.js";
import { scanDirectory } from "../../../src/runtime/offline/scan-directory.js";
import { snapshotFolderOf } from "../../../src/runtime/process/group-folders.js";
import { perform, runTask } from "../../../src/runtime/task.js";
import { CHANGE, RecoveryWorld, restoreOn, upTo } from "./recovery-world.js";
import { commandOf, type Ledger } from "./virtual-hosts.js";

/** Kills a host, and returns what an offline backup of its directory would contain. */
function offlineState(world: RecoveryWorld, name: string, group?: string) {
  world.kill(name);
  return world.finish(stateInDirectory(world.at(name).virtualDisk.mount(), { uncommitted: true, group })).state;
}

/** A backup whose snapshot reads differently once it has been verified. */
function secondReadOf(backup: SavedState, body: NonNullable<SavedState["snapshot"]>["body"]): SavedState {
  const snapshot = present(backup.snapshot ?? undefined, "a snapshot");
  let reads = 0;
  return { ...backup, snapshot: { ...snapshot, body: (each) => (++reads === 1 ? snapshot.body : body)(each) } };
}

test("the backup of a crashed host needs a choice only for a group that has other voters", () => {
  const world = new RecoveryWorld("abc");
  world.fill("a", "alone", 2, ["a"]);
  world.fill("a", "shared", 2);
  world.kill("a");
  const backUp = (group: string) => world.finish(stateInDirectory(world.at("a").virtualDisk.mount(), { group }));
  const { state, leftOut } = backUp("alone");
  expect([state.entries.filter(({ type }) => type === "command").length, leftOut]).toEqual([2, null]);
  expect(() => backUp("shared")).toThrow("may contain acknowledged writes");
});

describe.each([
  ["in memory", null],
  ["on disk", (_group: string, id: number) => String(id)],
])("with the state %s", (_where, pathOf) => {
  /** Host a has lost its peers and has been killed, so it no longer knows that its last write was committed. */
  function survivor(count: number): RecoveryWorld {
    const world = new RecoveryWorld("abc", pathOf);
    world.fill("a", "g", count);
    world.kill("b");
    world.kill("c");
    world.cutPower("a", 0, () => undefined);
    return world;
  }

  function backupOf(count: number) {
    const world = survivor(count);
    return world.finish(world.localBackup("a", "g"));
  }

  test.each([1, 4, 12])("a survivor's backup has all %d acknowledged writes, and the restored group grows", (count) => {
    const world = new RecoveryWorld("abc", pathOf);
    world.restore("b", "g", backupOf(count));
    expect(world.node("b", "g").status().voters).toEqual(["b"]);
    world.changeGroup("b", "g", { add: "ac" });
    world.kill("b");
    for (const name of "ac") expect(world.values(name, "g")).toEqual(upTo(count));
    expect(["a", "b", "c"].map((name) => world.warnings(name))).toEqual(["", "", ""]);
  });

  test("a power loss during a local backup leaves the survivor with every write", () => {
    for (let step = 0, wasCut = true; wasCut; step += stride()) {
      const world = survivor(12);
      wasCut = world.cutPower("a", step, (done) => runTask(() => world.localBackup("a", "g"), done));
      const next = new RecoveryWorld("a", pathOf);
      next.restore("a", "g", world.finish(world.localBackup("a", "g")));
      expect(next.values("a", "g")).toEqual(upTo(12));
    }
  });

  test("after a power loss, a restored group is complete, or absent and can be restored from another backup", () => {
    const [first, second] = [backupOf(12), backupOf(7)];
    const seen = new Set<string>();
    for (const seed of upTo(3))
      for (let step = 0, wasCut = true; wasCut; step += stride()) {
        const world = new RecoveryWorld("a", pathOf);
        world.fill("a", "other", 2);
        wasCut = world.cutPower("a", step, (done) => runTask(() => restoreOn(world.at("a").host, "g", first), done), seed);
        world.run(5000);
        const isComplete = world.at("a").host.find("g") !== null;
        seen.add(isComplete ? "complete" : "absent");
        // What was written for an attempt that has failed is deleted.
        const folders = world.at("a").virtualDisk.paths.flatMap((path) => /^groups\/(\w{8})\//.exec(path)?.[1] ?? []);
        if (!isComplete)
          expect(folders.filter((folder) => Number.parseInt(folder, 16) !== world.node("a", "other").number)).toEqual([]);
        if (isComplete || !wasCut) expect(() => world.restore("a", "g", second)).toThrow("a restore never overwrites data");
        else world.restore("a", "g", second);
        world.restart("a");
        expect([world.values("a", "g"), world.values("a", "other")]).toEqual([upTo(isComplete ? 12 : 7), upTo(2)]);
      }
    expect([...seen].sort()).toEqual(["absent", "complete"]);
  });

  test.each(["close", "remove"])("a %s at any step ends a restore with a RaftError", (interruption) => {
    const backup = backupOf(12);
    for (let step = 0, isLast = false; !isLast; step += stride()) {
      const world = new RecoveryWorld("a", pathOf);
      world.fill("a", "other", 1);
      const { host, virtualDisk: disk } = world.at("a");
      const [limit, outcomes] = [disk.operations + step, [] as unknown[]];
      runTask(
        () => restoreOn(host, "g", backup),
        (error) => outcomes.push(error),
      );
      world.until("the next step", () => outcomes.length > 0 || disk.operations >= limit);
      isLast = outcomes.length > 0;
      if (interruption === "close") world.result((done) => host.close(() => done(null, true)));
      else host.remove("g", {}, () => undefined);
      world.run(interruption === "close" ? 100 : 3000);
      expect(outcomes).toHaveLength(1);
      if (outcomes[0] !== null) expect(outcomes[0]).toBeInstanceOf(RaftError);
    }
  });

  test("a restore whose backup cannot be read any more changes nothing, and can be repeated", () => {
    const backup = backupOf(12);
    const world = new RecoveryWorld("a", pathOf);
    const unreadable = secondReadOf(backup, () => perform((done) => done(new Error("EIO"))));
    expect(() => world.restore("a", "g", unreadable)).toThrow(
      expect.objectContaining({ code: "failed", outcome: "not-executed", cause: new Error("EIO") }),
    );
    world.restore("a", "g", backup);
    expect(world.values("a", "g")).toEqual(upTo(12));
  });

  test("a clean close stores the commit index, and a power loss during it loses nothing", () => {
    for (let step = 0, wasCut = true; wasCut; step += stride()) {
      const world = new RecoveryWorld("abc", pathOf);
      world.fill("a", "g", 7);
      const { commitIndex } = world.node("a", "g").status();
      for (const name of "bc") world.kill(name);
      wasCut = world.cutPower("a", step, (done) => world.at("a").host.close(done));
      expect(world.node("a", "g").status()).toMatchObject({ lastLogIndex: commitIndex, ...(!wasCut && { commitIndex }) });
      world.kill("a");
      const { findings } = world.finish(scanDirectory(world.at("a").virtualDisk.mount()));
      expect(findings.filter(({ degree }) => degree === "damage")).toEqual([]);
    }
  });
});

test("a copy never lists the members of the original, even if its backup has configuration entries", () => {
  const world = new RecoveryWorld("abc");
  world.fill("a", "g", 6);
  const backup = world.finish(world.localBackup("a", "g"));
  const last = { ...backup.last, index: backup.last.index + 1 };
  const data = encodeConfiguration(world.node("a", "g").running?.raft.configuration ?? NO_CONFIGURATION);
  world.restore("a", "copy", { ...backup, entries: [...backup.entries, { ...last, type: "configuration", data }], last });
  for (const index of [backup.last.index, last.index])
    expect(world.node("a", "copy").running?.raft.configurationAt(index).configuration.members).toHaveLength(1);
  world.write("a", "copy", 7);
  expect([world.values("a", "copy"), world.values("b", "g")]).toEqual([upTo(7), upTo(6)]);
});

test("a host without a restored group's data does not mistake it for an interrupted restore", () => {
  const world = new RecoveryWorld("abc");
  world.fill("a", "g", 2);
  const backup = world.finish(world.localBackup("a", "g"));
  world.restore("a", "copy", backup);
  expect(() => world.restore("b", "copy", backup)).toThrow(expect.objectContaining({ reason: "groupExists" }));
  expect(() => world.finish(world.localBackup("b", "copy"))).toThrow("b is not a member");
  expect(world.values("a", "copy")).toEqual(upTo(2));
});

test("a restore refuses the database of a removed group, and can be repeated without it", () => {
  let path = "old";
  const world = new RecoveryWorld("a", () => path);
  world.fill("a", "g", 2);
  const backup = world.finish(world.localBackup("a", "g"));
  world.write("a", "g", 3);
  world.result((done) => world.at("a").host.remove("g", {}, done));
  expect(() => world.restore("a", "g", backup)).toThrow("include the group's id in its path");
  path = "empty";
  world.restore("a", "g", backup);
  expect(world.values("a", "g")).toEqual(upTo(2));
});

test.each([0, 2])("another host does not bring the database of a removed group into a restored one (%d restarts)", (restarts) => {
  let path = "old";
  const world = new RecoveryWorld("abc", () => path);
  world.fill("b", "g", 2, ["b"]);
  const backup = world.finish(world.localBackup("b", "g"));
  world.write("b", "g", 99);
  world.result((done) => world.at("a").host.remove("g", {}, done));
  world.restore("a", "g", backup);
  submitChange(world.node("a", "g"), { kind: "members", add: [{ name: "b", address: "b:7000" }] }, CHANGE, () => undefined);
  world.run(1000);
  expect(world.warnings("b")).toContain("move that storage aside");
  for (const _ of upTo(restarts)) world.restart("b");
  expect(world.at("b").host.find("g")?.node.isUp).not.toBe(true);
  path = "empty";
  if (restarts > 0) world.restart("b");
  world.until("b votes", () => world.node("a", "g").status().voters.includes("b"));
  world.write("a", "g", 3);
  expect(world.values("b", "g")).toEqual(upTo(3));
});

test("a member that has lost its snapshots is reported by group, and refuses a local backup", () => {
  const world = new RecoveryWorld("abc");
  world.fill("a", "g", 22);
  world.create("a", "busy");
  for (const value of upTo(20)) world.write("a", "busy", value, 8000);
  for (const name of "abc") world.kill(name);
  const disk = world.at("a").virtualDisk;
  for (const path of disk.paths.filter((each) => each.startsWith(snapshotFolderOf(world.node("a", "g").number))))
    disk.damage(path, (bytes) => bytes.fill(255, bytes.length - 20));
  const { groups, findings } = world.finish(scanDirectory(disk.mount()));
  expect(groups).toMatchObject([
    { name: "g", verdict: "damage" },
    { name: "busy", verdict: "note" },
  ]);
  expect(findings).toContainEqual(expect.objectContaining({ degree: "damage", place: expect.stringMatching(/^group "g", /) }));
  world.restart("a");
  expect(() => world.finish(world.localBackup("a", "g"))).toThrow("waiting for a repair");
});

describe("a restore", () => {
  function start(leases = false) {
    const world = new RecoveryWorld("a", null, leases);
    world.fill("a", "g", 2);
    return { world, backup: world.finish(world.localBackup("a", "g")) };
  }

  test("does not overwrite a restored group whose whole log is in a snapshot", () => {
    const { world, backup } = start();
    world.restore("a", "copy", backup);
    world.write("a", "copy", 3);
    world.finish(world.localBackup("a", "copy"));
    expect(() => world.restore("a", "copy", backup)).toThrow(expect.objectContaining({ reason: "groupExists" }));
    expect(world.values("a", "copy")).toEqual(upTo(3));
  });

  /** Creates the empty group with which release 0.13.0 began a restore. */
  function unfinished(ms = 30_000) {
    const { world, backup } = start();
    const { root } = world.at("a").host;
    const id = standInId(root.storage?.incarnation ?? 0n);
    const founding = { ...NO_CONFIGURATION, voters: [id], members: [{ id, name: "a", address: world.at("a").address }] };
    world.result((done) => submitProposal(root, encodeCreate("copy", founding), undefined, done));
    world.run(ms);
    return { world, backup, founding };
  }

  test.each(["replaced", "removed"])("that release 0.13.0 has not finished leaves a group that can be %s", (how) => {
    const { world, backup } = unfinished();
    expect(() => world.restore("a", "copy", backup)).toThrow(expect.objectContaining({ reason: "groupExists" }));
    if (how === "removed") world.result((done) => world.at("a").host.remove("copy", {}, done));
    world.restore("a", "copy", backup, how === "replaced" ? { replace: true, force: true } : {});
    expect(world.values("a", "copy")).toEqual(upTo(2));
  });

  test("of which release 0.13.0 has stored only the snapshot is not backed up", () => {
    const { world, backup, founding } = unfinished(1000);
    const { position, body } = present(backup.snapshot ?? undefined, "a snapshot");
    const metadata = { lastIncludedIndex: position.index, lastIncludedTerm: position.term, configurationIndex: 0 };
    const { files } = world.node("a", "copy").storage ?? expect.unreachable();
    const [file, reader] = [files.begin({ ...metadata, configuration: founding }), new BodyReader()];
    world.finish(
      body(function* (input) {
        for (const { bytes, part } of reader.push(input)) yield* perform((done) => file.add(bytes, done, part));
      }),
    );
    world.finish(perform((done) => file.finish(done)));
    expect(() => world.finish(world.localBackup("a", "copy"))).toThrow("is not a member");
    expect(() => offlineState(world, "a", "copy")).toThrow("does not have the data of this group");
  });

  test("is refused while another one of the same name is in progress", () => {
    const { world, backup } = start();
    const errors: unknown[] = [];
    runTask(
      () => restoreOn(world.at("a").host, "copy", backup),
      (error) => errors.push(error),
    );
    expect(() => world.restore("a", "copy", backup)).toThrow("is already being restored");
    world.until("the first restore ends", () => errors.length > 0);
    expect([errors, world.values("a", "copy")]).toEqual([[null], upTo(2)]);
  });

  test("has the reason groupNotFound if its group is removed meanwhile", () => {
    const { world, backup } = start();
    const { host } = world.at("a");
    host.census.onPresence.add(({ name }, isPresent) => isPresent && name === "copy" && host.remove(name, {}, () => undefined));
    const restore = () => world.restore("a", "copy", backup);
    expect(restore).toThrow(expect.objectContaining({ code: "closed", reason: "groupNotFound" }));
  });

  test("fails if the file is replaced by another backup after it was verified", () => {
    const { world, backup } = start();
    const other = new RecoveryWorld("a");
    other.create("a", "g");
    for (const value of [8, 9]) other.write("a", "g", value);
    const { body } = other.finish(other.localBackup("a", "g")).snapshot ?? expect.unreachable();
    expect(() => world.restore("a", "copy", secondReadOf(backup, body))).toThrow("the backup was replaced");
  });

  test("keeps the sessions, so that a retry is not executed again", () => {
    const { world } = start();
    const { id } = world.result<ClientSession<Ledger>>((done) => openClientSession(world.node("a", "g"), {}, done));
    const position = { id, sequence: 1, lowestWaiting: 1 };
    const send = (group: string) =>
      world.result((done) => relayCommand(world.node("a", group), position, commandOf(3), 5000, "", done));
    send("g");
    world.restore("a", "copy", world.finish(world.localBackup("a", "g")));
    send("copy");
    expect(world.values("a", "copy")).toEqual(upTo(3));
  });

  test.each([true, false])("gives the group the host's option leases: %s", (leases) => {
    const { world, backup } = start(leases);
    world.restore("a", "copy", backup);
    expect(world.node("a", "copy").running?.raft.configuration.leases).toBe(leases);
  });
});

describe("an offline backup", () => {
  test.each([
    ["g", "use the directory of one of the group's members"],
    [undefined, "belongs to a host"],
  ])("of the group %s is refused on a host whose log has no entry of any group", (group, refusal) => {
    const world = new RecoveryWorld("abc");
    world.fill("b", "g", 1, ["b"]);
    world.run(1000);
    expect(() => offlineState(world, "a", group)).toThrow(refusal);
  });

  test("is refused on a member of a group that has no entry yet", () => {
    const world = new RecoveryWorld("abc");
    world.at("a").host.create("g", ["a", "b"], 20_000, () => undefined);
    world.until("a has the group", () => world.at("a").host.find("g") !== null);
    world.kill("b");
    world.run(5000);
    expect(world.node("a", "g").status().lastLogIndex).toBe(0);
    expect(() => offlineState(world, "a", "g")).toThrow("does not have the data of this group");
  });

  test("takes the newest group of a name, while the files of a removed one remain", () => {
    const world = new RecoveryWorld("a");
    world.fill("a", "g", 1);
    world.at("a").virtualDisk.before = (kind, path) => (kind === "rename" && /(2\.group|\.removed)$/.test(path) ? "EIO" : null);
    world.result((done) => world.at("a").host.remove("g", {}, done));
    world.fill("a", "g", 3);
    const { lastLogIndex } = world.node("a", "g").status();
    expect(world.at("a").virtualDisk.paths.filter((path) => path.endsWith(".group"))).toHaveLength(2);
    expect(offlineState(world, "a", "g").last.index).toBe(lastLogIndex);
  });
});
