// Writes the data of three hosts, and three backups of all groups. packages/quorate/test/released/data.test.ts expects exactly this data.
import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync, renameSync } from "node:fs";
import { join } from "node:path";
import { defineMachine, openRaftHost } from "@quorate/raft";
import { freePorts, GENEROUS_MS, until } from "@quorate/test-support";

const LONG_NAME = "é".repeat(127);
const PATIENT = { timeoutMs: GENEROUS_MS };
const CENTURY_MS = 100 * 365 * 86_400_000;

const notes = defineMachine({
  version: 1,
  initial: /** @type {unknown[]} */ ([]),
  events: /** @type {{ planned: string }} */ ({}),
  commands: {
    add: (state, /** @type {unknown} */ note) => state.push(note),
    /** @param {unknown[]} _state @param {string} note @returns {void} */
    plan(_state, note) {
      this.after(CENTURY_MS, "add", note);
      this.emit("planned", note);
    },
  },
});

/** @type {{ text: unknown }} */
const BLANK = { text: null };
const drafts = defineMachine({
  version: 2,
  migrations: { 2: null },
  initial: BLANK,
  events: /** @type {{ sent: string, discarded: null }} */ ({}),
  commands: {
    /** @param {{ text: unknown }} state @param {unknown} text */
    write(state, text) {
      const previous = state.text;
      state.text = text;
      return previous;
    },
    /** @param {unknown} _state @param {string} text @returns {void} */
    writeLater(_state, text) {
      this.after(CENTURY_MS, "write", text);
    },
    /** @param {unknown} _state @param {string} text @returns {void} */
    send(_state, text) {
      this.emit("sent", text);
    },
    /** @returns {void} */
    discard(_state, /** @type {boolean} */ isAnnounced) {
      if (isAnnounced) this.emit("discarded", null);
      this.destroy();
    },
  },
});

const oldTallies = defineMachine({
  version: 1,
  initial: { n: 0 },
  commands: { set: (state, /** @type {number} */ n) => (state.n = n) },
});
const tallies = defineMachine({
  version: 2,
  initial: { count: 0 },
  migrations: {
    2(/** @type {{ n: number }} */ { n }) {
      assert(n > 0, "this object stays at version 1");
      return { count: n };
    },
  },
  limits: { keyMs: 1000 },
  commands: { add: (state) => ++state.count },
});
const KINDS = { objects: { notes, drafts, tallies }, shards: { notes: 1, drafts: 2, tallies: 1 } };

/** @typedef {import("@quorate/raft").RaftHost<import("@quorate/raft").StateMachine, typeof KINDS.objects>} Host */

/** With TIMES, one value of each type that a binary batch entry can hold. */
const VALUES = [
  [undefined, null, false, true, 7, -0.5, "text", 2n ** 70n],
  [{ a: 1 }, Object.assign(Object.create(null), { b: 2 }), new Map([[1, "one"]]), new Set(["x"])],
  [new Date(86_400_000), Uint8Array.of(1, 2), Buffer.of(3)],
];
/** One Temporal value for each stored form. */
const TIMES = [
  Temporal.PlainDate.from("2030-01-02"),
  Temporal.PlainYearMonth.from("2030-01"),
  Temporal.PlainMonthDay.from("02-29"),
  Temporal.ZonedDateTime.from("2030-01-02T03:04[Europe/Paris]"),
  Temporal.Duration.from("P1Y2DT3S"),
];

/** @param {string} what @param {() => boolean | Promise<boolean>} condition */
export const waitFor = (what, condition) => until(condition, () => what, GENEROUS_MS, 100);

/** Resolves with a function that opens one of these hosts. @param {string} folder @param {readonly string[]} names */
async function clusterIn(folder, names) {
  const ports = await freePorts(names.length);
  const cluster = names.map((name, index) => ({ name, address: `127.0.0.1:${ports[index]}` }));
  /** @param {string} id @param {{ purgePeriodMs?: number }} [options] */
  return (id, options) => openRaftHost({ id, cluster, directory: join(folder, id), stateMachine: notes, ...KINDS, ...options });
}

/** @param {string} folder @param {string} first @param {string} second */
async function writeBackups(folder, first, second) {
  const host = await (await clusterIn(folder, ["source"]))("source");
  try {
    await host.objects.notes("ada", { ...PATIENT, key: "before" }).add("in the backup");
    await notes.client(await host.createGroup(LONG_NAME, PATIENT), PATIENT).add("long");
    await host.backup(first);
    for (const name of ["/notes/0/1", LONG_NAME]) await host.removeGroup(name, { ...PATIENT, force: true });
    for (const name of ["bob", "eve"]) await notes.client(await host.createGroup(name, PATIENT), PATIENT).add(name);
    await host.backup(second);
  } finally {
    await host.close();
  }
}

/**
 * Restores every group but eve, whose file disappears once it has been verified.
 * @param {Pick<import("@quorate/raft").RaftHost, "restore">} host @param {string} backup
 */
async function leaveRestoreOpen(host, backup) {
  /** @type {unknown} */
  const manifest = JSON.parse(readFileSync(join(backup, "manifest.json"), "utf8"));
  const { groups } = /** @type {{ groups: { name: string, file: string }[] }} */ (manifest);
  const file = join(backup, groups.find(({ name }) => name === "eve")?.file ?? "");
  const restoring = host.restore(backup, {
    onProgress: ({ activity }) => activity === "restoring" && existsSync(file) && renameSync(file, `${file}.hidden`),
  });
  await assert.rejects(restoring, { reason: "groupsFailed" });
  renameSync(`${file}.hidden`, file);
}

/**
 * Leaves an object in each form that a shard stores, and a message that its recipient has applied but its sender still has.
 * @param {Host} host
 */
async function writeDrafts(host) {
  const { objects } = host;
  const draft = (/** @type {string} */ name) => objects.drafts(name, PATIENT);
  await objects.drafts("päcked", { ...PATIENT, key: "write" }).write(TIMES);
  await draft("päcked").writeLater("later");
  await draft("large").write("x".repeat(100_000));
  await draft("destroyed").discard(true);
  await objects.drafts("gone", { ...PATIENT, key: "write" }).write("gone");
  await draft("gone").discard(false);
  await draft("removed").write("removed");
  await objects.drafts.remove("removed", PATIENT);
  await draft("sender").send("draft");
  for (const name of ["/drafts/0/2", "/drafts/1/2"]) await host.group(name)?.transferLeadership({ to: "a" });
  await objects.drafts.admin("sender", PATIENT).repair(function () {
    for (const { id } of this.events()) this.rewriteEvent(id, "sent", "message");
  });
  const [event] = await objects.drafts.admin("sender", PATIENT).events();
  await objects.drafts("recipient", { ...PATIENT, key: event?.key }).write("message");
}

/**
 * Leaves a shard that has swept its keys, and whose objects have different versions.
 * @param {Host} host @param {string} scratch
 */
async function writeTallies(host, scratch) {
  const [port] = await freePorts(1);
  const backup = join(scratch, "tallies");
  await using old = await openRaftHost({
    id: "old",
    cluster: [{ name: "old", address: `127.0.0.1:${port}` }],
    directory: join(scratch, "old"),
    objects: { tallies: oldTallies },
    shards: { tallies: 1 },
  });
  await old.objects.tallies("migrated", PATIENT).set(1);
  await old.objects.tallies("behind", PATIENT).set(-1);
  await old.backup(backup);
  await host.restore(backup);
  const keyed = host.objects.tallies("migrated", { ...PATIENT, key: "expires" });
  await waitFor("the key to expire", async () => (await keyed.add()) === 3);
}

/** A former member's group file has format 3, which follows the magic number. @param {string} groups */
const hasTombstone = (groups) =>
  readdirSync(groups).some((name) => name.endsWith(".group") && readFileSync(join(groups, name)).readUInt16LE(4) === 3);

/**
 * Host a purges last, so it has everything in snapshots, while b and c have the same data in their logs.
 * @param {string} folder receives the directories a, b and c, and the backups first, second and shards
 * @param {string} scratch
 */
export async function writeHosts(folder, scratch) {
  const [first, second] = [join(folder, "first"), join(folder, "second")];
  await writeBackups(scratch, first, second);

  const open = await clusterIn(folder, ["a", "b", "c"]);
  const [a, b, c] = await Promise.all([open("a"), open("b"), open("c")]);
  const hosts = [a, b, c];
  try {
    await waitFor("the hosts", () => hosts.every((host) => host.readiness().ready));
    await writeTallies(a, scratch);
    await a.restore(first);
    await a.objects.notes("ada", { ...PATIENT, key: "after" }).add(VALUES);
    await a.objects.notes("ada", PATIENT).plan("later");
    await writeDrafts(a);
    await a.backup(join(folder, "shards"));
    // The log then has whole objects, as after a migration.
    for (const name of ["päcked", "large"]) await a.restoreGroup(`drafts/${name}`, join(folder, "shards"), { replace: true });

    const moved = await a.createGroup("moved", { ...PATIENT, members: ["a", "b"] });
    const client = notes.client(moved, { ...PATIENT, session: await moved.openSession(PATIENT) });
    await Promise.all([1, 2, 3].map(() => client.add("shared")));
    await moved.membership.remove("b", PATIENT);
    await waitFor("the tombstone", () => hasTombstone(join(folder, "b", "groups")));

    await notes.client(await c.createGroup("leaving", { ...PATIENT, members: ["c"] }), PATIENT).add("removed");
    await leaveRestoreOpen(a, second);

    // The removal cannot finish while the group's only voter is down.
    await c.close();
    await assert.rejects(a.removeGroup("leaving", { timeoutMs: 3000 }), { outcome: "unknown" });

    await a.close();
    hosts.push(await open("a", { purgePeriodMs: 1000 }));
    const record = join(folder, "a", "purged");
    await waitFor("the purge record", () => existsSync(record));
    const before = readFileSync(record, "utf8");
    await waitFor("a purge", () => readFileSync(record, "utf8") !== before);
  } finally {
    await Promise.all(hosts.map((host) => host.close({ handOver: false })));
  }
}
