/** `quorate backup --keep`. */
import { copyFileSync, readdirSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { freePorts, Processes } from "@quorate/test-support";
import { openStore } from "quorate";
import { afterAll, expect, test } from "vitest";
import { offlineCommand } from "../../src/cli/offline/run.js";

const processes = new Processes();
afterAll(() => processes.endAll());

async function backUp(
  directory: string,
  file: string,
  series: { keep?: number } = { keep: 2 },
  warnings: string[] = [],
): Promise<{ readonly file: string; readonly deleted: string[] }> {
  const lines: string[] = [];
  const ignore = (): void => undefined;
  await offlineCommand(
    { kind: "backup", source: directory, endpoints: [directory], directory, file, uncommitted: false, ...series, json: true },
    {
      print: (line) => void lines.push(line),
      write: null,
      inform: ignore,
      warn: (message) => void warnings.push(message),
      ask: null,
      showProgress: ignore,
      isTerminal: false,
      catchSignals: () => new Promise(ignore),
    },
  );
  return JSON.parse(lines.join()) as { readonly file: string; readonly deleted: string[] };
}

test("deletes only the store's own older backups, and only after a success", async () => {
  const [directory, folder] = [join(processes.folder(), "data"), processes.folder()];
  const open = () => openStore({ directory, segmentBytes: 1024 * 1024 });
  const next = () => backUp(directory, join(folder, "shop"));
  const lost = await open();
  const ofLostData = await next();
  await lost.close();
  rmSync(directory, { recursive: true });

  const store = await open();
  const first = await next();
  const copies = ["shop-before-upgrade.backup", "shop-1-20200101T000000.000Z.backup", "shop-29990101T000000.000Z.backup"];
  for (const name of copies) copyFileSync(first.file, join(folder, name));
  const notBackup = "shop-20200101T000000.000Z.backup";
  writeFileSync(join(folder, notBackup), "notes");
  const [second, third] = [await next(), await next()];
  expect([first.deleted, second.deleted, third.deleted]).toEqual([[], [], [first.file]]);

  await store.close();
  await expect(next()).rejects.toThrow(/no store is running.*no backup was written/);
  const kept = [ofLostData, second, third].map(({ file }) => basename(file));
  expect(readdirSync(folder).sort()).toEqual([...kept, ...copies, notBackup].sort());
});

test("counts the backups of all members, but not those from before the cluster lost its data", async () => {
  const folder = processes.folder();
  const cluster = (await freePorts(2)).map((port, index) => ({ name: `m${index}`, address: `127.0.0.1:${port}` }));
  /** Starts the cluster with empty directories, and backs up these members in turn. */
  async function backUpNewCluster(indexes: readonly number[]): Promise<string[]> {
    const members = cluster.map(({ name }) => ({ name, cluster, directory: processes.folder(), segmentBytes: 1024 * 1024 }));
    const stores = await Promise.all(members.map((each) => openStore(each)));
    const files: string[] = [];
    for (const index of indexes) files.push((await backUp(members[index]?.directory ?? "", folder)).file);
    await Promise.all(stores.map((store) => store.close()));
    return files.map((file) => basename(file));
  }
  const ofLostData = await backUpNewCluster([1, 0]);
  const current = await backUpNewCluster([0, 1, 0, 1]);
  expect(readdirSync(folder).sort()).toEqual([...ofLostData, ...current.slice(-2)]);
});

test("deletes only its own series' abandoned temporary files, even if the backup then fails", async () => {
  const folder = processes.folder();
  const end = "20200101T000000.000Z.backup";
  const abandoned = [`shop-${end}.part`, `shop-${end}.0123abcd.part`];
  const others = [`shop-1-${end}.0123abcd.part`, `shop-${end}.gz.part`, "shop.part", `shop-${end}`];
  const recent = `shop-${end}.ffffffff.part`;
  for (const name of [...abandoned, ...others, recent]) {
    const modified = new Date(Date.now() - (name === recent ? 23 : 25) * 3_600_000);
    writeFileSync(join(folder, name), "");
    utimesSync(join(folder, name), modified, modified);
  }
  await expect(backUp(processes.folder(), join(folder, "shop"))).rejects.toThrow("no backup was written");
  expect(readdirSync(folder).sort()).toEqual([...others, recent].sort());
});

test("without --keep, deletes the abandoned temporary files of that name, and names younger ones", async () => {
  const folder = processes.folder();
  const [recent, other] = ["monday.ffffffff.part", "tuesday.0123abcd.part"];
  for (const name of ["monday.0123abcd.part", recent, other]) {
    const modified = new Date(Date.now() - (name === recent ? 23 : 25) * 3_600_000);
    writeFileSync(join(folder, name), "");
    utimesSync(join(folder, name), modified, modified);
  }
  const warnings: string[] = [];
  await expect(backUp(processes.folder(), join(folder, "monday"), {}, warnings)).rejects.toThrow("no backup was written");
  expect(readdirSync(folder).sort()).toEqual([recent, other]);
  expect(warnings).toEqual([expect.stringContaining(recent)]);
});
