/** Backups and restores that are refused before they change anything, and similar ones that are not. */
import { mkdirSync, readdirSync, renameSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { backUpDirectory, checkBackup, defineMachine, openRaftHost, writeBackupFile } from "@quorate/raft";
import { freePorts, GENEROUS_MS, Processes } from "@quorate/test-support";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { openStore } from "../../src/index.js";
import { quorate } from "../embedded/commands.js";

const processes = new Processes();
afterAll(() => processes.endAll());

const PATIENT = { timeoutMs: GENEROUS_MS };
const INSIDE = "is inside the data directory";
const counterOf = (version: number) =>
  defineMachine({
    version,
    migrations: Object.fromEntries([2, 3].filter((step) => step <= version).map((step) => [step, null])),
    initial: { count: 0 },
    commands: { add: (state) => ++state.count },
  });

async function openHost(directory: string, version = 1, objectVersion = version) {
  const cluster = (await freePorts(1)).map((port) => ({ name: "a", address: `127.0.0.1:${port}` }));
  const counter = counterOf(version);
  const objects = { counter: counterOf(objectVersion) };
  const host = await openRaftHost({ id: "a", cluster, directory, stateMachine: () => counter(), objects });
  onTestFinished(() => host.close());
  return { host, add: (name: string) => counter.at(host.route(name), PATIENT).add() };
}

test("a path with a NUL is refused, and the host keeps serving", async () => {
  const folder = processes.folder();
  const { host, add } = await openHost(join(folder, "data"));
  const node = await host.createGroup("g", PATIENT);
  for (const path of [join(folder, "a\0b"), join(folder, "a\0b", "c")]) {
    const calls = [
      () => host.backup(path),
      () => host.restore(path),
      () => host.restoreGroup("h", path),
      () => writeBackupFile(path, node.backup()),
      () => checkBackup(path),
      () => backUpDirectory(path, join(folder, "out")),
      () => openHost(path),
      () => openStore({ directory: path }),
    ];
    for (const call of calls) await expect(call(), String(call)).rejects.toThrow("contains a NUL character");
  }
  expect([await add("g"), readdirSync(folder)]).toEqual([1, ["data"]]);
});

test("no backup is written into a data directory, even through a link", async () => {
  const cwd = processes.folder();
  const data = join(cwd, "data");
  const { host } = await openHost(data);
  const node = await host.createGroup("g", PATIENT);
  symlinkSync(join(data, "log"), join(cwd, "link"));
  const before = readdirSync(data);
  for (const path of ["data", "data/new/deep", "link/new"]) {
    await expect(host.backup(join(cwd, path))).rejects.toThrow(INSIDE);
    await expect(writeBackupFile(join(cwd, path), node.backup())).rejects.toThrow(INSIDE);
  }
  for (const line of ["backup data data/all", "backup --data data --group g --keep 2 data/series/g", "export data data/x.db"])
    expect(await quorate(line, { cwd })).toMatch(new RegExp(`^1 .*${INSIDE}`));
  await host.close();
  await expect(backUpDirectory(data, join(data, "g.backup"), { group: "g" })).rejects.toThrow(INSIDE);
  expect(readdirSync(data).filter((name) => !before.includes(name))).toEqual([]);
});

test("a backup may be next to the data, behind a link that leaves it, or pass through a temporary directory in it", async () => {
  const cwd = processes.folder();
  const data = join(cwd, "data");
  const { host } = await openHost(data);
  await host.createGroup("g", PATIENT);
  writeFileSync(join(cwd, "identity"), "an SSH key");
  mkdirSync(join(cwd, "volume"));
  symlinkSync(join(cwd, "volume"), join(data, "backups"));
  for (const path of ["data-backup", "data/backups/monday"]) expect((await host.backup(join(cwd, path))).groups).toBe(1);
  expect(await quorate("backup --data data --group g -", { cwd, env: { TMPDIR: data } })).toMatch(
    /^0 .*standard output: intact/s,
  );
});

test("a backup from newer code is refused before the restore opens, and one from older code is restored", async () => {
  const folder = processes.folder();
  const backup = join(folder, "backup");
  const source = await openHost(join(folder, "source"), 2);
  await source.host.createGroup("g", PATIENT);
  await source.add("g");
  await source.host.objects.counter("o", PATIENT).add();
  await source.host.backup(backup);

  for (const [name, version, objectVersion] of [
    ["g", 1, 2],
    ["/counter/8/16", 2, 1],
  ] as const) {
    const { host } = await openHost(join(folder, `older-${version}`), version, objectVersion);
    for (const force of [false, true])
      await expect(host.restore(backup, { force })).rejects.toThrow(
        new RegExp(`backup of "${name}": .*deploy version 2 or later. Nothing was changed`),
      );
    expect(host.status().groups).toEqual([]);
    await host.createGroup("new", PATIENT);
  }

  const newer = await openHost(join(folder, "newer"), 3);
  expect(await newer.host.restore(backup)).toMatchObject({ restored: 2 });
  expect(await newer.add("g")).toBe(2);

  // The way out that the refusal names.
  const { host } = await openHost(join(folder, "partial"), 1, 2);
  const refusal = await host.restore(backup).catch((error: unknown) => (error as Error).message);
  renameSync(/move (.*) aside/.exec(refusal as string)?.[1] ?? "", join(folder, "aside"));
  expect(await host.restore(backup, { force: true })).toMatchObject({ restored: 1, skipped: [{ name: "g" }] });
});
