/** Hosts with many groups are upgraded and rolled back one at a time. In every mix of releases, they must survive a failure. */
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import * as current from "@quorate/raft";
import { freePorts, GENEROUS_MS, Processes, present, unpackDirectory, until } from "@quorate/test-support";
import { afterAll, expect, onTestFinished, test } from "vitest";

const OLD_PROGRAM = process.env["OLD_PROGRAM"];
const LONG_TIMEOUT = { timeoutMs: GENEROUS_MS };
const NAMES = ["a", "b", "c", "d"];
/** Each host lacks a replica of every fourth group. */
const GROUPS = Array.from({ length: 12 }, (_, at) => ({ name: `tenant-${at}`, members: NAMES.toSpliced(at % 4, 1) }));

const processes = new Processes();
afterAll(() => processes.endAll());

/** A set of bytes, so that a write with an unknown outcome can be retried. */
function byteSet() {
  const values = new Set<number>();
  return {
    values: () => [...values].sort((a, b) => a - b),
    apply: (entries: readonly current.CommittedEntry[]) =>
      entries.map(({ data }) => Uint8Array.of(values.add(data[0] ?? 0).size)),
    snapshot: () => [Uint8Array.from(values)],
    restore(chunk: Uint8Array): void {
      for (const value of chunk) values.add(value);
    },
  };
}

async function retrying<T>(call: () => Promise<T>): Promise<T> {
  for (const deadline = Date.now() + GENEROUS_MS; ;) {
    try {
      return await call();
    } catch (error) {
      if (Date.now() > deadline || ((error as current.RaftError).retry ?? "never") === "never") throw error;
    }
  }
}

async function setUp() {
  const old = (await import(new URL("../../../raft/dist/index.js", pathToFileURL(OLD_PROGRAM ?? "")).href)) as typeof current;
  const cluster = (await freePorts(NAMES.length)).map((port, at) => ({
    name: NAMES[at] as string,
    address: `127.0.0.1:${port}`,
  }));
  const folder = processes.folder();
  const hosts = new Map<string, current.RaftHost<ReturnType<typeof byteSet>>>();
  onTestFinished(async () => {
    await Promise.all([...hosts.values()].map((host) => host.close({ handOver: false })));
  });
  const builds = new Map<string, typeof current>();
  async function open(id: string, build: typeof current, more: Partial<current.RaftHostOptions> = {}): Promise<void> {
    builds.set(id, build);
    hosts.set(id, await build.openRaftHost({ id, cluster, directory: `${folder}/${id}`, ...more, stateMachine: byteSet }));
  }
  async function close(id: string, handOver: boolean): Promise<void> {
    await hosts.get(id)?.close({ handOver });
    hosts.delete(id);
  }
  return { old, cluster, hosts, builds, open, close };
}

test.skipIf(OLD_PROGRAM === undefined)(
  "hosts of two releases quiesce, fail over and keep every write",
  async () => {
    const { old, hosts, builds, open, close } = await setUp();
    const written: number[] = [];

    const replicasOf = ({ name, members }: (typeof GROUPS)[number]) =>
      members.filter((id) => hosts.has(id)).map((id) => present(hosts.get(id)?.group(name) ?? undefined, `${name} on ${id}`));
    async function writeAndReadEverywhere(): Promise<void> {
      const value = written.length;
      written.push(value);
      await Promise.all(
        GROUPS.map((group) => retrying(() => present(replicasOf(group)[0], "a replica").propose(Uint8Array.of(value)))),
      );
      for (const node of GROUPS.flatMap(replicasOf))
        expect(await retrying(() => node.read((machine) => machine.values()))).toEqual(written);
    }
    async function quiesce(): Promise<void> {
      for (const [id, host] of hosts)
        await until(
          () => /_host_awake_groups\S* 0$/m.test(host.metrics({ groups: [] })),
          () => `the groups on ${id} to quiesce`,
        );
    }

    await Promise.all(NAMES.map((id) => open(id, old)));
    for (const { name, members } of GROUPS)
      await hosts.get(members[0] as string)?.createGroup(name, { members, ...LONG_TIMEOUT });
    await until(
      () => [...hosts.values()].every((host) => GROUPS.every(({ name }) => host.group(name) !== null)),
      () => "every host to know every group",
    );
    for (const build of [current, old]) {
      for (const [at, id] of NAMES.entries()) {
        await close(id, true);
        await open(id, build);
        await writeAndReadEverywhere();
        await quiesce();

        const failing = NAMES[(at + 2) % NAMES.length] as string;
        await close(failing, false);
        await writeAndReadEverywhere();
        await open(failing, present(builds.get(failing), failing));
        await writeAndReadEverywhere();
      }
    }
  },
  300_000,
);

test.skipIf(OLD_PROGRAM === undefined)(
  "a group moves to a host that has never opened it, under a leader of either release, and that host can be rolled back",
  async () => {
    const { old, cluster, hosts, open, close } = await setUp();
    await Promise.all(NAMES.map((id) => open(id, id === "a" || id === "b" ? old : current)));
    const hostOf = (id: string) => present(hosts.get(id), id);
    async function nodeOf(id: string, name: string) {
      await until(
        () => hostOf(id).group(name) !== null,
        () => `${id} to know ${name}`,
      );
      return present(hostOf(id).group(name) ?? undefined, name);
    }
    const valuesOn = (id: string, name: string) =>
      retrying(async () => (await nodeOf(id, name)).read((machine) => machine.values()));
    const [moved, foreign] = [["a", "c"], "elsewhere"];
    for (const name of [foreign, "removed"]) await hostOf("a").createGroup(name, { members: ["a", "b", "c"], ...LONG_TIMEOUT });
    // Each of these groups has the name of its only voter, and so of its leader.
    for (const leader of moved) {
      const node = await hostOf(leader).createGroup(leader, { members: [leader], ...LONG_TIMEOUT });
      await retrying(() => node.propose(Uint8Array.of(1)));
      const waiting = await nodeOf("d", leader);
      expect(hostOf("d").metrics()).not.toContain(`group="${leader}"`);
      await node.membership.add(cluster.slice(3));
      await retrying(() => waiting.propose(Uint8Array.of(2)));
    }
    expect(await hostOf("d").locate(foreign)).toEqual({ voters: ["a", "b", "c"], local: false });
    await hostOf("d").removeGroup("removed", LONG_TIMEOUT);

    for (const build of [old, current]) {
      await close("d", true);
      await open("d", build);
      for (const name of moved) expect(await valuesOn("d", name)).toEqual([1, 2]);
      expect((await nodeOf("d", foreign)).status().state).not.toBe("running");
      expect(hostOf("d").group("removed")).toBeNull();
    }
    expect(hostOf("d").metrics()).not.toContain(`group="${foreign}"`);
  },
  300_000,
);

test.skipIf(OLD_PROGRAM === undefined)(
  "hosts of two releases adopt placement, admit a host of either, and can be rolled back",
  async () => {
    const { old, hosts, open, close } = await setUp();
    const hostOf = (id: string) => present(hosts.get(id), id);
    const placement = { replicas: 3 };
    async function restart(id: string, build: typeof current, more: Partial<current.RaftHostOptions> = {}): Promise<void> {
      await close(id, true);
      await open(id, build, more);
    }
    async function settle(): Promise<void> {
      await until(
        () => hostOf("a").status().placement?.settled === true,
        () => `the groups to move: ${JSON.stringify(hostOf("a").status().placement)}`,
      );
    }
    async function expectWrites(): Promise<void> {
      for (const { name } of GROUPS) {
        const [voter = ""] = (await retrying(() => hostOf("a").locate(name, { refresh: true })))?.voters ?? [];
        const node = present(hostOf(voter).group(name) ?? undefined, `${name} on ${voter}`);
        expect(await retrying(() => node.read((machine) => machine.values()))).toEqual([7]);
      }
    }
    await Promise.all(NAMES.map((id) => open(id, old)));
    for (const { name, members } of GROUPS) {
      const node = await hostOf(members[0] as string).createGroup(name, { members, ...LONG_TIMEOUT });
      await retrying(() => node.propose(Uint8Array.of(7)));
    }

    for (const id of NAMES) await restart(id, id === "a" || id === "b" ? current : old, { placement });
    await settle();
    await expectWrites();

    for (const [id, build] of [
      ["e", old],
      ["f", current],
    ] as const) {
      const address = `127.0.0.1:${(await freePorts(1))[0]}`;
      await open(id, build, { address, join: true, placement });
      await hostOf("a").membership.add({ name: id, address }, LONG_TIMEOUT);
    }
    await settle();
    await expectWrites();

    for (const id of ["a", "b"]) await restart(id, old, { placement });
    await settle();
    await expectWrites();
  },
  300_000,
);

test.skipIf(OLD_PROGRAM === undefined).for(["this build", "the other build"])(
  "hosts are retired and removed, and groups are removed, in a cluster of both releases that is led by %s",
  { timeout: 300_000 },
  async (leading) => {
    const { old, hosts, open, close } = await setUp();
    const hostOf = (id: string) => present(hosts.get(id), id);
    const placement = { replicas: 3 };
    const preferred = leading === "this build" ? "a" : "b";
    const start = (id: string) => open(id, id === "a" ? current : old, { placement, priority: id === preferred ? 100 : 1 });
    await Promise.all(NAMES.map(start));
    for (const { name } of GROUPS) {
      await hostOf("a").createGroup(name, LONG_TIMEOUT);
      await retrying(() => hostOf("a").route(name).propose(Uint8Array.of(7)));
    }
    // A leader that closes hands over to the voter with the highest priority.
    for (;;) {
      await retrying(() => hostOf(preferred).locate("absent", LONG_TIMEOUT));
      const leader = hostOf(preferred).status().host.leader?.name;
      if (leader === preferred) break;
      if (leader === undefined) continue;
      await close(leader, true);
      await start(leader);
    }
    const canary = hostOf("a");
    for (const id of ["e", "f"]) {
      const address = `127.0.0.1:${(await freePorts(1))[0]}`;
      await open(id, current, { address, join: true, placement, priority: 1 });
      await until(
        () => canary.readiness().ready,
        () => "a to be ready",
      );
      await retrying(() => canary.membership.add({ name: id, address }, LONG_TIMEOUT));
    }
    await until(
      () => canary.status().placement?.settled === true,
      () => "the groups to move",
    );

    await Promise.all(["d", "e"].map((id) => canary.retire(id, { timeoutMs: 120_000 })));
    await expect(canary.membership.remove(["c", "f"], LONG_TIMEOUT)).rejects.toMatchObject({ reason: "groupsStranded" });
    await close("f", false);
    await retrying(() => canary.membership.remove("f", LONG_TIMEOUT));
    await canary.removeGroup("tenant-0", LONG_TIMEOUT);

    await close("a", true);
    await open("a", old, { placement });
    await until(
      () => hostOf("a").status().placement?.settled === true,
      () => `the groups to move: ${JSON.stringify(hostOf("a").status().placement)}`,
    );
    expect(hostOf("a").group("tenant-0")).toBeNull();
    for (const { name } of GROUPS.slice(1))
      expect(
        await retrying(() => present(hostOf("a").group(name) ?? undefined, name).read((machine) => machine.values())),
      ).toEqual([7]);
  },
);

test.skipIf(OLD_PROGRAM === undefined).for(["this build", "the other build"])(
  "a host of %s routes calls to voters of the opposite build",
  { timeout: 300_000 },
  async (caller) => {
    const { old, hosts, open, close } = await setUp();
    const [own, opposite] = caller === "this build" ? [current, old] : [old, current];
    await Promise.all(NAMES.map((id) => open(id, id === "d" ? own : opposite)));
    const hostOf = (id: string) => present(hosts.get(id), id);
    const node = await hostOf("a").createGroup("acme", { members: ["a", "b", "c"], ...LONG_TIMEOUT });
    const route = hostOf("d").route("acme");
    for (const value of [1, 2]) await retrying(() => route.propose(Uint8Array.of(value), LONG_TIMEOUT));
    await close("d", true);
    expect(await retrying(() => node.read((machine) => machine.values()))).toEqual([1, 2]);
    for (const id of ["a", "b", "c"]) expect(hostOf(id).status().host.warnings.join()).not.toContain("cannot be decoded");
  },
);

const CENTURY_MS = 100 * 365 * 86_400_000;

function notesOf(build: typeof current) {
  return build.defineMachine({
    version: 1,
    initial: [] as string[],
    events: {} as { planned: string },
    commands: {
      add: (state, note: string) => state.push(note),
      plan(_state, note: string): void {
        this.after(CENTURY_MS, "add", note);
        this.emit("planned", note);
      },
    },
    queries: { all: (state) => state },
  });
}

type Notes = ReturnType<typeof notesOf>;

/** Hosts whose groups and objects are lists of notes. */
function deployIn(folder: string) {
  const hosts = new Map<string, current.RaftHost<ReturnType<Notes>, { notes: Notes }>>();
  onTestFinished(async () => {
    await Promise.all([...hosts.values()].map((host) => host.close({ handOver: false })));
  });
  async function deploy(
    id: string,
    build: typeof current,
    options: Pick<current.RaftHostOptions, "cluster" | "placement">,
  ): Promise<void> {
    await hosts.get(id)?.close();
    const notes = notesOf(build);
    hosts.set(
      id,
      await build.openRaftHost({ ...options, id, directory: `${folder}/${id}`, stateMachine: notes, objects: { notes } }),
    );
  }
  return { deploy, hostOf: (id: string) => present(hosts.get(id), id) };
}

test.skipIf(OLD_PROGRAM === undefined)(
  "objects keep their keys, timers and events across an upgrade and a rollback, and the other build restores a backup of this one",
  async () => {
    const { old, cluster } = await setUp();
    const folder = processes.folder();
    const { deploy, hostOf } = deployIn(folder);
    const names: string[] = [];
    async function expectObjects(id: string): Promise<void> {
      const { notes } = hostOf(id).objects;
      for (const name of names) {
        expect(await retrying(() => notes(name, { key: "once" }).add(name))).toBe(1);
        expect(await notes(name, LONG_TIMEOUT).all()).toEqual([name]);
        expect(await notes.admin(name, LONG_TIMEOUT).timers()).toMatchObject([{ command: "add", args: ["later"] }]);
        expect(await notes.admin(name, LONG_TIMEOUT).events()).toMatchObject([{ name: "planned", payload: "later" }]);
      }
    }
    async function createObject(id: string): Promise<void> {
      const name = `object-${names.length}`;
      names.push(name);
      await retrying(() => hostOf(id).objects.notes(name, { key: "once" }).add(name));
      await retrying(() => hostOf(id).objects.notes(name, { key: "plan" }).plan("later"));
    }

    await Promise.all(NAMES.map((id) => deploy(id, old, { cluster })));
    await createObject("a");
    async function roll(build: typeof current, ids: readonly string[]): Promise<void> {
      for (const id of ids) {
        await deploy(id, build, { cluster });
        await createObject(id);
        await expectObjects(id);
      }
    }
    // A rollback is possible until the last host has been upgraded.
    for (const build of [current, old]) await roll(build, NAMES.slice(0, -1));

    await deploy("a", current, { cluster });
    await retrying(() => hostOf("a").backup(`${folder}/backup`));
    await deploy("new", old, { cluster: [{ name: "new", address: `127.0.0.1:${(await freePorts(1))[0]}` }] });
    expect(await hostOf("new").restore(`${folder}/backup`)).toMatchObject({ restored: names.length });
    await expectObjects("new");

    await roll(current, NAMES.slice(1));
    await until(
      () => readFileSync(`${folder}/a/identity`).readUInt16LE(4) === 5,
      () => "host a has not marked its directory",
    );
    await expect(deploy("a", old, { cluster })).rejects.toThrow("has format 5, but this version supports formats up to 4");
    await deploy("a", current, { cluster });
    await expectObjects("a");
  },
  300_000,
);

/** The releases digest the arguments of a keyed call differently, above all their containers and undefined properties. */
interface Letter {
  readonly to: string;
  readonly text: string;
  readonly tags: readonly (readonly string[])[];
  readonly urgent: undefined;
}

function mailboxOf(build: typeof current) {
  return build.defineMachine({
    version: 1,
    initial: [] as string[],
    events: {} as { sent: Letter },
    commands: {
      send(_state, to: string, text: string): void {
        this.emit("sent", { to, text, tags: [[to], [], [text]], urgent: undefined });
      },
      receive: (state, { text }: Letter) => state.push(text),
    },
    queries: { all: (state) => state },
  });
}

/** Hosts whose objects send letters. The handler of a letter called "stuck" delivers it, but then fails until `isStuck` is cleared. */
function postOffice(folder: string, cluster: current.RaftHostOptions["cluster"]) {
  const hosts = new Map<string, current.RaftHost<current.StateMachine, { mailbox: ReturnType<typeof mailboxOf> }>>();
  const office = {
    hosts,
    isStuck: true,
    /** The hosts that have delivered the stuck letter since they started. */
    repeaters: new Set<string>(),
    hostOf: (id: string) => present(hosts.get(id), id),
    async deploy(id: string, build: typeof current): Promise<void> {
      const previous = hosts.get(id);
      hosts.delete(id);
      await previous?.close();
      office.repeaters.delete(id);
      const host = await build.openRaftHost({
        id,
        cluster,
        directory: `${folder}/${id}`,
        objects: { mailbox: mailboxOf(build) },
      });
      async function sent(letter: Letter, { key }: { readonly key: string }): Promise<void> {
        await host.objects.mailbox(letter.to, { key }).receive(letter);
        if (letter.text !== "stuck") return;
        office.repeaters.add(id);
        if (office.isStuck) throw new Error("the event stays pending");
      }
      host.objects.mailbox.handle({ sent }, { retryDelayMs: 50, onError: () => undefined });
      hosts.set(id, host);
    },
  };
  onTestFinished(async () => {
    await Promise.all([...hosts.values()].map((host) => host.close({ handOver: false })));
  });
  return office;
}

test.skipIf(OLD_PROGRAM === undefined)(
  "each message is applied once across a canary's rollback and the upgrade, while objects are created throughout",
  async () => {
    const { old, cluster } = await setUp();
    const [folder, ids] = [processes.folder(), NAMES.slice(0, 3)];
    const office = postOffice(folder, cluster.slice(0, 3));
    const { hosts, hostOf } = office;
    const senders: string[] = [];
    const progress = { isOver: false };
    const recipientOf = (index: number): string => `inbox-${Math.floor(index / 4)}`;
    /** A host may close during a call, so any error is retried on another one. */
    async function keepSending(): Promise<void> {
      for (let [turn, failedAt] = [0, 0]; !progress.isOver || failedAt > 0; turn += 1) {
        const [host, name] = [[...hosts.values()][turn % hosts.size], `sender-${senders.length}`];
        try {
          await present(host, "a host").objects.mailbox(name, { key: "once" }).send(recipientOf(senders.length), name);
          senders.push(name);
          failedAt = 0;
        } catch (error) {
          failedAt ||= Date.now();
          if (Date.now() - failedAt > GENEROUS_MS) throw error;
        }
        await sleep(200);
      }
    }
    /** The host then runs the sender's handler, and looks up the recipient's key. */
    async function expectRepetitionOn(id: string): Promise<void> {
      for (const name of ["mailbox/bob", "mailbox/ada"]) {
        const node = () => present(hostOf(id).group(name) ?? undefined, name);
        const lead = async () => {
          await node().transferLeadership({ to: id });
          return node().status().role;
        };
        await expect.poll(lead, { timeout: GENEROUS_MS }).toBe("leader");
      }
      const created = senders.length;
      await until(
        () => office.repeaters.has(id) && senders.length >= created + 5,
        () => `${id} to repeat the message, and objects to be created`,
      );
      expect(await retrying(() => hostOf(id).objects.mailbox("bob", LONG_TIMEOUT).all())).toEqual(["stuck"]);
      expect(await hostOf(id).objects.mailbox.admin("ada", LONG_TIMEOUT).events()).toMatchObject([{ name: "sent" }]);
    }

    await Promise.all(ids.map((id) => office.deploy(id, old)));
    await retrying(() => hostOf("a").objects.mailbox("ada", { key: "once" }).send("bob", "stuck"));
    const sending = keepSending();
    onTestFinished(() => {
      progress.isOver = true;
      return sending;
    });
    await expectRepetitionOn("a");
    for (const [id, build] of [["a", current], ["a", old], ...ids.map((each) => [each, current] as const)] as const) {
      await office.deploy(id, build);
      await expectRepetitionOn(id);
    }
    const hasShard = () =>
      hostOf("a")
        .status()
        .groups.some(({ name }) => name.startsWith("/mailbox/"));
    await until(hasShard, () => "a shard");
    // Now the recipient uses the new digest for new keys.
    await office.deploy("a", current);
    office.isStuck = false;
    progress.isOver = true;
    await sending;

    const { mailbox } = hostOf("b").objects;
    for (const name of ["ada", ...senders])
      await expect.poll(() => mailbox.admin(name, LONG_TIMEOUT).events(), { timeout: GENEROUS_MS }).toEqual([]);
    expect(await mailbox("bob", LONG_TIMEOUT).all()).toEqual(["stuck"]);
    const inboxes = Map.groupBy(senders, (_, index) => recipientOf(index));
    for (const [name, texts] of inboxes) expect((await mailbox(name, LONG_TIMEOUT).all()).sort()).toEqual(texts.sort());
    expect(await mailbox.list(LONG_TIMEOUT)).toEqual(["ada", "bob", ...senders, ...inboxes.keys()].sort());
    expect(new Set(senders.map((name) => hostOf("b").group(`mailbox/${name}`) === null))).toEqual(new Set([false, true]));
  },
  300_000,
);

test.skipIf(OLD_PROGRAM === undefined)(
  "one host of this build lets hosts of release 0.14.0 mark their directories, and can then be rolled back",
  async () => {
    const { old, cluster } = await setUp();
    const folder = processes.folder();
    // Release 0.13.0 wrote these directories, and host d stays down, so release 0.14.0 never marks them by itself.
    const stored = readFileSync(new URL("../released/placed-groups-0.13.0.json", import.meta.url), "utf8");
    unpackDirectory(JSON.parse(stored) as Record<string, string>, folder);
    const { deploy, hostOf } = deployIn(folder);
    const options = { cluster: cluster.slice(0, 3), placement: { replicas: 3 } };
    const add = (id: string, name: string) =>
      hostOf(id)
        .objects.notes(name, { ...LONG_TIMEOUT, key: "once" })
        .add(name);
    const formats = () => ["a", "b", "c"].map((id) => readFileSync(`${folder}/${id}/identity`).readUInt16LE(4));

    await Promise.all(["a", "b", "c"].map((id) => deploy(id, old, options)));
    await expect(hostOf("b").createGroup("x".repeat(65), LONG_TIMEOUT)).rejects.toMatchObject({ reason: "upgradePending" });
    expect(formats()).toEqual([3, 3, 3]);

    await deploy("a", current, options);
    for (const id of ["a", "b", "c"]) expect(await retrying(() => add(id, id))).toBe(1);
    expect(formats()).toEqual([4, 4, 4]);

    await deploy("a", old, options);
    for (const name of ["a", "b", "c"]) expect(await retrying(() => add("a", name))).toBe(1);
    expect(await retrying(() => notesOf(old).at(hostOf("a").route("g0")).all())).toEqual(Array(5).fill("g0"));
  },
  300_000,
);
