/**
 * A host of release 0.11.0 was killed while it removed groups. `removed` and the first `reused` left empty folders, `interrupted` left
 * its snapshots, and `queued` still has its file.
 */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { defineMachine, openRaftHost } from "@quorate/raft";
import { freePorts, GENEROUS_MS, Processes, present, unpackDirectory } from "@quorate/test-support";
import { afterAll, expect, test } from "vitest";

const FILES = JSON.parse(readFileSync(new URL("removed-groups-0.11.0.json", import.meta.url), "utf8")) as Record<string, string>;
const lines = defineMachine({
  version: 1,
  initial: [] as string[],
  commands: { add: (state, line: string) => state.push(line) },
});
const processes = new Processes();
afterAll(() => processes.endAll());

test("the remaining groups keep their data, and what the removed ones left is deleted", async () => {
  const directory = processes.folder();
  unpackDirectory(FILES, directory);
  const entries = () => readdirSync(join(directory, "groups")).map((name) => name.replace(/^\w+/, "N"));
  expect(entries().filter((name) => name === "N")).toHaveLength(6);
  const cluster = (await freePorts(1)).map((port) => ({ name: "a", address: `127.0.0.1:${port}` }));
  for (let start = 0; start < 2; start += 1) {
    await using host = await openRaftHost({ id: "a", cluster, directory, stateMachine: lines });
    await expect.poll(() => entries().sort(), { timeout: GENEROUS_MS }).toEqual(["N", "N", "N.group", "N.group", "N.removed"]);
    expect(host.status().groups.map(({ name }) => name)).toEqual(["kept", "reused"]);
    for (const name of ["kept", "reused"]) {
      const client = lines.client(present(host.group(name) ?? undefined, name), { timeoutMs: GENEROUS_MS });
      expect(await client.read((state) => state)).toEqual(Array(7).fill(name));
    }
  }
});
