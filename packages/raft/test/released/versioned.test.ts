/**
 * What the versioned machines of released builds stored must open without loss. For each release, `versioned.json` has a directory
 * whose process was killed, and a backup of it. Both have a snapshot followed by a session's entries, with timers, events and changes to
 * a long array. Release 0.4.0 logged copies of the array's elements, and later releases logged moves.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { defineMachine, openRaftNode, restoreDirectory } from "@quorate/raft";
import { freePorts, GENEROUS_MS, Processes, unpackDirectory } from "@quorate/test-support";
import { afterAll, expect, test } from "vitest";

type Files = Record<string, string>;
const STORED = JSON.parse(readFileSync(new URL("versioned.json", import.meta.url), "utf8")) as Record<string, Files>;

const processes = new Processes();
afterAll(() => processes.endAll());

/** The log holds the effects of the commands that wrote the fixtures, so opening it does not need them. */
const queue = defineMachine({
  version: 1,
  initial: { jobs: [] as { id: number }[], timers: new Map<number, number>() },
  events: {} as { taken: { id: number } },
  commands: {
    take: (state) => state.jobs.shift()?.id,
    expire: (state, id: number) => state.timers.delete(id),
  },
});

const CASES = Object.keys(STORED).flatMap((release) => ["directory", "backup"].map((source) => ({ release, source })));

test.each(CASES)("the $source of release $release has the exact state, timers and events", async ({ release, source }) => {
  const root = processes.folder();
  unpackDirectory(STORED[release] ?? {}, root);
  const [directory, clusterToken] = source === "backup" ? [join(root, "restored"), "restored"] : [join(root, source), ""];
  if (source === "backup")
    await restoreDirectory(join(root, source), directory, { name: "a", address: "127.0.0.1:1", token: clusterToken });
  const cluster = (await freePorts(1)).map((port) => ({ name: "a", address: `127.0.0.1:${port}` }));
  await using node = await openRaftNode({ id: "a", cluster, clusterToken, directory, stateMachine: queue });
  const client = queue.client(node, { timeoutMs: GENEROUS_MS });

  const state = await client.read((each) => each);
  expect(state.jobs).toEqual(Array.from({ length: 299 }, (_, index) => ({ id: index + 6 })));
  expect([...state.timers.keys()]).toEqual([0, 3, 4, 5]);
  const admin = queue.admin(node);
  expect(await admin.timers()).toMatchObject([...state.timers].map(([job, id]) => ({ id, command: "expire", args: [job] })));
  expect(await admin.events()).toMatchObject([0, 1, 2, 3, 4, 5].map((id) => ({ name: "taken", payload: { id } })));
  expect(await client.take()).toBe(6);
});
