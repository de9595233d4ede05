/**
 * Counts items in SQLite (sqlite-machine.ts), replicated across three processes.
 *
 *   node tally.js a          run a, b and c in three terminals
 *
 * Type `tea 2` to add two to "tea", `tea` to see its count, or `stats` to see how many commands were applied since startup. If
 * you kill a process with `kill -9` and restart it, it resumes from its own database and counts nothing twice.
 * `backup FILE` saves what this member has, even without a quorum (docs/guides/disaster.md).
 *
 * Data is stored in ./data/<name>, or under DATA if that is set. PORT is the first of three consecutive ports, and MEMBERS lists
 * the member names (default a,b,c).
 */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { openRaftNode, writeBackupFile } from "@quorate/raft";
import { Tally } from "./sqlite-machine.js";

const id = process.argv[2] ?? "a";
const port = Number(process.env["PORT"] ?? 7500);
const names = (process.env["MEMBERS"] ?? "a,b,c").split(",");
const cluster = names.map((name, index) => ({ name, address: `127.0.0.1:${port + index}` }));
const directory = join(process.env["DATA"] ?? "data", id);
mkdirSync(directory, { recursive: true, mode: 0o700 });

const stateMachine = (): Tally => new Tally(join(directory, "tally.sqlite"));
// The last two options make the log compaction easy to watch. Omit them in production.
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
    } else if (name === "backup") {
      const { last } = await writeBackupFile(line.slice("backup ".length), node.backup({ local: true }));
      console.log(`the backup is complete, up to entry ${last.index} of term ${last.term}`);
    } else {
      const { result } = await node.propose(new TextEncoder().encode(line));
      console.log(`${name} is ${new TextDecoder().decode(result)}`);
    }
  } catch (error) {
    console.log(`failed: ${error instanceof Error ? error.message : String(error)}`);
  }
}
await node.close();
