/**
 * The directories of four hosts of release 0.13.0 with `placement` must open without loss. The groups started on a, b and c, and some
 * moved to d, after which their former members closed them. Group 0 has a snapshot with the placement. The hosts now have other ports.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { defineMachine, openRaftHost } from "@quorate/raft";
import { freePorts, GENEROUS_MS, Processes, present, unpackDirectory } from "@quorate/test-support";
import { afterAll, expect, onTestFinished, test } from "vitest";

const FILES = JSON.parse(readFileSync(new URL("placed-groups-0.13.0.json", import.meta.url), "utf8")) as Record<string, string>;
const lines = defineMachine({
  version: 1,
  initial: [] as string[],
  commands: { add: (state, line: string) => state.push(line) },
  queries: { all: (state) => state },
});
const processes = new Processes();
afterAll(() => processes.endAll());

test("placed groups stay where they are, and closed ones come back with their data", async () => {
  const root = processes.folder();
  unpackDirectory(FILES, root);
  const cluster = (await freePorts(4)).map((port, index) => ({ name: "abcd".charAt(index), address: `127.0.0.1:${port}` }));
  const options = { stateMachine: lines, placement: { replicas: 3 } };
  const hosts = await Promise.all(
    cluster.map(({ name, address }) =>
      openRaftHost({
        ...options,
        id: name,
        address,
        cluster: cluster.slice(0, 3),
        join: name === "d",
        directory: join(root, name),
      }),
    ),
  );
  for (const host of hosts) onTestFinished(() => host.close({ handOver: false }));
  const first = present(hosts[0], "host a");
  const opened = () => hosts.map((host) => new Set(host.metrics().match(/group="\w+"/g)).size);
  const before = opened();
  await expect.poll(() => first.status().placement?.settled, { timeout: GENEROUS_MS }).toBe(true);
  expect(first.status().placement?.hosts.map(({ zone }) => zone)).toEqual(cluster.map(({ name }) => `zone-${name}`));
  expect([before.reduce((sum, count) => sum + count), opened()]).toEqual([6 * 3, before]);

  await first.retire("d", { timeoutMs: GENEROUS_MS });
  for (let index = 0; index < 6; index += 1)
    for (const host of hosts.slice(0, 3)) {
      const calls = lines.at(present(host.group(`g${index}`) ?? undefined, "the group"), { timeoutMs: GENEROUS_MS });
      expect(await calls.all()).toEqual(Array(5 + 2 * index).fill(`g${index}`));
    }
});
