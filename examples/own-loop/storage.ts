/** Keeps the term, the vote and the log in one append-only file. Each batch is one line: a checksum, and then JSON. */
import { createHash } from "node:crypto";
import * as fs from "node:fs";
import { dirname } from "node:path";
import type { Entry, HardState, PersistBatch } from "@quorate/raft/core";

interface StoredBatch {
  readonly hardState: HardState;
  /** The data is in base64, because JSON has no bytes. */
  readonly entries: readonly (Omit<Entry, "data"> & { readonly data: string })[];
}

const lineOf = (json: string): string => `${createHash("sha256").update(json).digest("hex")} ${json}`;

/** Creates the file only if `isNew`. A member that has lost its file must not start empty, or it could vote twice in a term. */
export function openStorage(path: string, isNew: boolean) {
  if (!isNew && !fs.existsSync(path)) throw new Error(`${path} is missing: pass --new, but only if this member has never run`);
  if (isNew && fs.existsSync(path)) throw new Error(`${path} exists: keep it, and omit --new`);
  const file = fs.openSync(path, isNew ? "ax+" : "a+");
  const content = fs.readFileSync(file);
  const recovered = replay(path, content.toString().split("\n").slice(0, -1));
  // Whatever follows the last newline is a torn write, which was never acknowledged.
  fs.ftruncateSync(file, content.lastIndexOf("\n") + 1);
  // The core treats what was read as durable, but the last process may have died before it synced the file or its name.
  fs.fsyncSync(file);
  const directory = fs.openSync(dirname(path), "r");
  fs.fsyncSync(directory);
  fs.closeSync(directory);

  /** Returns once the batch is durable. If it throws, the process must exit, because a failed sync cannot be retried. */
  function save({ hardState, entries }: Pick<PersistBatch, "hardState" | "entries">): void {
    const encoded = entries.map(({ index, term, type, data }) => ({
      index,
      term,
      type,
      data: Buffer.from(data).toString("base64"),
    }));
    fs.appendFileSync(file, lineOf(JSON.stringify({ hardState, entries: encoded } satisfies StoredBatch)));
    fs.fsyncSync(file);
    // The newline completes the batch. It has its own sync, so that a bad line with a newline is corrupt, and never just torn.
    fs.appendFileSync(file, "\n");
    fs.fsyncSync(file);
  }
  return { ...recovered, save };
}

function replay(path: string, lines: readonly string[]): { hardState: HardState; entries: Entry[] } {
  let hardState: HardState = { currentTerm: 0, votedFor: null, commitIndex: 0 };
  const entries: Entry[] = [];
  for (const [position, line] of lines.entries()) {
    const json = line.slice(line.indexOf(" ") + 1);
    if (line !== lineOf(json)) throw new Error(`line ${position + 1} of ${path} is corrupt: keep this member stopped`);
    const batch = JSON.parse(json) as StoredBatch;
    hardState = batch.hardState;
    for (const entry of batch.entries) {
      // An entry at an existing index replaces that entry and all later ones (Raft section 5.3).
      entries.length = entry.index - 1;
      entries.push({ ...entry, data: Buffer.from(entry.data, "base64") });
    }
  }
  if (hardState.recovering === true) throw new Error(`${path} has lost acknowledged entries: keep this member stopped`);
  return { hardState, entries };
}
