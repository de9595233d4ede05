/**
 * Any number of counters, each in its own Raft group, replicated across three processes.
 *
 *   node counters.js a       run a, b and c in three terminals
 *
 * In any terminal, type a name and a number, such as `apples 3`, to add to a counter. The counter is created if it does not
 * exist. Press Enter to list all counters and their leaders.
 *
 * Data is stored in ./data/<name>, or under DATA if that is set. PORT is the first of three consecutive ports.
 */
import { join } from "node:path";
import { createInterface } from "node:readline";
import { type CommittedEntry, openRaftHost, type StateMachine } from "@quorate/raft";

const toBytes = (value: number): Uint8Array => new TextEncoder().encode(String(value));
const toNumber = (bytes: Uint8Array): number => Number(new TextDecoder().decode(bytes));

class Counter implements StateMachine {
  value = 0;

  apply(entries: readonly CommittedEntry[]): Uint8Array[] {
    return entries.map((entry) => {
      this.value += toNumber(entry.data);
      return toBytes(this.value);
    });
  }
  snapshot(): Uint8Array[] {
    return [toBytes(this.value)];
  }
  restore(piece: Uint8Array): void {
    this.value = toNumber(piece);
  }
}

const id = process.argv[2] ?? "a";
const port = Number(process.env["PORT"] ?? 7400);
const cluster = ["a", "b", "c"].map((name, index) => ({ name, address: `127.0.0.1:${port + index}` }));
const directory = join(process.env["DATA"] ?? "data", id);

const host = await openRaftHost({ id, cluster, directory, stateMachine: () => new Counter() });
console.log(`${id} is open`);

for await (const line of createInterface({ input: process.stdin })) {
  const [name = "", amount = ""] = line.split(" ");
  try {
    if (name === "") {
      for (const group of host.status().groups) {
        const node = host.group(group.name);
        console.log(`${group.name} ${await node?.read((counter) => counter.value)}, leader ${node?.status().leader?.name}`);
      }
      continue;
    }
    if (amount === "" || Number.isNaN(Number(amount))) throw new Error(`"${amount}" is not a number`);
    const node = await host.createGroup(name);
    const { result } = await node.propose(toBytes(Number(amount)));
    console.log(`${name} ${toNumber(result)}`);
  } catch (error) {
    console.log(`failed: ${error instanceof Error ? error.message : String(error)}`);
  }
}
await host.close();
