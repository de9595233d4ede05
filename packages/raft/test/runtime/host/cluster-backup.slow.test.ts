/** Backups and restores of all groups, and replacements of one. test/sim/groups/random-restores.ts adds random faults. */
import { stride } from "@quorate/test-support";
import { describe, expect, test, vi } from "vitest";
import type { Group } from "../../../src/runtime/group/group.js";
import { encodeManifest, MANIFEST, type Manifest } from "../../../src/runtime/host/backups/manifest.js";
import { encodeMark, encodeUnmark, GroupList } from "../../../src/runtime/host/list/group-list.js";
import { encodePublish, encodeReserve } from "../../../src/runtime/host/list/reservations.js";
import type { RaftError } from "../../../src/runtime/index.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { BackupWorld, type Files } from "./backup-world.js";
import { backupWith } from "./placement/placed-hosts.js";
import { configurationOf, idOf } from "./placement/samples.js";
import { CHANGE, restoreOn } from "./recovery-world.js";
import { commandOf, Ledger } from "./virtual-hosts.js";

const NAMES = ["../up", "..", "A", "a", "a/b", "manifest.json", "ü".repeat(127)].sort();
const UNPLACED = { options: { placement: undefined } };

/** Each group has its position in `names` as its only value. */
function filled(hosts: string, names = NAMES, given = {}): BackupWorld {
  const world = new BackupWorld(hosts, "", given);
  for (const [position, name] of names.entries()) {
    world.create("a", name);
    write(world, name, position);
  }
  return world;
}

function write(world: BackupWorld, name: string, value: number, length?: number): void {
  world.configurationOf(name);
  world.write(world.leaderOf(name)?.options.id ?? "", name, value, length);
}

const BACKUP = filled("abcd").backUp("b");
const manifestOf = (files: Files): Manifest => JSON.parse(new TextDecoder().decode(files.get(MANIFEST))) as Manifest;
const fileOf = (name: string): string => manifestOf(BACKUP).groups.find((group) => group.name === name)?.file ?? "";
const failing = (names: readonly string[]): Error =>
  expect.objectContaining({
    reason: "groupsFailed",
    value: names.map((name): unknown => expect.objectContaining({ name })),
  }) as Error;

function expectRestored(world: BackupWorld, names = NAMES): void {
  expect(names.map((name) => world.valuesOf(name))).toEqual(names.map((name) => [NAMES.indexOf(name)]));
}

/** Returns with a restore that is open, and lacks exactly this group. */
function lacking(name: string, world = new BackupWorld("abc").with(BACKUP)): BackupWorld {
  world.onProgress = ({ activity }) => {
    world.vault.before = (kind, path) => (activity === "restoring" && kind === "open" && path === fileOf(name) ? "EIO" : null);
  };
  expect(() => world.end(world.beginRestore("a"))).toThrow(failing([name]));
  world.onProgress = undefined;
  return world.with(BACKUP);
}

describe("a backup", () => {
  test("keeps all names apart, and restores each group on all its voters", () => {
    expect([...BACKUP.keys()].filter((path) => !/^\w{8}-\d{6}\.backup$/.test(path))).toEqual([MANIFEST]);
    const world = new BackupWorld("abcde").with(BACKUP);
    expect(world.end(world.beginRestore("e"))).toEqual({ groups: 7, restored: 7, removed: [], skipped: [] });
    expect(world.namesAt("e")).toEqual(NAMES);
    expect(NAMES.map((name) => world.votersOf(name))).toEqual(NAMES.map((name) => world.computedVotersOf(name)));
    for (const name of "abcde") world.restart(name);
    world.kill("b");
    expectRestored(world);
  });

  test("copies a group of many chunks, although a connection breaks", () => {
    class Large extends Ledger {
      override snapshot = () => [...Array.from({ length: 8 }, () => new Uint8Array(300_000)), ...super.snapshot()];
      override restore = (chunk: Uint8Array) => {
        if (chunk.length < 300_000) super.restore(chunk);
      };
    }
    const world = filled("abcd", ["g"], { ledger: Large });
    const voters = world.votersOf("g");
    const outsider = Array.from("abcd").find((name) => !voters.includes(name)) ?? "";
    let breaks = 0;
    world.onProgress = ({ bytes }) => {
      if (bytes < 600_000 || breaks++ > 0) return;
      for (const name of voters) world.network.reset(world.at(outsider).address, world.at(name).address);
    };
    expect(world.end(world.beginBackup(outsider)).bytes).toBeGreaterThan(2_400_000);
    world.result((done) => world.at("a").host.remove("g", {}, done));
    breaks = 0;
    world.end(world.beginRestore(outsider));
    expect([breaks > 0, world.valuesOf("g")]).toEqual([true, [0]]);
  });

  test("waits only once for a host that does not respond", () => {
    const world = filled(
      "abc",
      Array.from({ length: 48 }, (_, number) => `g${number}`),
    );
    const { exchange } = world.at("c").host;
    const received = exchange.received.bind(exchange);
    exchange.received = (from, note) => (note.kind.startsWith("transfer") ? undefined : received(from, note));
    const began = world.now;
    expect(world.end(world.beginBackup("a")).groups).toBe(48);
    expect(Math.floor((world.now - began) / 30)).toBe(1);
  });

  test("has a group that its host has not heard of yet", () => {
    const world = filled("abc", ["g"]);
    world.kill("c");
    world.create("a", "late");
    write(world, "late", 1);
    world.restart("c");
    expect(manifestOf(world.backUp("c")).groups.map(({ name }) => name)).toEqual(["g", "late"]);
  });

  test("never overwrites a complete one", () => {
    const world = filled("a", ["g"]);
    const files = world.backUp();
    expect(() => world.backUp()).toThrow("already contains a backup");
    expect(world.files).toEqual(files);
  });

  test("names the groups that it lacks, and a repetition saves all again, but loses none", () => {
    const world = new BackupWorld("abc", "", UNPLACED);
    for (const name of "abc") world.create("a", name, [name]);
    world.kill("c");
    expect(() => world.backUp()).toThrow(failing(["c"]));
    const partial = world.files;
    world.restart("c");
    world.kill("b");
    expect(() => world.backUp()).toThrow(failing(["b"]));
    expect(manifestOf(world.files).groups.map(({ name }) => name)).toEqual(["a", "b", "c"]);
    world.restart("b");
    write(world, "a", 5);
    expect(world.backUp().size).toBe(4);

    const next = new BackupWorld("abc", "", { ...UNPLACED, options: { placement: undefined, clusterToken: "next" } }).with(
      partial,
    );
    expect(() => next.backUp()).toThrow("already contains a backup");
    expect(() => next.end(next.beginRestore("a"))).toThrow(failing(["c"]));
    next.with(world.files).end(next.beginRestore("a"));
    expect([next.valuesOf("a"), next.votersOf("b")]).toEqual([[5], "b"]);
  });

  test.each(["abort", "kill"])("has no manifest if it is interrupted (%s), and can be repeated", (how) => {
    const world = filled("abc");
    const pending = world.beginBackup("a");
    world.until("a file exists", () => world.vault.paths.length > 0);
    if (how === "kill") world.restart("a");
    else {
      pending.abort();
      expect(() => world.end(pending)).toThrow(expect.objectContaining({ code: "aborted" }));
      expect(world.vault.paths).toEqual([]);
    }
    expect(() => world.end(world.beginRestore("b"))).toThrow("has no manifest.json");
    expect(world.backUp("b").size).toBe(NAMES.length + 1);
  });

  test("is repeated after a crash between reserving the manifest's name and renaming its draft", () => {
    const truncated = new Map(BACKUP).set(MANIFEST, new Uint8Array());
    const world = filled("abc").with(truncated);
    expect(() => world.backUp()).toThrow("is damaged");
    world.with(new Map(truncated).set("0badc0de-manifest.part", BACKUP.get(MANIFEST) as Uint8Array));
    expect(() => world.end(world.beginRestore("a"))).toThrow("the backup has not finished: repeat it");
    const files = world.backUp();
    expect([manifestOf(files).groups.length, files.size]).toEqual([NAMES.length, NAMES.length + 1]);
  });

  test("fails at once on a full disk", () => {
    const world = filled("a");
    world.vault.before = (kind) => (kind === "write" ? "ENOSPC" : null);
    expect(() => world.backUp()).toThrow(expect.objectContaining({ code: "ENOSPC" }));
    expect(world.vault.paths).toEqual([]);
  });

  test("is refused during a restore", () => {
    const world = lacking("a").with(new Map());
    expect(() => world.backUp()).toThrow("a restore has not finished");
  });

  test("with local, needs no quorum, and takes each group from the survivor that has the most", () => {
    const world = new BackupWorld("abcde", "", UNPLACED);
    world.create("a", "shared", ["a", "b", "c"]);
    world.create("a", "elsewhere", ["b", "c", "d"]);
    world.create("a", "lost", ["d"]);
    for (const name of ["shared", "elsewhere"]) write(world, name, 1);
    world.run(2000);
    world.kill("a");
    world.until("another leader", () => world.leaderOf("shared") !== null);
    write(world, "shared", 2);
    world.create("b", "unheard", ["b"]);
    for (const name of "cde") world.kill(name);
    // Group 0 then has no leader that could bring a up to date.
    world.run(5000);
    world.restart("a");
    world.run(3000);
    expect(() => world.backUp("a")).toThrow("take a backup with local");
    expect(() => world.backUp("a", true)).toThrow(failing(["lost", `#${world.node("b", "unheard").number}`, "#list"]));
    const next = new BackupWorld("abc").with(world.files);
    expect(next.end(next.beginRestore("a", true)).skipped).toHaveLength(3);
    expect([next.valuesOf("shared"), next.valuesOf("elsewhere")]).toEqual([[1, 2], [1]]);
  });

  test("with local, is incomplete on a host that has lost its disk, and keeps the files of an earlier run", () => {
    const world = new BackupWorld("abc", "", UNPLACED);
    for (const name of "ac") world.create("a", name, [name]);
    for (const name of "bc") world.kill(name);
    expect(() => world.backUp("a", true)).toThrow(failing(["c"]));
    const earlier = world.files;
    world.wipe("a");
    expect(() => world.with(new Map()).backUp("a", true)).toThrow(failing(["#list"]));
    expect(() => world.with(earlier).backUp("a", true)).toThrow(failing(["#list", "a"]));
    const next = new BackupWorld("a").with(world.files);
    expect(() => next.end(next.beginGroup("a", "a"))).toThrow(/only an older copy.*pass the file .*\.backup$/);
    next.end(next.beginRestore("a", true));
    expect(next.namesAt("a")).toEqual(["a"]);
  });

  test("with local, is incomplete if another survivor lists a group that no survivor has", () => {
    const world = new BackupWorld("abcde", "", UNPLACED);
    world.create("a", "g", ["a"]);
    world.kill("a");
    world.run(3000);
    world.create("b", "lost", ["c"]);
    for (const name of "cde") world.kill(name);
    world.run(5000);
    world.restart("a");
    world.run(3000);
    expect(() => world.backUp("a", true)).toThrow(/"#list".*take the backup on b/);
    expect(() => world.backUp("b", true)).toThrow(failing(["lost"]));
  });

  /** Only a and b survive, and a lacks the second write to g. */
  function unevenSurvivors(): BackupWorld {
    const world = new BackupWorld("abcde", "", UNPLACED);
    world.create("a", "g");
    write(world, "g", 1);
    world.run(2000);
    world.kill("a");
    world.run(3000);
    write(world, "g", 2);
    for (const name of "cde") world.kill(name);
    world.run(5000);
    world.restart("a");
    world.run(3000);
    return world;
  }

  test("with local, does not settle for a stale replica because of one failure", () => {
    const world = unevenSurvivors();
    const node = world.node("b", "g");
    vi.spyOn(node, "openBackup").mockImplementationOnce((_takenAt, done) => done(new Error("EMFILE"), null));
    const next = new BackupWorld("a").with(world.backUp("b", true));
    next.end(next.beginRestore("a"));
    expect(next.valuesOf("g")).toEqual([1, 2]);
  });

  test("with local, saves the newest replica that is left", () => {
    const world = new BackupWorld("abcdefg", "", UNPLACED);
    world.create("c", "g");
    for (const [index, name] of ["a", "b", "defg"].entries()) {
      write(world, "g", index + 1);
      world.run(2000);
      for (const each of name) world.kill(each);
      world.run(5000);
    }
    for (const name of "ab") world.restart(name);
    world.run(3000);
    world.node("c", "g").fail("a bug");
    expect(() => world.backUp("c", true)).toThrow("the replica on c has a newer log than the one on b");
  });

  test.each<[string, (node: Group) => void]>([
    ["has failed", (node) => node.fail("a bug")],
    ["cannot be read", (node) => vi.spyOn(node, "openBackup").mockImplementation((_at, done) => done(new Error("EIO"), null))],
  ])("with local, saves an older replica if the newest %s, but is incomplete", (_title, damage) => {
    const world = unevenSurvivors();
    damage(world.node("b", "g"));
    expect(() => world.backUp("b", true)).toThrow(/"g".*the replica on b has a newer log than the one on a/);
    const next = new BackupWorld("a").with(world.files);
    expect(() => next.end(next.beginRestore("a"))).toThrow(failing(["g"]));
    next.end(next.beginRestore("a", true));
    expect(next.valuesOf("g")).toEqual([1]);
  });
});

describe("a restore", () => {
  const edited = (change: (manifest: Manifest) => Manifest) => (files: Files) =>
    files.set(MANIFEST, encodeManifest(change(manifestOf(files))));
  const withFirst = (fields: object) =>
    edited(({ groups: [first, ...rest], ...manifest }) => ({ ...manifest, groups: [{ ...first, ...fields } as never, ...rest] }));
  const retyped = (change: (text: string) => string) => (files: Files) =>
    files.set(MANIFEST, new TextEncoder().encode(change(new TextDecoder().decode(files.get(MANIFEST)))));

  test.each<[string, (files: Files) => unknown, string]>([
    ["a missing file", (files) => files.delete(fileOf("a")), "is missing"],
    ["a damaged file", (files) => files.set(fileOf("a"), (files.get(fileOf("a")) as Uint8Array).with(120, 255)), "is damaged"],
    ["a truncated file", (files) => files.set(fileOf("a"), (files.get(fileOf("a")) as Uint8Array).slice(0, 200)), "is truncated"],
    [
      "the file of another group",
      (files) => files.set(fileOf("a"), files.get(fileOf("A")) as Uint8Array),
      "belongs to another group",
    ],
    ["a truncated manifest", retyped((text) => text.slice(0, 300)), "is not JSON"],
    ["a group that was deleted from the manifest", retyped((text) => text.replace(/\n\{"name":"A".*/, "")), "was edited"],
    ["another program's manifest", retyped(() => "{}"), "is not the manifest of a Quorate backup"],
    ["a later format", retyped((text) => text.replace('"format":1', '"format":3')), "does not have format 1"],
    ["a path in the manifest", withFirst({ file: `../${fileOf("a")}` }), "is damaged"],
    ["a repeated name", withFirst({ name: "a" }), "is damaged"],
    ["an invalid name", withFirst({ name: "" }), "must be 1 to 255 bytes"],
    ["a kind that its file lacks", withFirst({ kind: "org" }), "belongs to another group"],
  ])("refuses %s before anything changes", (_title, change, message) => {
    const files = new Map(BACKUP);
    change(files);
    const world = new BackupWorld("a").with(files);
    const before = world.listAt("a").knownThrough;
    expect(() => world.end(world.beginRestore("a"))).toThrow(message);
    expect(world.listAt("a").knownThrough).toBe(before);
  });

  test("accepts a manifest whose layout has changed", () => {
    const files = new Map(BACKUP);
    retyped((text) => `\ufeff${JSON.stringify(JSON.parse(text), null, 2).replaceAll("\n", "\r\n")}`)(files);
    const world = new BackupWorld("a").with(files);
    expect(world.end(world.beginRestore("a")).restored).toBe(NAMES.length);
  });

  test("changes nothing if a name exists, or the groups do not fit", () => {
    const existing = filled("a", ["A"]).with(BACKUP);
    expect(() => existing.end(existing.beginRestore("a"))).toThrow(
      expect.objectContaining({ reason: "groupExists", value: ["A"] }),
    );
    const small = new BackupWorld("a", "", { options: { maxGroups: 6 } }).with(BACKUP);
    expect(() => small.end(small.beginRestore("a"))).toThrow("maxGroups is 6");
    for (const world of [existing, small]) world.create("a", "new");
  });

  test("never overwrites a group that was created just before it opened", () => {
    const world = new BackupWorld("abc").with(BACKUP);
    const { host } = world.at("a");
    const { placer } = host;
    const recorded = placer.recorded.bind(placer);
    placer.recorded = function* (call, id) {
      if (host.find("a") === null && world.listAt("a").reservations.restore === null)
        host.create("a", null, 5000, () => undefined);
      return yield* recorded(call, id);
    };
    expect(() => world.end(world.beginRestore("a"))).toThrow(failing(["a"]));
    world.result((done) => host.remove("a", {}, done));
    expect(world.end(world.beginRestore("b")).restored).toBe(1);
    expectRestored(world);
  });

  test("makes creations and calls wait, and they then find the restored group", async () => {
    const world = lacking("a");
    const api = world.api("b");
    await expect(world.settled(api.createGroup("other", { timeoutMs: 500 }))).rejects.toMatchObject({
      outcome: "not-executed",
      message: expect.stringContaining("a restore on a has not finished"),
    });
    expect(api.status().host.warnings.join()).toContain("(6 groups are done)");
    const patient = { timeoutMs: 20_000 };
    const calls = [
      api.createGroup("a", patient),
      api.createGroup("other", patient),
      api.route("a").propose(commandOf(9), patient),
    ];
    await world.pass(1000);
    expect(world.end(world.beginRestore("c")).restored).toBe(1);
    await world.settled(Promise.all(calls));
    expect([world.valuesOf("a"), world.valuesOf("other")]).toEqual([[NAMES.indexOf("a"), 9], []]);
  });

  test("makes a removal wait, so that the group does not come back afterwards", async () => {
    const world = lacking("a");
    const removed = world.api("b").removeGroup("a", { timeoutMs: 20_000 });
    await world.pass(1000);
    world.end(world.beginRestore("c"));
    await world.settled(removed);
    expect(world.namesAt("b")).not.toContain("a");
  });

  test("is repeated on another host, and never redoes a group that was done", () => {
    // The second attempt fails too, so the list must remember what the first has done.
    const world = lacking("a", lacking("a"));
    write(world, "A", 9);
    world.result((done) => world.at("a").host.remove("a/b", {}, done));
    for (const name of "abc") world.restart(name);
    world.run(3000);
    for (const restored of [1, 0]) expect(world.end(world.beginRestore("b"))).toMatchObject({ restored, removed: ["a/b"] });
    expect(world.valuesOf("A")).toEqual([NAMES.indexOf("A"), 9]);
    expectRestored(world, ["a"]);
  });

  test("that is repeated checks that the groups of earlier calls serve", () => {
    const world = new BackupWorld("abc", "", UNPLACED);
    lacking("a", world.with(BACKUP));
    world.move("a", "A", { remove: "ab" });
    world.node("c", "A").fail("a bug");
    // The first call finishes the restore, and the second finds it finished.
    for (const via of "ac") expect(() => world.end(world.beginRestore(via))).toThrow(failing(["A"]));
    world.restart("c");
    world.run(3000);
    expect(world.end(world.beginRestore("a")).restored).toBe(0);
  });

  test("that is repeated finds a group that has left all its initial voters", () => {
    const world = new BackupWorld("abc", "", UNPLACED);
    world.create("a", "g", ["b"]);
    world.backUp();
    world.result((done) => world.at("a").host.remove("g", {}, done));
    world.end(world.beginRestore("a"));
    world.move("b", "g", { add: "c", remove: "b" });
    world.run(30_000);
    expect(world.end(world.beginRestore("a"))).toMatchObject({ groups: 1, restored: 0 });
  });

  test("never counts a group that force has skipped, even if a client has created it since", () => {
    const damaged = new Map(BACKUP);
    damaged.delete(fileOf("a"));
    const world = new BackupWorld("abc").with(damaged);
    const partial = { groups: 6, removed: [], skipped: [{ name: "a" }] };
    for (const restored of [6, 0]) expect(world.end(world.beginRestore("a", true))).toMatchObject({ ...partial, restored });
    world.create("a", "a");
    expect(() => world.with(BACKUP).end(world.beginRestore("b"))).toThrow(failing(["a"]));
    expect(world.end(world.beginRestore("b", true))).toMatchObject(partial);
  });

  test("completes after its host was killed at any step", () => {
    const files = filled("a", NAMES.slice(0, 2)).backUp();
    for (let step = 0, wasCut = true; wasCut; step += 3 * stride()) {
      const world = new BackupWorld("ab", "", { options: { placement: { replicas: 2 } } }).with(files);
      world.run(2000);
      const disk = world.at("a").virtualDisk;
      const [limit, pending] = [disk.operations + step, world.beginRestore("a")];
      world.until("the next step", () => pending.error !== undefined || disk.operations >= limit);
      wasCut = pending.error === undefined;
      world.losePower("a", new SeededRandom(step));
      world.restart("a");
      world.end(world.beginRestore(step % 2 === 0 ? "a" : "b"));
      expectRestored(world, NAMES.slice(0, 2));
    }
  });

  test("excludes every other restore until it is cancelled", () => {
    const world = lacking("a").with(filled("a", ["g"]).backUp());
    expect(() => world.end(world.beginRestore("b"))).toThrow("the restore of another backup has not finished");
    expect(() => world.end(world.beginGroup("b", "g"))).toThrow("the restore of another backup has not finished");
    world.cancelRestore("c");
    world.end(world.beginRestore("b"));
    expect(world.namesAt("b")).toEqual([...NAMES.filter((name) => name !== "a"), "g"].sort());
  });

  test("stops if it is cancelled", () => {
    const world = new BackupWorld("abc").with(BACKUP);
    const pending = world.beginRestore("a");
    world.until("it has reserved a group", () => [...world.listAt("a").reservations.all].length > 0);
    world.cancelRestore("a");
    expect(() => world.end(pending)).toThrow("the restore was cancelled");
  });

  test("does not pretend to restore a backup whose groups have all been removed", () => {
    const world = new BackupWorld("a").with(filled("a", ["g"]).backUp());
    world.end(world.beginRestore("a"));
    world.result((done) => world.at("a").host.remove("g", {}, done));
    expect(() => world.end(world.beginRestore("a"))).toThrow("all its groups have been removed since");
    world.cancelRestore("a");
    expect(world.end(world.beginRestore("a")).restored).toBe(1);
  });

  test("keeps its state in the list's snapshot", () => {
    const world = lacking("a");
    world.beginRestore("b");
    world.until("it has reserved a group", () => world.listAt("b").reservations.find("a") !== undefined);
    const expectCopy = (): void => {
      const [list, copy] = [world.listAt("b"), new GroupList()];
      for (const chunk of list.snapshot()) copy.restore(chunk);
      const [before, after] = [list, copy].map(({ reservations: each }) => [
        [...each.all],
        each.restore,
        each.finished,
        each.finishedParts,
      ]);
      expect(after).toEqual(before);
    };
    expectCopy();
    world.until("it has finished", () => world.listAt("b").reservations.finished !== "");
    expectCopy();
  });
});

describe("a group from a file", () => {
  const restoreFile = (world: BackupWorld, options = {}) =>
    world.end(world.begin("a", (run, disk) => world.at("a").host.backups.restoreGroup(run, "g", disk, fileOf("A"), options)));

  test("gets the voters of a created group", () => {
    const world = new BackupWorld("abc", "", UNPLACED).with(BACKUP);
    restoreFile(world);
    expect(world.votersOf("g")).toBe("abc");
    world.kill("a");
    expect(world.valuesOf("g")).toEqual([NAMES.indexOf("A")]);
  });

  test("gets the running hosts if it replaces a group whose voters are all lost", () => {
    const world = new BackupWorld("abc", "", UNPLACED).with(BACKUP);
    world.create("c", "g", ["c"]);
    world.kill("c");
    world.run(5000);
    restoreFile(world, { replace: true, force: true });
    expect(world.votersOf("g")).toBe("ab");
  });
});

describe("a replacement", () => {
  function changed(hosts = "abc", given = {}): BackupWorld {
    const world = filled(hosts, ["g"], given);
    world.backUp();
    write(world, "g", 7);
    return world;
  }

  test("needs the word replace", () => {
    const world = changed();
    expect(() => world.end(world.beginGroup("a", "g", {}))).toThrow(expect.objectContaining({ reason: "groupExists" }));
    expect(() => world.end(world.beginGroup("a", "h"))).toThrow('has no group "h"');
    expect(world.valuesOf("g")).toEqual([0, 7]);
  });

  test("leaves no moment in which a client finds the group missing, or can create it", async () => {
    const world = changed("abcd");
    const pending = world.beginGroup("a", "g");
    const apis = Array.from("abcd", (name) => world.api(name));
    const calls: Promise<unknown>[] = [];
    for (; pending.error === undefined; await Promise.resolve(world.run(1)))
      for (const api of apis) calls.push(api.route("g").propose(commandOf(9)), api.createGroup("g"));
    const failures = (await world.settled(Promise.allSettled(calls))).flatMap((each) =>
      each.status === "rejected" ? [each.reason as RaftError] : [],
    );
    expect(failures.filter(({ outcome }) => outcome === "not-executed")).toEqual([]);
    expect([pending.error, ...new Set(world.valuesOf("g"))]).toEqual([null, 0, 9]);
  });

  test("that its state machine cannot load leaves the group as it is", () => {
    let isBroken = false;
    class Picky extends Ledger {
      override restore(chunk: Uint8Array): void {
        if (isBroken) throw new Error("not my data");
        super.restore(chunk);
      }
    }
    const world = changed("abc", { ledger: Picky });
    isBroken = true;
    expect(() => world.end(world.beginGroup("a", "g"))).toThrow(/cannot load the backup: .*not my data/);
    world.run(1000);
    expect([world.valuesOf("g"), [...world.listAt("a").reservations.all]]).toEqual([[0, 7], []]);
  });

  test("keeps the voters without placement", () => {
    const world = changed("abcd", UNPLACED);
    world.move("a", "g", { remove: "ad" });
    world.end(world.beginGroup("a", "g"));
    expect([world.votersOf("g"), world.valuesOf("g")]).toEqual(["bc", [0]]);
  });

  test("keeps the other voters if one is no longer a host", () => {
    const world = new BackupWorld("abcd", "", UNPLACED);
    world.create("a", "g", ["b", "c", "d"]);
    write(world, "g", 1);
    world.changeHosts({ remove: "d" });
    world.finish(restoreOn(world.at("a").host, "g", backupWith(2), { replace: true }));
    expect([world.votersOf("g"), world.valuesOf("g")]).toEqual(["bc", [1, 2]]);
  });

  /** The old group has lost its quorum, and the replacement is stored on other hosts. */
  function stuck(): { readonly world: BackupWorld; readonly via: string; readonly lost: string } {
    const world = changed("abcdef");
    const lost = world.votersOf("g").slice(1);
    const via = world.votersOf("g").charAt(0);
    for (const name of lost) world.kill(name);
    world.run(5000);
    expect(() => world.end(world.beginGroup(via, "g"))).toThrow(/the replacement is stored.*restoreGroup with replace and force/);
    return { world, via, lost };
  }

  test("waits until the old group has stopped, and then finishes by itself", () => {
    const { world, via, lost } = stuck();
    expect(world.namesAt(via)).toEqual([]);
    expect(() => world.with(new Map()).backUp(via)).toThrow(failing(["g"]));
    world.restart(via);
    world.restart(lost.charAt(0));
    world.until("the name is back", () => world.namesAt(via).length > 0);
    world.run(3000);
    expect(world.valuesOf("g")).toEqual([0]);
  });

  test("that waits for its name survives purges and restarts", () => {
    const { world, via, lost } = stuck();
    const running = Array.from("abcdef").filter((name) => !lost.includes(name));
    for (let round = 0; round < 2; round += 1) {
      world.result((done) => world.at(via).host.root.hostProcess.purge(undefined, done));
      for (const name of running) world.restart(name);
      world.run(3000);
    }
    world.restart(lost.charAt(0));
    world.until("the name is back", () => world.namesAt(via).length > 0);
    world.run(3000);
    expect(Array.from(world.votersOf("g"), (name) => world.read(name, "g"))).toEqual([[0], [0], [0]]);
  });

  test("with force, does not wait for a lost quorum", () => {
    const { world, via } = stuck();
    world.end(world.beginGroup(via, "g", { replace: true, force: true }));
    expect(world.valuesOf("g")).toEqual([0]);
  });

  test.each([false, true])("that waits for its name is removed by a removal of that name (force: %s)", (force) => {
    const { world, via, lost } = stuck();
    if (!force) world.restart(lost.charAt(0));
    expect(world.listAt(via).reservations.replacements).toHaveLength(1);
    world.result((done) => world.at(via).host.remove("g", { force, timeoutMs: 20_000 }, done));
    expect([world.listAt(via).isTaken("g"), world.listAt(via).reservations.replacements]).toEqual([false, []]);
  });

  test("that waits for its name releases none of its hosts", () => {
    const { world, via } = stuck();
    const voter = world.listAt(via).reservations.replacements[0]?.founding.members.find(({ name }) => name !== via)?.name ?? "";
    const remove = () =>
      world.result((done) =>
        world.at(via).host.changeHosts({ kind: "members", remove: [voter] }, { ...CHANGE, timeoutMs: 8000 }, done),
      );
    expect(remove).toThrow(expect.objectContaining({ reason: "groupsStranded" }));
  });

  test("is dropped if one of its hosts is removed while it is being filled", () => {
    const list = new GroupList();
    const founding = configurationOf("abc");
    const commands = [
      encodeReserve({ name: "g", founding }, { owner: idOf("a"), part: null, mayReplace: true }),
      encodeMark({ owner: idOf("a"), hosts: [idOf("c")], isForced: false }),
      encodeUnmark(2),
      encodePublish(1),
    ];
    list.apply(commands.map((data, at) => ({ index: at + 1, term: 1, data })));
    expect([list.size, list.hasFreed(1)]).toEqual([0, true]);
  });

  test("whose host is lost gives up its reservation", () => {
    const world = changed();
    world.result((done) => world.at("a").host.remove("g", {}, done));
    world.beginGroup("a", "g");
    world.until("it has reserved the group", () => world.listAt("b").reservations.find("g") !== undefined);
    world.kill("a");
    world.create("b", "g");
    expect(world.valuesOf("g")).toEqual([]);
  });
});
