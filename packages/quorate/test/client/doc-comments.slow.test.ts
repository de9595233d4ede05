/**
 * Type-checks every example in the packages' doc comments, and runs those that open something. If an example uses a name that it
 * does not declare, add the name to its package's preamble. An example that runs needs a value, and the others only a type.
 */
import { readdirSync, readFileSync } from "node:fs";
import { freePorts } from "@quorate/test-support";
import { test } from "vitest";
import { examplesIn, promised, runProgram } from "./page-program.js";

const ROOT = new URL("../../../../", import.meta.url);

const QUORATE = `
import { connect, type EmbeddedStore, type JobRun, json, openServer, openStore, setPauseChecks } from "quorate";
import { type MemoryStore, openMemoryStore, startCluster } from "quorate/testing";
import { z } from "zod";

declare const store: EmbeddedStore & MemoryStore;
declare const response: import("node:http").ServerResponse;
`;

const RAFT = `
import type * as raft from "@quorate/raft";
import { type CommittedEntry, defineMachine, openRaftHost, openRaftNode, openReplica, plainCopy } from "@quorate/raft";
import { loadBackup, Rejection, restoreDirectory, withChecksums, writeBackupFile } from "@quorate/raft";
import { casRegister, checkHistory, type Operation } from "@quorate/raft/check";
import { simulate } from "@quorate/raft/sim";
import { createTestCluster, createTestHosts, createTestMachine, type TestCluster, type TestHosts } from "@quorate/raft/testing";
import { writeFile } from "node:fs/promises";

const counter = defineMachine({ version: 1, initial: { count: 0 }, commands: { add: (state, by: number) => (state.count += by) } });
const bank = defineMachine({
  version: 1,
  initial: new Map<string, number>(),
  commands: { deposit: (_, to: string, amount: number) => amount, transfer(_, from: string, to: string, amount: number) {} },
  queries: { balance: (accounts, name: string) => accounts.get(name) ?? 0 },
});
const shop = defineMachine({ version: 1, initial: { holds: new Set<string>() }, commands: { order(_, item: string) {} } });
type Events = { booked: { id: string; customer: string } };
const seats = defineMachine({
  version: 1,
  initial: { holds: new Set<string>() },
  events: {} as Events,
  commands: { hold(_, id: string) {} },
});
const machine = createTestMachine(seats);
const id = "a", secret = crypto.randomUUID();

type Context = raft.CommandContext<{ expire(state: unknown, id: string): void }, Events> &
  Pick<raft.RepairContext, "timers" | "events" | "dropEvent" | "rewriteEvent" | "emit">;
type Machine = raft.DefinedMachine<Map<string, number>> & raft.DefinedMachine<{ holds: Set<string> }> & { value: number };
declare const node: raft.RaftNode<Machine>, session: raft.Session, command: Uint8Array;
type Kinds = { counter: typeof counter; bank: typeof bank; seats: typeof seats };
declare const host: raft.RaftHost<Machine, Kinds>, otherHosts: { name: string; address: string }[];
declare const testHosts: TestHosts<Machine, Kinds>, route: raft.GroupRoute<Machine>, request: { id: string };
declare const cluster: TestCluster<ReturnType<typeof counter>>;
declare const seatsV2: typeof seats, admin: ReturnType<typeof seats.admin>, handling: raft.EventHandling;
declare const timer: raft.PendingTimer, event: raft.PendingEvent, oldest: raft.PendingEvent, lastId: typeof timer.id;
declare const seat: { timer: typeof timer.id }, customer: string, tickets: string[], balance: number, amount: number;
declare const state: { current: object; history: object[] }, operations: Operation[];
declare const config: { clusterToken: string };
declare function sendMail(booking: Events["booked"], key: string, signal: AbortSignal): Promise<void>;
declare function expect(value: unknown): Record<"toBe" | "toEqual" | "toMatchObject", (expected: unknown) => void>;
type Reply = Record<"type" | "send", (text: string) => Reply>;
declare const app: { get(path: string, handle: (request: unknown, response: Reply) => void): void };
`;

/** A call of a function, but not of a method, that opens something. */
const OPENS = /(?<![.\w])(open[A-Z]\w*|connect|startCluster|createTestCluster|createTestHosts)\(/;
const ADDRESS = /\d+(\.\d+){3}:\d+/g;

/** Gives an example a directory and loopback ports of its own. */
async function isolate(example: string, index: number): Promise<string> {
  const alone = 'discover: ["127.0.0.1:2380"], peerAddress: "127.0.0.1:2380", listenPeer: "127.0.0.1:2380", expect: 1';
  const text = `const directory = "data", cluster = [{ name: "a", address: "127.0.0.1:7400" }];\n{\n${example}}`
    .replace(/discover: "[^"]*"/g, alone)
    .replaceAll('"data', `"data-${index}`);
  const addresses = [...new Set(text.match(ADDRESS))];
  const ports = await freePorts(addresses.length);
  return text.replace(ADDRESS, (address) => `127.0.0.1:${ports[addresses.indexOf(address)]}`);
}

test.concurrent.for([
  { name: "quorate", preamble: QUORATE, self: "void", count: 50, opening: 7 },
  { name: "raft", preamble: RAFT, self: "Context", count: 50, opening: 5 },
])("the examples in the doc comments of $name", async ({ name, preamble, self, count, opening }, { expect }) => {
  const folder = `packages/${name}/src/`;
  const files = readdirSync(new URL(folder, ROOT), { recursive: true, encoding: "utf8" })
    .filter((path) => path.endsWith(".ts"))
    .map((path) => folder + path);
  const examples = files.flatMap(examplesIn).map((example) => example.replace(/^ *\* ?(import .*)?/gm, ""));
  const marks = files.flatMap((path) => readFileSync(new URL(path, ROOT), "utf8").match(/```|@example/g) ?? []);
  expect(marks.length, "every example must be in a ```ts block").toBe(2 * examples.length);
  const running = examples.filter((example) => OPENS.test(example));
  expect(examples.length).toBeGreaterThanOrEqual(count);
  expect(running.length).toBeGreaterThanOrEqual(opening);

  const program = [preamble];
  for (const [index, example] of examples.entries())
    program.push(
      running.includes(example) ? `{\n${await isolate(example, index)}\n}` : `(async function (this: ${self}) {\n${example}});`,
    );
  // Some examples leave their node open, as an application does.
  program.push('process.stdout.write("done", () => process.exit());');
  expect(await runProgram(program.join("\n"))).toEqual([...running.flatMap(promised), "done"]);
});
