/**
 * An on-disk state machine that counts items, replicated across three processes.
 *
 *   node tally.js a          run a, b and c in three terminals
 *
 * Type `tea 2` to add two to "tea", `tea` to see its count, or `stats` to see how many commands were applied since startup. If
 * you kill a process with `kill -9` and restart it, it resumes from its own file and counts nothing twice.
 *
 * Data is stored in ./data/<name>, or under DATA if that is set. PORT is the first of three consecutive ports, and MEMBERS lists
 * the member names (default a,b,c).
 */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { type CommittedEntry, type DurableStorage, openRaftNode, type StateMachine } from "@quorate/raft";
import { type Change, TransactionFile } from "./transaction-file.js";

const DATA = "data/";
const KEPT = "kept/";

class Tally implements StateMachine {
  readonly durable: DurableStorage;
  applied = 0;
  readonly #file: TransactionFile;
  /** The changes of the current transaction. */
  #changes: Map<string, Uint8Array> | null = null;
  /** The staged chunks of a snapshot, which replace the state when the last one arrives. */
  #incoming: Change[] = [];
  #replaces = false;

  constructor(path: string) {
    const file = new TransactionFile(path);
    this.#file = file;
    this.durable = {
      *open() {
        for (const [key, value] of file.frozen()) if (key.startsWith(KEPT)) yield { key: key.slice(KEPT.length), value };
      },
      transaction: (body) => {
        this.#changes = new Map();
        this.#replaces = false;
        const kept = body().map(({ key, value }): Change => [KEPT + key, value]);
        if (this.#replaces) file.replace([...this.#incoming, ...kept.filter(([, value]) => value !== null)]);
        else file.write([...this.#changes, ...kept]);
        this.#changes = null;
      },
      sync: (done) => file.sync(done),
      beginRestore: () => {
        this.#incoming = [];
      },
      close: () => file.close(),
    };
  }

  count(name: string): number {
    const value = this.#changes?.get(DATA + name) ?? this.#file.get(DATA + name);
    return Number(value === null ? 0 : new TextDecoder().decode(value));
  }

  /** Each command is a name and an amount to add. */
  apply(entries: readonly CommittedEntry[]): Uint8Array[] {
    return entries.map(({ data }) => {
      const [name = "", by = "0"] = new TextDecoder().decode(data).split(" ");
      const count = new TextEncoder().encode(String(this.count(name) + Number(by)));
      this.#changes?.set(DATA + name, count);
      this.applied += 1;
      return count;
    });
  }

  snapshot(): Iterable<Uint8Array> {
    const frozen = this.#file.frozen();
    return (function* () {
      for (const [key, value] of frozen) if (key.startsWith(DATA)) yield Buffer.concat([Buffer.from(`${key}\n`), value]);
    })();
  }

  restore(piece: Uint8Array, last: boolean): void {
    const bytes = Buffer.from(piece);
    const end = bytes.indexOf("\n");
    if (end !== -1) this.#incoming.push([bytes.toString("utf8", 0, end), bytes.subarray(end + 1)]);
    this.#replaces = last;
  }
}

const id = process.argv[2] ?? "a";
const port = Number(process.env["PORT"] ?? 7500);
const names = (process.env["MEMBERS"] ?? "a,b,c").split(",");
const cluster = names.map((name, index) => ({ name, address: `127.0.0.1:${port + index}` }));
const directory = join(process.env["DATA"] ?? "data", id);
mkdirSync(directory, { recursive: true });

const stateMachine = (): Tally => new Tally(join(directory, "tally"));
const node = await openRaftNode({ id, cluster, directory, stateMachine, snapshotLogEntries: 50, trailingEntries: 0 });
console.log(`${id} is open`);

for await (const line of createInterface({ input: process.stdin })) {
  try {
    const [name = ""] = line.split(" ");
    if (name === "stats") {
      const { applied, lastApplied, firstLogIndex } = await node.read((tally) => ({ applied: tally.applied, ...node.status() }));
      console.log(`applied ${applied} commands since the start, up to index ${lastApplied}, log from ${firstLogIndex}`);
    } else if (line === name) {
      console.log(`${name} is ${await node.read((tally) => tally.count(name))}`);
    } else {
      const { result } = await node.propose(new TextEncoder().encode(line));
      console.log(`${name} is ${new TextDecoder().decode(result)}`);
    }
  } catch (error) {
    console.log(`failed: ${error instanceof Error ? error.message : String(error)}`);
  }
}
await node.close();
