/** Creating a data directory from a state machine, and loading a data directory into a state machine. */

import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePorts } from "@quorate/test-support";
import { afterAll, expect, test } from "vitest";
import { type InitialMember, importDirectory, loadDirectory, openReplica, type ProgressOptions } from "../../../src/index.js";
import { defineMachine } from "../../../src/machine/api/define-machine.js";
import type { VersionedMachine } from "../../../src/machine/versioned/machine.js";
import { isSameImport } from "../../../src/runtime/process/imported.js";
import { Tally } from "../virtual-nodes.js";

const folder = mkdtempSync(join(tmpdir(), "quorate-import-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const CLUSTER = ["a", "b", "c"].map((name) => ({ name, address: `${name}:7000` }));

async function imported(directory: string, count: number, member: Partial<InitialMember>, options?: ProgressOptions) {
  const path = join(folder, directory);
  const load = async (): Promise<Tally> => Object.assign(new Tally(), { count });
  const { incarnation } = await importDirectory(path, { name: "a", cluster: CLUSTER, token: "t", ...member }, load, options);
  return { path, incarnation };
}

test("members accept each other only if their states, members and tokens are equal", async () => {
  const [a, b] = [await imported("a", 7, {}), await imported("b", 7, { name: "b" })];
  expect(isSameImport(a.incarnation, b.incarnation)).toBe(true);
  expect((await loadDirectory(b.path, () => new Tally())).machine.count).toBe(7);
  const strangers = await Promise.all([
    imported("other-state", 8, { name: "c" }),
    imported("other-token", 7, { name: "c", token: "u" }),
    imported("other-members", 7, { name: "c", cluster: CLUSTER.slice(1) }),
  ]);
  for (const { incarnation } of strangers) expect(isSameImport(a.incarnation, incarnation)).toBe(false);
});

test("an imported member that has not bootstrapped with the others does not start with discovery", async () => {
  const { path: directory } = await imported("undiscovered", 7, {});
  const [port] = await freePorts(1);
  const address = `127.0.0.1:${port}`;
  const opening = openReplica({ directory, address, discover: [address], insecure: true, stateMachine: () => new Tally() });
  await expect(opening.then((replica) => replica.ready)).rejects.toThrow("start all of them once with the member list");
});

test("an import that is canceled at any point leaves no file, and can be repeated", async () => {
  const directory = join(folder, "cancelled");
  let attempts = 0;
  for (let isDone = false; !isDone; attempts += 1) {
    let left = attempts;
    const onProgress = (): void => {
      left -= 1;
      if (left === -1) throw new Error("cancelled");
    };
    const failure = await imported("cancelled", 7, {}, { onProgress }).then(() => null, String);
    isDone = failure === null;
    const files = readdirSync(directory, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
    expect({ failure, hasFiles: files.length > 0 }).toEqual(
      isDone ? { failure: null, hasFiles: true } : { failure: expect.stringContaining("cancelled"), hasFiles: false },
    );
  }
  expect(attempts).toBeGreaterThan(5);
});

test.each([
  ["a Date", new Date(0), 1],
  ["a Temporal value", new Temporal.Instant(0n), 4],
])("an initial state with %s is imported in the oldest entry format that can hold it", async (name, at, entryFormat) => {
  const path = join(folder, name);
  const definition = defineMachine({ version: 1, initial: { at }, commands: { get: (state) => state.at } });
  await importDirectory(path, { name: "a", cluster: CLUSTER, token: name }, async () => definition());
  const machine = (await loadDirectory(path, definition)).machine as VersionedMachine<{ at: typeof at }>;
  expect([machine.state.at.toJSON(), machine.header.entryFormat]).toEqual([at.toJSON(), entryFormat]);
});
