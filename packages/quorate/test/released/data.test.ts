/**
 * Data that released versions wrote must open without loss. `first.json` (0.1.0) and `second.json` (0.2.0) each contain a data
 * directory and its backup, with every file gzipped and base64-encoded. The server was started twice and then killed, and left a
 * snapshot followed by log entries. Both fixtures have the same keys. In the second, one lease is in the snapshot and one is in
 * the log. scripts/release/fixture.mjs writes the same data as the second, in a file named after the version. A name that also has a commit
 * was written by the build of exactly that commit.
 *
 * From 0.14.0 on, a fixture also has the directories of three hosts and backups of all groups, which
 * scripts/release/host-fixture.mjs describes. Release 0.14.0 has only notes and no shards, and its groups bob and eve are objects.
 */
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { defineMachine, inspectDirectory, openRaftHost, restoreDirectory } from "@quorate/raft";
import { freePorts, GENEROUS_MS, present, unpackDirectory } from "@quorate/test-support";
import { openServer } from "quorate";
import { afterAll, describe, expect, onTestFinished, test } from "vitest";
import { connect } from "../e2e/etcd.js";

interface Stored {
  readonly directory: Readonly<Record<string, string>>;
  readonly backup: string;
  readonly hosts?: Readonly<Record<string, string>>;
}

/** The TTL of the lease that each key is attached to. */
const LEASES = { "config/1": "3600", "late/1": "7200" };
const GENERATED = readdirSync(new URL(".", import.meta.url)).flatMap((name) => /^(\d.*)\.json$/.exec(name)?.[1] ?? []);
const RELEASES = [
  { release: "first", leases: {} },
  ...["second", ...GENERATED].map((release) => ({ release, leases: LEASES })),
].map((each) => ({
  ...each,
  stored: JSON.parse(readFileSync(new URL(`${each.release}.json`, import.meta.url), "utf8")) as Stored,
}));

const folder = mkdtempSync(join(tmpdir(), "quorate-released-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const unpacked = (packed: string): Buffer => gunzipSync(Buffer.from(packed, "base64"));

const EXPECTED: Readonly<Record<string, string>> = {
  after: "txn",
  ...Object.fromEntries([1, 10, 11, 12, 2, 4, 5, 6, 7, 8, 9].map((number) => [`config/${number}`, `value ${number}`])),
  counter: "fifteen",
  ...Object.fromEntries([1, 2, 3, 4, 5].map((number) => [`late/${number}`, `${number}`])),
};

/** Checks that all keys are present, with their history. */
async function check(
  name: string,
  directory: string,
  clusterToken: string,
  expected: typeof EXPECTED,
  leases: object,
  discovers = false,
): Promise<void> {
  const [port = 0] = await freePorts(1);
  const cluster = [{ name, address: `127.0.0.1:${port}` }];
  const members = discovers ? { discover: [`127.0.0.1:${port}`], insecure: true } : { name, cluster };
  // From 0.15.0 on, the directory records the times of its revisions, which are then old enough to be compacted.
  await using server = await openServer({
    ...members,
    clusterToken,
    directory,
    listenClient: "127.0.0.1:0",
    autoCompaction: null,
  });
  await server.ready;
  const etcd = connect([server.clientAddress], 60_000);
  try {
    expect(await etcd.getAll().strings()).toEqual(expected);
    expect((await etcd.get("config/12").exec()).kvs[0]).toMatchObject({ create_revision: "13", version: "1" });
    expect((await etcd.get("counter").exec()).kvs[0]).toMatchObject({ create_revision: "14", version: "15" });
    expect(await etcd.get("counter").revision(27).string()).toBe("14");
    expect(await etcd.get("config/3").revision(27).string()).toBe("value 3");
    await expect(etcd.get("config/1").revision(5).string()).rejects.toThrow(/compacted/);
    const leased: Record<string, string> = {};
    for (const { key, lease } of (await etcd.getAll().exec()).kvs)
      if (lease !== "0") leased[key.toString()] = (await etcd.leaseClient.leaseTimeToLive({ ID: lease })).grantedTTL;
    expect(leased).toEqual(leases);
    const revision = Object.keys(expected).length + 16;
    expect((await etcd.put("new").value("yes")).header.revision).toBe(String(revision + 1));
  } finally {
    etcd.close();
  }
}

const OPENINGS = RELEASES.flatMap((each) => [false, true].map((discovers) => ({ ...each, discovers })));

test.each(OPENINGS)(
  "a directory of the $release release opens (discovery: $discovers)",
  async ({ stored, leases, discovers }) => {
    const directory = mkdtempSync(join(folder, "directory-"));
    unpackDirectory(stored.directory, directory);
    await check("a", directory, "", EXPECTED, leases, discovers);
  },
);

test.each(RELEASES)("a backup of the $release release is restored", async ({ release, stored, leases }) => {
  const file = join(folder, `${release}.backup`);
  writeFileSync(file, unpacked(stored.backup));
  const directory = join(folder, `${release}-restored`);
  await restoreDirectory(file, directory, { name: "r", address: "127.0.0.1:1", token: "restored" });
  const { "late/5": _notCommitted, ...committed } = EXPECTED;
  await expect(check("r", directory, "restored", committed, leases)).rejects.toThrow(/fencing tokens would go backwards/);
  rmSync(join(directory, "restored-as-is"));
  await check("r", directory, "restored", committed, leases);
});

const LONG_NAME = "é".repeat(127);
const PATIENT = { timeoutMs: GENEROUS_MS };
const VALUES = [
  [undefined, null, false, true, 7, -0.5, "text", 2n ** 70n],
  [{ a: 1 }, Object.assign(Object.create(null), { b: 2 }), new Map([[1, "one"]]), new Set(["x"])],
  [new Date(86_400_000), Uint8Array.of(1, 2), Buffer.of(3)],
];
const notes = defineMachine({
  version: 1,
  initial: [] as unknown[],
  commands: { add: (state, note: unknown) => state.push(note) },
  queries: { all: (state) => state },
});

const BLANK: { text: unknown } = { text: null };
const drafts = defineMachine({
  version: 2,
  migrations: { 2: null },
  initial: BLANK,
  commands: {
    write(state, text: unknown) {
      const previous = state.text;
      state.text = text;
      return previous;
    },
  },
  queries: { text: (state) => state.text },
});
const tallies = defineMachine({
  version: 2,
  initial: { count: 0 },
  migrations: { 2: ({ n }: { n: number }) => ({ count: n }) },
  commands: { add: (state) => ++state.count },
  queries: { count: (state) => state.count },
});
const KINDS = { objects: { notes, drafts, tallies }, shards: { notes: 1, drafts: 2, tallies: 1 } };

function unpackHosts({ hosts = {} }: Stored): string {
  const root = mkdtempSync(join(folder, "hosts-"));
  unpackDirectory(hosts, root);
  return root;
}

async function openHosts(root: string, names: readonly string[]) {
  const ports = await freePorts(names.length);
  const cluster = names.map((name, index) => ({ name, address: `127.0.0.1:${ports[index]}` }));
  const hosts = await Promise.all(
    names.map(async (id) => {
      const host = await openRaftHost({ id, cluster, directory: join(root, id), stateMachine: notes, ...KINDS });
      onTestFinished(() => host.close({ handOver: false }));
      return host;
    }),
  );
  await expect.poll(() => hosts.every((host) => host.readiness().ready)).toBe(true);
  return { hosts, cluster };
}

const WITH_HOSTS = RELEASES.filter(({ stored }) => stored.hosts !== undefined).map((each) => ({
  ...each,
  hasShards: !each.release.startsWith("0.14.0"),
}));

type Host = Awaited<ReturnType<typeof openHosts>>["hosts"][number];

/** Only the leader looks up a key. */
async function lead(host: Host, to: string, name: string) {
  const group = present(host.group(name) ?? undefined, name);
  await expect.poll(() => group.transferLeadership({ to }).then(() => group.status().role)).toBe("leader");
}

describe.each(WITH_HOSTS)("the hosts of release $release", ({ stored, hasShards }) => {
  test("have a marked identity, a purge record, a stopped group and a tombstone", async () => {
    expect(unpacked(stored.hosts?.["b/identity"] ?? "").readUInt16LE(4)).toBe(hasShards ? 5 : 4);
    expect(Object.keys(stored.hosts ?? {})).toEqual(expect.arrayContaining(["a/purged", "b/groups/stopped"]));
    const { groups } = await inspectDirectory(join(unpackHosts(stored), "b"));
    expect(groups.filter(({ isDeleted }) => isDeleted).map(({ name }) => name)).toEqual(["moved"]);
  });

  test("have the same state in snapshots and in the log, and continue their restore and removal", async () => {
    const root = unpackHosts(stored);
    const { hosts, cluster } = await openHosts(root, ["a", "b", "c"]);
    const a = present(hosts[0], "host a");

    for (const [index, host] of hosts.entries()) {
      await lead(host, "abc".charAt(index), hasShards ? "/notes/0/1" : "notes/ada");
      expect(await host.objects.notes("ada", { ...PATIENT, key: "before" }).add("in the backup")).toBe(1);
      expect(await host.objects.notes("ada", { ...PATIENT, key: "after" }).add(VALUES)).toBe(2);
      expect(await host.objects.notes("ada", PATIENT).all()).toStrictEqual(["in the backup", VALUES]);
      const admin = host.objects.notes.admin("ada", PATIENT);
      expect(await admin.timers()).toMatchObject([{ command: "add", args: ["later"] }]);
      expect(await admin.events()).toMatchObject([{ name: "planned", payload: "later" }]);
      expect(await notes.at(present(host.group(LONG_NAME) ?? undefined, "group"), PATIENT).all()).toEqual(["long"]);
      expect(await notes.at(host.route("moved"), PATIENT).all()).toEqual(["shared", "shared", "shared"]);
      expect(await host.restore(join(root, "first"))).toMatchObject({ groups: 2, restored: 0 });
    }

    expect(await a.restore(join(root, "second"))).toMatchObject({ groups: 2, restored: 1 });
    for (const host of hosts) expect(await host.objects.notes.list(PATIENT)).toEqual(hasShards ? ["ada"] : ["ada", "bob", "eve"]);
    for (const name of ["bob", "eve"])
      expect(await (hasShards ? notes.at(a.route(name), PATIENT) : a.objects.notes(name, PATIENT)).all()).toEqual([name]);
    expect(await notes.at(await a.createGroup("leaving", PATIENT), PATIENT).all()).toEqual([]);

    await present(a.group("moved") ?? undefined, "group").membership.add(cluster.slice(1, 2), PATIENT);
    const returned = present(hosts[1]?.group("moved") ?? undefined, "former member");
    expect(await notes.at(returned, PATIENT).all()).toEqual(["shared", "shared", "shared"]);
  });

  test("have a backup of all groups that a new host restores", async () => {
    const root = unpackHosts(stored);
    const host = present((await openHosts(root, ["new"])).hosts[0], "host");
    expect(await host.restore(join(root, "first"))).toEqual({ groups: 2, restored: 2, removed: [], skipped: [] });
    expect(await host.objects.notes("ada", { ...PATIENT, key: "before" }).add("in the backup")).toBe(1);
    expect(await host.objects.notes("ada", PATIENT).all()).toEqual(["in the backup"]);
    expect(await notes.at(host.route(LONG_NAME), PATIENT).all()).toEqual(["long"]);
    expect(await host.objects.notes("cy", PATIENT).add("new")).toBe(1);
    expect(await host.objects.notes.list(PATIENT)).toEqual(["ada", "cy"]);
  });
});

describe.each(WITH_HOSTS.filter(({ hasShards }) => !hasShards))("the hosts of release $release", ({ stored }) => {
  test("keep their objects in groups, which serve beside new objects of the same kind, also after a restart", async () => {
    const root = unpackHosts(stored);
    const first = (await openHosts(root, ["a", "b", "c"])).hosts;
    const a = present(first[0], "host a");
    await a.restore(join(root, "second"));
    // The hosts agree on the new protocol once each is connected to all others.
    await expect.poll(() => readFileSync(join(root, "a/identity")).readUInt16LE(4)).toBe(5);
    await a.objects.notes.remove("eve", PATIENT);
    for (const name of ["ada", "cy", "eve"]) await a.objects.notes(name, PATIENT).add("new");
    await Promise.all(first.map((host) => host.close()));

    for (const host of (await openHosts(root, ["a", "b", "c"])).hosts) {
      const names = await host.objects.notes.list(PATIENT);
      expect(names).toEqual(["ada", "bob", "cy", "eve"]);
      expect(names.filter((name) => host.group(`notes/${name}`) !== null)).toEqual(["ada", "bob"]);
      const states = await Promise.all(names.map((name) => host.objects.notes(name, PATIENT).all()));
      expect(states).toStrictEqual([["in the backup", VALUES, "new"], ["bob"], ["new"], ["new"]]);
    }
  });
});

async function checkObjects({ objects }: Host): Promise<void> {
  const names = await objects.drafts.list(PATIENT);
  expect(names).toEqual(["large", "päcked", "recipient", "sender"]);
  const [large, times, ...others] = await Promise.all(names.map((name) => objects.drafts(name, PATIENT).text()));
  expect([large, ...others]).toEqual(["x".repeat(100_000), "message", null]);
  expect((times as { toString(): string }[]).map((time) => `${time.constructor.name} ${time.toString()}`)).toEqual([
    "PlainDate 2030-01-02",
    "PlainYearMonth 2030-01",
    "PlainMonthDay 02-29",
    "ZonedDateTime 2030-01-02T03:04:00+01:00[Europe/Paris]",
    "Duration P1Y2DT3S",
  ]);
  expect(await Promise.all(["behind", "migrated"].map((name) => objects.tallies(name, PATIENT).count()))).toEqual([-1, 3]);
  expect(await objects.drafts.admin("päcked", PATIENT).timers()).toMatchObject([{ command: "write", args: ["later"] }]);
  expect(await objects.drafts.admin("destroyed", PATIENT).events()).toMatchObject([{ name: "discarded" }]);
  const events = await objects.drafts.admin("sender", PATIENT).events();
  expect(events).toMatchObject([{ name: "sent", payload: "message" }]);

  // Without their keys, these calls would return what they wrote the first time, or create their object again.
  expect(await objects.drafts("päcked", { ...PATIENT, key: "write" }).write(times)).toBeNull();
  expect(await objects.drafts("gone", { ...PATIENT, key: "write" }).write("gone")).toBeNull();
  expect(await objects.drafts("recipient", { ...PATIENT, key: events[0]?.key }).write("message")).toBeNull();
  expect(await objects.drafts.list(PATIENT)).toEqual(names);
}

describe.each(WITH_HOSTS.filter(({ hasShards }) => hasShards))("the shards of release $release", ({ stored }) => {
  test("have the same objects in snapshots and in the log", async () => {
    const root = unpackHosts(stored);
    const { hosts } = await openHosts(root, ["a", "b", "c"]);
    // A listing waits for the open restore.
    await hosts[0]?.restore(join(root, "second"));
    for (const [index, host] of hosts.entries()) {
      for (const name of ["/drafts/0/2", "/drafts/1/2"]) await lead(host, "abc".charAt(index), name);
      await checkObjects(host);
    }
  });

  test("have the same objects in a backup", async () => {
    const root = unpackHosts(stored);
    const host = present((await openHosts(root, ["new"])).hosts[0], "host");
    await host.restore(join(root, "shards"));
    await checkObjects(host);
  });
});
