/** Hosts with many groups are upgraded and downgraded one at a time. In every mix of releases, they must survive a failure. */
import { pathToFileURL } from "node:url";
import * as current from "@quorate/raft";
import { freePorts, GENEROUS_MS, Processes, present, until } from "@quorate/test-support";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { LIFECYCLE_SINCE, PLACEMENT_SINCE } from "../../src/runtime/wire/payload.js";
import { ROUTES_SINCE } from "../../src/runtime/wire/routed-notes.js";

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
  for (const deadline = Date.now() + GENEROUS_MS; ; ) {
    try {
      return await call();
    } catch (error) {
      if (Date.now() > deadline || ((error as current.RaftError).retry ?? "never") === "never") throw error;
    }
  }
}

async function oldProtocolVersion(): Promise<number> {
  const runtime = new URL("../../../raft/dist/runtime/index.js", pathToFileURL(OLD_PROGRAM ?? ""));
  return ((await import(runtime.href)) as { PROTOCOL_VERSION?: number }).PROTOCOL_VERSION ?? 0;
}

async function setUp() {
  const old = (await import(new URL("../../../raft/dist/index.js", pathToFileURL(OLD_PROGRAM ?? "")).href)) as typeof current;
  const cluster = (await freePorts(NAMES.length)).map((port, at) => ({
    name: NAMES[at] as string,
    address: `127.0.0.1:${port}`,
  }));
  const folder = processes.folder();
  const hosts = new Map<string, current.RaftHost<ReturnType<typeof byteSet>>>();
  onTestFinished(async () => void (await Promise.all([...hosts.values()].map((host) => host.close({ handOver: false })))));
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
    /** Only the new release counts its awake groups, but those include the groups that an older host leads. */
    async function quiesce(): Promise<void> {
      for (const [id, host] of [...hosts].filter(([name]) => builds.get(name) === current))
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
    // A release before 0.12.0 has opened every group.
    expect(hostOf("d").metrics().includes(`group="${foreign}"`)).toBe((await oldProtocolVersion()) < LIFECYCLE_SINCE);
  },
  300_000,
);

test.runIf(OLD_PROGRAM !== undefined && (await oldProtocolVersion()) === PLACEMENT_SINCE - 1)(
  "placement is turned on in a cluster of release 0.12.0, after which that release is refused",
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

    // The canary runs until it has warned of the other hosts, so it has had the time to mark its directory.
    await restart("a", current, { placement });
    await until(
      () =>
        hostOf("a")
          .status()
          .host.warnings.some((text) => text.endsWith("set placement.replicas to 3 on b, c, d")),
      () => "the canary to warn that placement has not started",
    );
    await hostOf("a").createGroup("by the canary", LONG_TIMEOUT);
    await restart("a", old);
    await retrying(() => hostOf("a").removeGroup("by the canary"));

    for (const id of NAMES) await restart(id, current, { placement });
    await settle();
    await expectWrites();

    for (const id of NAMES) await close(id, false);
    for (const id of NAMES)
      await expect(open(id, old)).rejects.toThrow(
        /has format 3, but this version supports formats up to 2: start it with the version that wrote it/,
      );
    for (const id of NAMES) await open(id, current, { placement });
    await settle();
    const address = `127.0.0.1:${(await freePorts(1))[0]}`;
    await open("e", old, { address, join: true });
    await hostOf("a").membership.add({ name: "e", address }, { waitFor: "committed" });
    const refusal = "e runs release 0.12.0 or earlier, which cannot take part in a cluster that has used placement: upgrade e";
    await until(
      () => hostOf("a").status().host.warnings.join().includes(refusal),
      () => `the new host to be refused: ${hostOf("a").status().host.warnings.join("\n")}`,
    );
    await restart("e", current, { address, join: true, placement });
    await hostOf("a").membership.wait(LONG_TIMEOUT);
    await settle();
    await expectWrites();
  },
  300_000,
);

test.skipIf(OLD_PROGRAM === undefined)(
  "a route works as soon as one voter is upgraded, and otherwise names the hosts to upgrade",
  async () => {
    const { old, hosts, open, close } = await setUp();
    await Promise.all(NAMES.map((id) => open(id, id === "d" ? current : old)));
    const hostOf = (id: string) => present(hosts.get(id), id);
    const node = await hostOf("a").createGroup("acme", { members: ["a", "b", "c"], ...LONG_TIMEOUT });
    const route = hostOf("d").route("acme");
    if ((await oldProtocolVersion()) < ROUTES_SINCE)
      await expect(route.propose(Uint8Array.of(9))).rejects.toMatchObject({
        outcome: "not-executed",
        message: expect.stringMatching(/(Host [abc]: its release does not support routes: upgrade it.*){3}/) as string,
      });

    await close("c", true);
    await open("c", current);
    await retrying(() => node.transferLeadership({ to: "a" }));
    await retrying(() => hostOf("d").route("acme").propose(Uint8Array.of(1)));
    await route.propose(Uint8Array.of(2), LONG_TIMEOUT);
    await close("d", true);
    expect(await node.read((machine) => machine.values())).toEqual([1, 2]);
    for (const id of ["a", "b"]) expect(hostOf(id).status().host.warnings.join()).not.toContain("cannot be decoded");
  },
  300_000,
);
