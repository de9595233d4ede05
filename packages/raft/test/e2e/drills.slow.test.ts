/**
 * Every kind of node goes through every recovery procedure, after its log was compacted, and then through the day after. In the
 * upgrade suite, the older release writes the directories and the backups.
 */
import { pathToFileURL } from "node:url";
import * as raft from "@quorate/raft";
import { Processes, until } from "@quorate/test-support";
import { afterAll, describe, expect, test } from "vitest";
import { DrillCluster, type Kind, type Library } from "./drill-cluster.js";

const OLD_PROGRAM = process.env["OLD_PROGRAM"];
const writer: Library =
  OLD_PROGRAM === undefined ? raft : await import(new URL("../../../raft/dist/index.js", pathToFileURL(OLD_PROGRAM)).href);
const WRITTEN = Array.from({ length: 55 }, (_, index) => index);
const NAMES = ["a", "b", "c"];

const processes = new Processes();
afterAll(() => processes.endAll());

async function damageIn(directory: string): Promise<string[]> {
  return (await raft.inspectDirectory(directory)).findings.filter(({ degree }) => degree !== "note").map(({ what }) => what);
}

async function backUpRunning(cluster: DrillCluster, options?: raft.NodeBackupOptions): Promise<void> {
  for (const group of cluster.groups)
    await raft.writeBackupFile(cluster.file(group), (await cluster.member("c").node(group)).backup(options));
}

const DRILLS: Record<string, (cluster: DrillCluster, kind: Kind, isOnDisk: boolean) => Promise<void>> = {
  async "all disks are lost, and a backup is restored"(cluster) {
    await backUpRunning(cluster);
    await cluster.destroy(...NAMES);
    await cluster.rebuild();
  },

  async "the quorum is lost, and a restarted survivor takes a local backup"(cluster) {
    await cluster.destroy("a", "b");
    await cluster.stop();
    await cluster.open("c");
    await backUpRunning(cluster, { local: true });
    await cluster.stop();
    await cluster.rebuild();
  },

  async "the quorum is lost, and the offline tools recover a stopped survivor or name the procedure that can"(
    cluster,
    kind,
    isOnDisk,
  ) {
    await cluster.destroy("a", "b");
    await cluster.stop();
    const survivor = cluster.directory("c");
    const recover = (into: string, to: Parameters<Library["restoreDirectory"]>[2]) =>
      raft.recoverDirectory(survivor, into, { ...to, dropAfter: null });
    if (kind !== "host" && !isOnDisk) return cluster.rebuild(recover);
    if (kind === "host")
      await expect(recover(`${survivor}.new`, { name: "a", address: "a:1", token: "t" })).rejects.toThrow("--group NAME");
    for (const group of cluster.groups) {
      const options = { uncommitted: true, ...(kind === "host" && { group }) };
      // An on-disk member has a usable snapshot file only if it has recently received one.
      await raft.backUpDirectory(survivor, cluster.file(group), options).catch(async (error: Error) => {
        expect([isOnDisk, error.message]).toEqual([true, expect.stringContaining("node.backup({ local: true })")]);
        await cluster.open("c");
        await raft.writeBackupFile(cluster.file(group), (await cluster.member("c").node(group)).backup({ local: true }));
        await cluster.stop();
      });
    }
    await cluster.rebuild();
  },

  async "all members verify, and two are replaced one after the other"(cluster, kind, isOnDisk) {
    await cluster.stop();
    for (const name of NAMES) {
      const directory = cluster.directory(name);
      const { start, onDisk } = await raft.inspectDirectory(directory, null, kind === "host" ? "orders" : undefined);
      expect(start.index).toBeGreaterThan(0);
      expect(onDisk).toBe(isOnDisk);
      expect(await damageIn(directory)).toEqual([]);
    }
    await Promise.all(NAMES.map((name) => cluster.open(name)));
    for (const name of ["c", "b"]) {
      await expectEverywhere(cluster, WRITTEN);
      await cluster.replace(name, true);
    }
  },
};

async function expectEverywhere(cluster: DrillCluster, values: readonly number[]): Promise<void> {
  for (const group of cluster.groups) for (const name of NAMES) expect(await cluster.read(name, group)).toEqual(values);
}

/** Restarts every member, and then wipes and replaces each, with unchanged options and while clients write. */
async function theDayAfter(cluster: DrillCluster, before: readonly number[]): Promise<void> {
  const { acknowledged, stop } = cluster.keepWriting();
  const expectNothingLost = async (): Promise<void> => {
    for (const [group, values] of acknowledged) {
      const count = values.length;
      await until(
        () => values.length > count,
        () => `a write to ${group}`,
      );
      for (const name of NAMES) {
        const expected = [...before, ...values];
        const found = new Set(await cluster.read(name, group));
        expect(expected.filter((value) => !found.has(value))).toEqual([]);
      }
    }
  };
  try {
    for (const name of NAMES) {
      await cluster.stop([name]);
      await cluster.open(name);
      await expectNothingLost();
    }
    for (const name of NAMES) {
      await cluster.replace(name);
      await expectNothingLost();
    }
  } finally {
    await stop();
  }
}

const SETTINGS = [
  ["node", "in memory"],
  ["node", "on disk"],
  ["replica", "in memory"],
  ["replica", "on disk"],
  ["host", "in memory"],
  ["host", "on disk"],
] as const;

describe.each(SETTINGS)("a %s with its state %s", (kind, where) => {
  test.concurrent.each(Object.entries(DRILLS))("%s", async (_title, drill) => {
    const cluster = new DrillCluster(kind, where === "on disk", processes.folder());
    try {
      await cluster.bootstrap(writer);
      await expectEverywhere(cluster, []);
      await cluster.write("c", WRITTEN);
      await expectEverywhere(cluster, WRITTEN);
      for (const group of cluster.groups) {
        const node = await cluster.member("c").node(group);
        await until(
          () => node.status().firstLogIndex > 30,
          () => "a compacted log",
        );
      }

      await drill(cluster, kind, where === "on disk");

      await expectEverywhere(cluster, WRITTEN);
      await cluster.write("b", [200]);
      await expectEverywhere(cluster, [...WRITTEN, 200]);
      const nodes = await Promise.all(NAMES.map((name) => cluster.member(name).node(cluster.groups[0] ?? "")));
      const hasLease = async (): Promise<boolean> => {
        await cluster.write("a", [200]);
        return nodes.some((node) => (node.status().leaseMs ?? 0) > 0);
      };
      await until(hasLease, () => "a leader lease");
      if (cluster.isRebuilt) await theDayAfter(cluster, [...WRITTEN, 200]);
    } finally {
      await cluster.stop();
    }
    for (const name of NAMES) expect(await damageIn(cluster.directory(name))).toEqual([]);
  });
});
