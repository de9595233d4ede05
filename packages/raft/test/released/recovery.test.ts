/** Release 0.8.0 wrote this local backup, a host with a group restored from it, and the directory of an on-disk machine. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { defineMachine, inspectDirectory, openRaftHost, openRaftNode, type StateMachine } from "@quorate/raft";
import { freePorts, Processes, unpackDirectory } from "@quorate/test-support";
import { afterAll, expect, test } from "vitest";

const { files, database } = JSON.parse(readFileSync(new URL("recovery-0.8.0.json", import.meta.url), "utf8")) as {
  files: Record<string, string>;
  database: { count: number; records: Record<string, string> };
};

const processes = new Processes();
afterAll(() => processes.endAll());
const folder = processes.folder();
unpackDirectory(files, folder);

async function memberIn(name: string) {
  const [port] = await freePorts(1);
  return { id: "a", cluster: [{ name: "a", address: `127.0.0.1:${port}` }], directory: join(folder, name) };
}

test("a restored group opens, and a local backup can be restored", async () => {
  const list = defineMachine({
    version: 1,
    initial: [] as string[],
    commands: { add: (state, item: string) => void state.push(item) },
  });
  await using host = await openRaftHost({ ...(await memberIn("host")), stateMachine: () => list() });
  expect(await list.client(await host.createGroup("restored")).read((state) => [...state])).toEqual(["before", "after"]);
  expect(await list.client(await host.restoreGroup("again", join(folder, "local.backup"))).read((state) => [...state])).toEqual([
    "before",
  ]);
});

test("an on-disk machine is recognized, and resumes from its database", async () => {
  const member = await memberIn("on-disk");
  expect(await inspectDirectory(member.directory)).toMatchObject({ onDisk: true, findings: [] });
  const stateMachine = (): StateMachine => ({
    apply: (entries) => entries.map(() => Uint8Array.of(++database.count)),
    snapshot: () => [Uint8Array.of(database.count)],
    restore: () => expect.unreachable(),
    durable: {
      open: () => Object.entries(database.records).map(([key, value]) => ({ key, value: Buffer.from(value, "base64") })),
      transaction: (body) => void body(),
      sync: (done) => done(null),
      beginRestore: () => expect.unreachable(),
      close() {},
    },
  });
  await using node = await openRaftNode({ ...member, stateMachine });
  expect([...(await node.propose(Uint8Array.of(1))).result]).toEqual([4]);
});
