/** The offline commands on the directories of hosts, and on clusters with leader leases. */
import { spawnSync } from "node:child_process";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { defineMachine, inspectDirectory, openRaftHost, openRaftNode, writeBackupFile } from "@quorate/raft";
import { CLI, freePort, Processes } from "@quorate/test-support";
import { afterAll, expect, test } from "vitest";

const processes = new Processes();
afterAll(() => processes.endAll());

const counter = defineMachine({ version: 1, initial: { count: 0 }, commands: { add: (state) => ++state.count } });

function quorate(...args: string[]): string {
  const { status, stdout, stderr } = spawnSync(process.execPath, [CLI, ...args], { encoding: "utf8" });
  return `${status}: ${stdout}${stderr}`;
}

async function soleMember() {
  const [folder, address] = [processes.folder(), `127.0.0.1:${await freePort()}`];
  const options = { id: "a", cluster: [{ name: "a", address }], directory: join(folder, "a"), stateMachine: counter };
  return { options, address, directory: options.directory, file: join(folder, "backup") };
}

test("a stopped host's groups are listed, inspected and backed up with their last write, even if a name is damaged", async () => {
  const { options, directory, file } = await soleMember();
  const host = await openRaftHost(options);
  for (const name of ["orders", "users"]) await counter.client(await host.createGroup(name)).add();
  await host.close();
  expect(quorate("log", "verify", directory)).toMatch(/^0: group "orders" \(id 2\): up to entry \d+ of term 1\ngroup "users"/);
  expect(quorate("log", "inspect", directory, "--group", "orders")).toMatch(/^0: .*count/s);
  expect(quorate("backup", directory, file)).toMatch(/^1: .*--group NAME/);
  expect(quorate("backup", directory, file, "--group", "order")).toMatch(/^1: .*--group is "order"/);
  writeFileSync(join(directory, "groups/00000002.group"), "damaged");
  expect(quorate("log", "verify", directory)).toMatch(/^2: group "#2"/);
  expect(quorate("backup", directory, file, "--group", "#2")).toMatch(/^0: /);
  await using next = await openRaftHost({ ...options, directory: `${directory}2`, clusterToken: "new" });
  expect(await counter.client(await next.restoreGroup("orders", file)).add()).toBe(2);
});

test("restore and recover create clusters with leases, from a node whose snapshot folder was deleted", async () => {
  const { options, address, directory, file } = await soleMember();
  const node = await openRaftNode(options);
  await counter.client(node).add();
  rmSync(join(directory, "snapshots"), { recursive: true });
  const before = Date.now();
  const { head } = await writeBackupFile(file, node.backup());
  expect(Date.parse(head.takenAt)).toBeGreaterThanOrEqual(before);
  await node.close();
  const flags = ["--name", "a", "--cluster-token", "new", "--leases", "--election-ms", "700"];
  for (const command of [
    ["restore", file, "--cluster", `a=${address}`, "--data"],
    ["recover", directory, "--peer-address", address, "--yes", "--to"],
  ]) {
    const into = `${directory}-${command[0]}`;
    expect(quorate(...command, into, ...flags, "--election-ms", "1")).toMatch(/^1: .*--election-ms is 1: /);
    expect(quorate(...command, into, ...flags)).toMatch(/^0: .*leases: true, electionTimeoutMs: 700/s);
    expect((await inspectDirectory(into)).configurations.at(-1)?.configuration.leases).toBe(true);
    await using next = await openRaftNode({
      ...options,
      directory: into,
      clusterToken: "new",
      leases: true,
      electionTimeoutMs: 700,
    });
    expect(await counter.client(next).add()).toBe(2);
  }
});
