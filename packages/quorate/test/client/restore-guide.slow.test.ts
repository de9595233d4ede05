/** The guides' loops restore all groups, even if one of them removes itself as soon as it runs, and can be repeated. */
import { mkdirSync } from "node:fs";
import { readdir } from "node:fs/promises";
import { join } from "node:path";
import { defineMachine, openRaftHost, type RaftHostOptions, writeBackupFile } from "@quorate/raft";
import { freePorts, GENEROUS_MS, Processes, until } from "@quorate/test-support";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { loadExample } from "./page-program.js";

const processes = new Processes();
afterAll(() => processes.endAll());

const PATIENT = { timeoutMs: GENEROUS_MS };
const LIVE = ["b", "c/d", "e", "f"];
const machine = defineMachine({
  version: 1,
  initial: { owner: "" },
  events: {} as { expired: null },
  commands: {
    claim(state, owner: string) {
      state.owner = owner;
    },
    expire() {
      this.emit("expired", null);
    },
  },
  queries: { owner: (state) => state.owner },
});

async function openHosts(names: readonly string[], options: Pick<RaftHostOptions, "placement"> = {}) {
  const [folder, ports] = [processes.folder(), await freePorts(names.length)];
  const cluster = names.map((name, index) => ({ name, address: `127.0.0.1:${ports[index]}` }));
  const logger = { info() {}, warn() {}, error() {} };
  const open = async (id: string) => {
    const host = await openRaftHost({ id, cluster, directory: join(folder, id), stateMachine: machine, logger, ...options });
    onTestFinished(() => host.close({ handOver: false }));
    return host;
  };
  return { cluster, hosts: await Promise.all(names.map(open)) };
}

/** Returns a working directory for each of `count` hosts. The first backup in each is of a group that has expired. */
async function backUp(count: number): Promise<string[]> {
  const [old = expect.fail()] = (await openHosts(["old"])).hosts;
  const folders = Array.from({ length: count }, () => processes.folder());
  const names = [...folders.map((_, index) => `a${index}`), ...LIVE];
  for (const [index, name] of names.entries()) {
    const node = await old.createGroup(name, PATIENT);
    await (LIVE.includes(name) ? machine.client(node, PATIENT).claim(name) : machine.client(node, PATIENT).expire());
    const backups = join(folders[index % count] ?? "", "group-backups");
    mkdirSync(backups, { recursive: true });
    await writeBackupFile(join(backups, encodeURIComponent(name)), node.backup());
  }
  return folders;
}

test.each([
  ["with placement", "docs/guides/disaster.md", { placement: { replicas: 3 } }, 4, 4],
  ["without it", "docs/guides/hosts.md", {}, 3, 1],
])("%s", { timeout: 120_000 }, async (_, page, options, hostCount, restoring) => {
  const folders = await backUp(restoring);
  const { cluster, hosts } = await openHosts(["a", "b", "c", "d"].slice(0, hostCount), options);
  const [first = expect.fail()] = hosts;
  for (const host of hosts) host.onReplica((node, name) => machine.handle(node, { expired: () => host.removeGroup(name) }));
  const loop = (folder: string, index: number): Promise<unknown> => {
    const host = hosts[index] ?? first;
    return loadExample(page, "restoreGroup(", {
      cluster,
      readdir: (path: string) => readdir(join(folder, path)),
      host: { ...host, restoreGroup: (name: string, file: string) => host.restoreGroup(name, join(folder, file)) },
    });
  };
  for (let run = 0; run < 2; run += 1) {
    await Promise.all(folders.map(loop));
    const names = () => first.status().groups.map(({ name }) => name);
    await until(
      () => names().join() === LIVE.join(),
      () => `only the live groups to remain, of ${names().join()}`,
    );
    for (const name of LIVE) expect(await machine.at(first.route(name), PATIENT).owner()).toBe(name);
  }
  for (const name of LIVE)
    await until(
      async () => (await first.locate(name, { refresh: true }))?.voters.length === 3,
      () => `${name} to have three voters`,
    );
});
