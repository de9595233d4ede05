/** Backups as consistent cuts, and restores with shards. test/sim/groups/random-messages.ts adds random faults. */
import { describe, expect, test } from "vitest";
import { eventKey, senderOf } from "../../../src/runtime/api/event-keys.js";
import { submitProposal } from "../../../src/runtime/group/requests.js";
import { encodeManifest, MANIFEST, type Manifest } from "../../../src/runtime/host/backups/manifest.js";
import { GroupList } from "../../../src/runtime/host/list/group-list.js";
import { findPending } from "../../../src/runtime/host/routing/senders.js";
import type { RaftError } from "../../../src/runtime/index.js";
import { encodeBuiltIn } from "../../../src/runtime/wire/built-in-calls.js";
import { addressed } from "../../../src/runtime/wire/object-calls.js";
import type { Files } from "./backup-world.js";
import { BankWorld, KEY_MS, SHARDS, shardOf } from "./bank-world.js";

/** One in each shard. */
const NAMES = [...new Map(Array.from({ length: 20 }, (_, index) => [shardOf(`n${index}`), `n${index}`])).values()];
const [ADA = "", BOB = ""] = NAMES;
const STEP = { prepare: 0, hold: 1, capture: 2, release: 3 };

const manifestOf = (files: Files) => JSON.parse(new TextDecoder().decode(files.get(MANIFEST))) as Manifest & { format: number };
const fileOf = (files: Files, name: string): string => manifestOf(files).groups.find((each) => each.name === name)?.file ?? "";

async function bank(hosts = "abc", grouped: readonly string[] = [], names = NAMES): Promise<BankWorld> {
  const world = new BankWorld(hosts);
  for (const name of grouped) await world.openGrouped(name);
  await world.settled(Promise.all(names.map((name) => world.accounts(name).open())));
  return world;
}

/** Calls `action` when the host b first gets this step of a cut. Returns the number of cuts that have reached it so far. */
function atStep(world: BankWorld, step: keyof typeof STEP, action: () => void): () => number {
  let count = 0;
  world.onChunk = (host, job, data) => {
    if (host === "b" && job === "cut" && data[0] === STEP[step] && ++count === 1) action();
  };
  return () => count;
}

describe("a cut", () => {
  test("holds the list and every versioned group, but saves the other groups too", async () => {
    using world = await bank("abc", ["old"]);
    world.populate(1);
    let held: readonly string[] = [];
    atStep(world, "capture", () => (held = world.held));
    expect((await world.ended(world.beginBackup("a"))).groups).toBe(SHARDS + 2);
    expect(held.toSorted()).toEqual(["", ...NAMES.map(shardOf), "account/old"].sort());
    expect([world.held, manifestOf(world.files).format, world.valuesOf("g0")]).toEqual([[], 2, [1]]);
  });

  test("delays creations, removals and a second backup, but no command", async () => {
    using world = await bank();
    world.populate(1);
    world.lags.set("b", 500);
    const [order, api] = [[] as string[], world.api("c")];
    const calls: Promise<unknown>[] = [];
    atStep(world, "hold", () => {
      const noting = (what: string) => () => order.push(world.listAt("c").hold === null ? what : `${what} during the hold`);
      calls.push(api.createGroup("new").then(noting("created")), api.removeGroup("g0").then(noting("removed")));
      calls.push(world.accounts(ADA).pay(BOB, 1).then(noting("paid")));
    });
    await world.ended(world.beginBackup("a"));
    await world.settled(Promise.all(calls));
    expect(order.sort()).toEqual(["created", "paid during the hold", "removed"]);
    expect(manifestOf(world.files).groups.map(({ name }) => name)).not.toContain("new");

    const cuts = atStep(world, "hold", () => undefined);
    const both = ["a", "c"].map((via) => world.with(new Map()).beginBackup(via));
    for (const each of both) await world.ended(each);
    expect(cuts()).toBe(2);
  });

  test("logs no acknowledgement, even one that a deposed leader has sent", async () => {
    using world = await bank();
    const keys: string[] = [];
    world.handler = (_from, _deliver, _sleep, key) => new Promise(() => void keys.push(key));
    await world.settled(world.accounts(ADA).pay(BOB, 1));
    await world.pass(100);
    const command = addressed(ADA, false, encodeBuiltIn({ kind: "acknowledge", events: [{ id: 1, key: keys[0] ?? "" }] }));
    const acknowledge = (): unknown => submitProposal(world.node("c", shardOf(ADA)), command, undefined, () => undefined);
    const pending = async (): Promise<number> => (await world.settled(world.accounts.admin(ADA).events())).length;
    world.lags.set("c", 200);
    atStep(world, "capture", acknowledge);
    await world.ended(world.beginBackup("a"));
    expect(await pending()).toBe(1);
    acknowledge();
    await world.pass(100);
    expect(await pending()).toBe(0);
  });

  test("renews its holds for as long as it needs them", async () => {
    using world = await bank();
    const node = world.node("b", world.namesAt("a").find((name) => world.node("b", name).number % 2 === 0) ?? "");
    const nodes = Array.from("bc", (host) => world.node(host, node.name ?? ""));
    for (const each of nodes) {
      const capture = each.captureBackup.bind(each);
      each.captureBackup = (...request) => void each.timers.after(40_000_000, () => capture(...request));
    }
    const cuts = atStep(world, "hold", () => undefined);
    await world.ended(world.beginBackup("a"));
    expect(cuts()).toBe(1);
  });

  test("starts again if a hold has lapsed, and is incomplete if that keeps happening", async () => {
    using world = await bank();
    const lapse = (): void => {
      world.epochMs += 60_000;
      for (const name of NAMES) void world.accounts(name).open();
    };
    world.lags.set("c", 200);
    const cuts = atStep(world, "capture", lapse);
    await world.ended(world.beginBackup("a"));
    expect(cuts()).toBe(2);

    for (const name of "abc") world.lags.set(name, 200);
    world.with(new Map()).onChunk = (_host, job, data) => (job === "cut" && data[0] === STEP.capture ? lapse() : undefined);
    await expect(world.ended(world.beginBackup("a"))).rejects.toThrow(/is not a consistent cut .*its hold has lapsed/);
    expect([world.held, world.files.size]).toEqual([[], SHARDS + 1]);
    using next = new BankWorld("a").with(world.files);
    await expect(next.ended(next.beginRestore("a"))).rejects.toThrow(/is not a consistent cut.*--force/);
    expect((await next.ended(next.beginRestore("a", true))).groups).toBe(SHARDS);
  });

  test("does not wait for further groups once one has failed", async () => {
    using world = await bank(
      "a",
      Array.from({ length: 140 }, (_, index) => `old${index}`),
      [],
    );
    let cuts = 0;
    world.onChunk = (_host, job, data) => {
      if (job === "cut" && data[0] === STEP.capture) cuts += 1;
    };
    let failures = 0;
    for (const name of world.namesAt("a")) {
      const node = world.node("a", name);
      const capture = node.captureBackup.bind(node);
      node.captureBackup = (date, done) => {
        if (cuts > 1) return capture(date, done);
        failures += 1;
        node.timers.after(5_000_000, () => done(new Error("no quorum"), null));
      };
    }
    await world.ended(world.beginBackup("a"));
    expect([cuts, failures]).toEqual([2, 128]);
  });

  test("avoids a host on which a capture has failed", async () => {
    using world = await bank("abc", ["w", "x", "y", "z"]);
    let hasFailed = false;
    for (const name of world.namesAt("a")) {
      const node = world.node("b", name);
      const capture = node.captureBackup.bind(node);
      node.captureBackup = (date, done) => {
        if (hasFailed) return capture(date, done);
        hasFailed = true;
        done(new Error("a stalled disk"), null);
      };
    }
    const cutsOnB = atStep(world, "capture", () => undefined);
    await world.ended(world.beginBackup("a"));
    expect([hasFailed, cutsOnB()]).toEqual([true, 1]);
  });

  test("starts again if a capture is lost", async () => {
    using world = await bank();
    const cuts = atStep(world, "prepare", () => undefined);
    const pending = world.beginBackup("a");
    world.until("a file exists", () => world.vault.paths.length > 0);
    const before = cuts();
    world.restart("b");
    await world.ended(pending);
    expect([before, manifestOf(world.files).format, world.files.size]).toEqual([1, 2, SHARDS + 1]);
  });

  test("skips a group without a quorum before it holds anything", async () => {
    using world = await bank("abcde");
    world.create("a", "plain");
    for (const name of Array.from(world.votersOf(shardOf(ADA))).slice(-2)) world.kill(name);
    await world.pass(3000);
    let heldMs = 0;
    const meanwhile = async (): Promise<void> => {
      await world.pass(20);
      if (world.held.length > 0) heldMs += 20;
    };
    const via = world.hosts.find(({ opened }) => opened)?.name ?? "";
    await expect(world.ended(world.beginBackup(via), meanwhile)).rejects.toThrow("has no quorum");
    expect(manifestOf(world.files).missing.map(({ name }) => name)).toContain(shardOf(ADA));
    expect(heldMs).toBeLessThan(500);
  });

  test.each(["a", "ab", "abc"])("blocks nothing for over 30 s if the hosts %s are killed", async (victims) => {
    using world = await bank();
    world.lags.set("c", 200);
    let killedAt = Number.POSITIVE_INFINITY;
    atStep(world, "capture", () => {
      killedAt = world.now;
      for (const name of victims) world.kill(name);
    });
    world.beginBackup("a");
    world.until("the hosts are killed", () => killedAt <= world.now);
    for (const name of victims.slice(1)) world.restart(name);
    await world.settled(world.accounts(ADA, { timeoutMs: 20_000 }).pay(BOB, 5));
    await world.pass(1000 * (killedAt + (victims === "a" ? 6 : 30) - world.now));
    expect([world.held, (await world.booksOf(BOB)).balance]).toEqual([[], 5]);
  });

  test("keeps the hold of the list in its snapshot", async () => {
    using world = await bank();
    const copy = new GroupList();
    atStep(world, "capture", () => {
      for (const chunk of world.listAt("a").snapshot()) copy.restore(chunk);
    });
    await world.ended(world.beginBackup("a"));
    expect(copy.hold?.owner).toBe(world.idOf("a"));
  });

  test("is not taken by a local backup", async () => {
    using world = await bank();
    expect(manifestOf(world.backUp("a", true)).format).toBe(1);
  });
});

describe("a restore with shards", () => {
  async function mixedBackup(): Promise<Files> {
    using world = await bank("a", ["old"]);
    await world.settled(world.accounts("old").pay(ADA, 7));
    await world.audit();
    return world.backUp();
  }

  test("brings back grouped objects before the shards of their kind", async () => {
    const files = await mixedBackup();
    using world = new BankWorld("abc").with(files);
    world.onProgress = ({ activity }) => {
      const isFailing = (path: string): boolean => activity === "restoring" && path === fileOf(files, "account/old");
      world.vault.before = (kind, path) => (kind === "open" && isFailing(path) ? "EIO" : null);
    };
    await expect(world.ended(world.beginRestore("a"))).rejects.toThrow("the restore lacks");
    expect(world.namesAt("a")).toEqual([]);
    const waiting = world.accounts("old", { timeoutMs: 20_000 }).books();
    world.onProgress = undefined;
    await world.ended(world.with(files).beginRestore("b"));
    expect([(await world.settled(waiting)).balance, (await world.audit()).size, world.held]).toEqual([-7, SHARDS + 1, []]);
  });

  test("refuses a cluster in which one of its kinds has a shard", async () => {
    const files = await mixedBackup();
    using world = new BankWorld("a", { shards: 8 }).with(files);
    await world.settled(world.accounts("early").open());
    await expect(world.ended(world.beginRestore("a"))).rejects.toThrow(/already has group "\/account\/\d\/8"/);
    expect(world.listAt("a").reservations.restore).toBeNull();
  });

  test("needs force for an object that it has twice, and takes the shard's copy", async () => {
    const older = await mixedBackup();
    using source = await bank("a");
    await source.settled(source.accounts("old").pay(ADA, 100));
    await source.audit();
    const files = source.backUp();
    const grouped = manifestOf(older).groups.filter(({ name }) => name === "account/old");
    for (const { file } of grouped) files.set("ffffffff-000001.backup", older.get(file) as Uint8Array);
    const groups = [...manifestOf(files).groups, ...grouped.map((each) => ({ ...each, file: "ffffffff-000001.backup" }))];
    using world = new BankWorld("a").with(
      files.set(MANIFEST, encodeManifest({ ...manifestOf(files), groups, consistent: false })),
    );
    await expect(world.ended(world.beginRestore("a"))).rejects.toThrow('has two copies of group "account/old"');
    expect((await world.ended(world.beginRestore("a", true))).skipped.map(({ name }) => name)).toEqual(["account/old"]);
    expect((await world.booksOf("old")).balance).toBe(-100);
  });
});

describe("the restore of one shard", () => {
  test("does not hide its objects from list", async () => {
    using world = await bank();
    await world.ended(world.beginBackup("a"));
    const pending = world.beginGroup("a", shardOf(ADA));
    world.until("the old shard is being removed", () => world.listAt("a").removing.size > 0);
    expect(await world.settled(world.accounts.list())).toEqual(NAMES.toSorted());
    await world.ended(pending);
  });

  test("keeps the keys of unlisted senders, whose events the shard may have", async () => {
    using world = await bank();
    await world.ended(world.beginBackup("a"));
    const [{ root, routing }, key] = [world.at("a").host, eventKey(senderOf("account/gone"), 1, 1)];
    const isKept = () =>
      world.settled(new Promise((done) => findPending(root, routing, [key], (pending) => done(pending.has(key)))));
    expect(await isKept()).toBe(false);
    const pending = world.beginGroup("a", shardOf(ADA));
    world.until("the old shard is being removed", () => world.listAt("a").removing.size > 0);
    expect(await isKept()).toBe(true);
    await world.ended(pending);
  });

  test("is refused while the group of one of its objects is being replaced", async () => {
    let files: Files;
    {
      using source = await bank("a", [], [ADA]);
      files = source.backUp();
    }
    using world = await bank("abc", [ADA], []);
    await world.ended(world.beginBackup("a"));
    const pending = world.beginGroup("a", `account/${ADA}`);
    world.until("the old group is being removed", () => world.listAt("a").removing.size > 0);
    await expect(world.ended(world.with(files).beginGroup("a", shardOf(ADA)))).rejects.toThrow("has a group of its own");
    await world.ended(pending);
  });

  test("is refused while one of its objects has a group of its own", async () => {
    let files: Files;
    {
      using source = await bank("a", [], [ADA]);
      files = source.backUp();
    }
    using world = (await bank("a", [ADA], [])).with(files);
    await expect(world.ended(world.beginGroup("a", shardOf(ADA)))).rejects.toThrow(`"account/${ADA}" has a group of its own`);
    await world.settled(world.accounts.remove(ADA));
    expect(await world.settled(world.accounts.list())).toEqual([]);
    await world.ended(world.beginGroup("a", shardOf(ADA)));
    expect(await world.settled(world.accounts.list())).toEqual([ADA]);
  });
});

describe("the restore of one object", () => {
  const neighbor = Array.from({ length: 50 }, (_, index) => `m${index}`).find((name) => shardOf(name) === shardOf(ADA)) ?? "";
  const fromFile = (world: BankWorld, name: string, file: string, options = {}) =>
    world.ended(world.begin("a", (run, disk) => world.at("a").host.backups.restoreGroup(run, name, disk, file, options)));

  test("changes only that object, through any host, and needs replace", async () => {
    using world = await bank("abcd", [], [ADA, neighbor]);
    await world.settled(world.accounts(ADA).credit("x", 1, 1));
    await world.ended(world.beginBackup("a"));
    const outsider = Array.from("abcd").find((name) => !world.votersOf(shardOf(ADA)).includes(name)) ?? "";
    await world.settled(Promise.all([world.accounts(ADA).credit("x", 1, 2), world.accounts(neighbor).credit("x", 5, 1)]));
    const refusal = await world.ended(world.beginGroup(outsider, `account/${ADA}`, {})).catch((error: RaftError) => error);
    expect(refusal).toMatchObject({ reason: "groupExists" });
    await world.ended(world.beginGroup(outsider, `account/${ADA}`));
    expect([(await world.booksOf(ADA)).balance, (await world.booksOf(neighbor)).balance]).toEqual([1, 5]);
    await expect(world.ended(world.beginGroup("a", `account/${BOB}`))).rejects.toThrow("has no group");
  });

  test("ends although a timer destroys the object at once", async () => {
    using world = await bank("abc", [], [ADA]);
    await world.settled(world.accounts(ADA).closeLater(5000));
    await world.ended(world.beginBackup("a"));
    await world.pass(6000);
    await world.ended(world.beginGroup("a", `account/${ADA}`, {}));
    await world.pass(100);
    expect(await world.settled(world.accounts.list())).toEqual([]);
  });

  test("replaces a grouped object's group, or else moves it into its shard", async () => {
    using world = await bank("abc", ["old"], []);
    await world.settled(world.accounts("old").credit("x", 3, 1));
    await world.ended(world.beginBackup("a"));
    await world.ended(world.beginGroup("b", "account/old"));
    expect(world.namesAt("b")).toEqual(["account/old"]);
    await world.settled(world.accounts.remove("old"));
    await world.ended(world.beginGroup("b", "account/old", {}));
    expect([world.namesAt("b"), (await world.booksOf("old")).balance]).toEqual([[shardOf("old")], 3]);
  });

  test("keeps the keys of its pending events alive, although they name its former group", async () => {
    using world = await bank("a", ["old"], [ADA]);
    world.handler = (_from, deliver) => deliver().then(() => Promise.reject(new Error("a later step has failed")));
    await world.settled(world.accounts("old").pay(ADA, 1));
    await world.ended(world.beginBackup("a"));
    await world.settled(world.accounts.remove("old"));
    await world.ended(world.beginGroup("a", "account/old", {}));
    await world.pass(1.5 * KEY_MS);
    world.handler = (_from, deliver) => deliver();
    expect((await world.audit()).get(ADA)?.balance).toBe(1);
  });

  test("under another name needs force if it has timers or events", async () => {
    using world = await bank("a", ["idle", "old"], [ADA]);
    await world.settled(world.accounts("old").payLater(ADA, 1, 3_600_000));
    const files = world.backUp();
    await fromFile(world, "account/copy", fileOf(files, "account/idle"));
    await expect(fromFile(world, "account/trial", fileOf(files, "account/old"))).rejects.toThrow(/has timers \(1\).*loadBackup/);
    await fromFile(world, "account/trial", fileOf(files, "account/old"), { force: true });
    expect(await world.settled(world.accounts.admin("trial").timers())).toHaveLength(1);
    const asShard = fromFile(world, shardOf(BOB), fileOf(files, shardOf(ADA)), { force: true, replace: true });
    await expect(asShard).rejects.toThrow("is not that shard's");
  });
});
