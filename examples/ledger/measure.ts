/** Measures a ledger's memory, restart and migration on a single node: `node --expose-gc measure.js [ENTRIES [PORT]]`. */
import { randomUUID } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { defineMachine, openRaftNode } from "@quorate/raft";
import { initial, ledger } from "./ledger.js";

const [count = 100_000, port = 7400] = process.argv.slice(2).map(Number);
const directory = mkdtempSync(join(tmpdir(), "quorate-ledger-"));
process.on("exit", () => rmSync(directory, { recursive: true }));
const options = { id: "a", cluster: [{ name: "a", address: `127.0.0.1:${port}` }], directory };
const PATIENCE = { timeoutMs: 600_000 };

function heapBytes(): number {
  if (globalThis.gc === undefined) throw new Error("run this program with node --expose-gc");
  globalThis.gc();
  return process.memoryUsage().heapUsed;
}

async function fill(): Promise<void> {
  const node = await openRaftNode({ ...options, stateMachine: ledger });
  const client = ledger.client(node, PATIENCE);
  await ledger.admin(node).repair((state) => {
    state.maxRecords = Number.MAX_SAFE_INTEGER;
  });
  const before = heapBytes();
  let started = 0;
  const write = async (): Promise<void> => {
    while (started++ < count) await client.transfer(randomUUID(), "bank", `user-${started % 5000}`, 1 + (started % 900));
  };
  await Promise.all(Array.from({ length: 256 }, write));
  console.log(`heap: ${Math.round((heapBytes() - before) / 1e6)} MB`);
  await node.close();
}

async function restart(): Promise<void> {
  const start = performance.now();
  const node = await openRaftNode({ ...options, stateMachine: ledger });
  await ledger.client(node, PATIENCE).read((state) => state.next);
  console.log(`restart: ${Math.round(performance.now() - start)} ms`);
  await node.close();
}

async function migrate(): Promise<void> {
  const changeAll = (state: typeof initial): void => {
    for (const entry of state.entries.values()) entry.currency = "EUR";
  };
  const next = defineMachine({ version: 2, initial, migrations: { 2: changeAll }, commands: { noop() {} } });
  const node = await openRaftNode({ ...options, stateMachine: next });
  for await (const event of node.events()) {
    if (event.type !== "migrationEnded") continue;
    console.log(`migration: ${event.ms} ms (${event.outcome})`);
    break;
  }
  await node.close();
}

await fill();
await restart();
await migrate();
