/**
 * The directories of four hosts of release 0.10.0 must open without loss. Each of their groups started on a, b and c. `moved` went
 * from c to d, `returned` went there and back, and `missed` left c while that host was down. The hosts now have other ports.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { defineMachine, openRaftHost } from "@quorate/raft";
import { freePorts, GENEROUS_MS, Processes, present, unpackDirectory } from "@quorate/test-support";
import { afterAll, expect, onTestFinished, test } from "vitest";

const FILES = JSON.parse(readFileSync(new URL("moved-groups-0.10.0.json", import.meta.url), "utf8")) as Record<string, string>;
const lines = defineMachine({
  version: 1,
  initial: [] as string[],
  commands: { add: (state, line: string) => state.push(line) },
});
const processes = new Processes();
afterAll(() => processes.endAll());

test("moved groups keep their data, and every host knows where they run", async () => {
  const root = processes.folder();
  unpackDirectory(FILES, root);
  const cluster = (await freePorts(4)).map((port, index) => ({ name: "abcd".charAt(index), address: `127.0.0.1:${port}` }));
  const hosts = await Promise.all(
    cluster.map(({ name }) => openRaftHost({ id: name, cluster, directory: join(root, name), stateMachine: lines })),
  );
  for (const host of hosts) onTestFinished(() => host.close({ handOver: false }));
  for (const [name, voters, count] of [
    ["moved", "abd", 9],
    ["returned", "abc", 17],
    ["missed", "abd", 9],
  ] as const)
    for (const host of hosts) {
      const node = present(host.group(name) ?? undefined, name);
      const local = voters.includes(node.status().id);
      const patiently = { timeout: GENEROUS_MS };
      await expect.poll(() => node.status().state, patiently).toBe(local ? "running" : "joining");
      await expect.poll(() => host.locate(name, { refresh: true }), patiently).toEqual({ voters: voters.split(""), local });
      if (local)
        expect(await lines.client(node, { timeoutMs: GENEROUS_MS }).read((state) => state)).toEqual(Array(count).fill(name));
    }
});
