/**
 * The directories of four hosts of release 0.12.0 must open without loss. Each host has never opened the group that is named after it,
 * and knows that group only from the group list. The hosts now have other ports.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { defineMachine, openRaftHost } from "@quorate/raft";
import { freePorts, GENEROUS_MS, Processes, present, unpackDirectory } from "@quorate/test-support";
import { afterAll, expect, onTestFinished, test } from "vitest";

const FILES = JSON.parse(readFileSync(new URL("unopened-groups-0.12.0.json", import.meta.url), "utf8")) as Record<string, string>;
const NAMES = ["a", "b", "c", "d"];
const LONG_TIMEOUT = { timeoutMs: GENEROUS_MS };
const lines = defineMachine({
  version: 1,
  initial: [] as string[],
  commands: { add: (state, line: string) => state.push(line) },
  queries: { all: (state) => state },
});
const processes = new Processes();
afterAll(() => processes.endAll());

test("every group has its data, and a host opens one that it has never run only when it is added", async () => {
  const root = processes.folder();
  unpackDirectory(FILES, root);
  const cluster = (await freePorts(4)).map((port, index) => ({ name: NAMES[index] as string, address: `127.0.0.1:${port}` }));
  const hosts = await Promise.all(
    NAMES.map((id) => openRaftHost({ id, cluster, directory: join(root, id), stateMachine: lines })),
  );
  for (const host of hosts) onTestFinished(() => host.close({ handOver: false }));
  const nodeOf = (at: number, name: string) => present(hosts[at]?.group(name) ?? undefined, name);
  const linesOf = (index: number) => Array.from({ length: 2 + 3 * index }, (_, line) => `${NAMES[index]}${line}`);

  for (const [index, name] of NAMES.entries()) {
    for (const at of NAMES.keys())
      if (at !== index) expect(await lines.at(nodeOf(at, `not-${name}`), LONG_TIMEOUT).all()).toEqual(linesOf(index));
    const outsider = present(hosts[index], name);
    expect(await outsider.locate(`not-${name}`, LONG_TIMEOUT)).toEqual({ voters: NAMES.toSpliced(index, 1), local: false });
    expect(outsider.metrics()).not.toContain(`group="not-${name}"`);
  }
  await nodeOf(0, "not-d").membership.add(cluster.slice(3), LONG_TIMEOUT);
  expect(await lines.at(nodeOf(3, "not-d"), LONG_TIMEOUT).all()).toEqual(linesOf(3));
});
