/** Keeps the term, the vote and the log in one append-only file. Each batch is one line: a checksum, and then JSON. */
import { createHash } from "node:crypto";
import { createReadStream, existsSync } from "node:fs";
import { open } from "node:fs/promises";
import { dirname } from "node:path";
import type { Entry, HardState, PersistBatch } from "@quorate/raft/core";

interface StoredBatch {
  readonly hardState: HardState;
  /** The data is in base64, because JSON has no bytes. */
  readonly entries: readonly (Omit<Entry, "data"> & { readonly data: string })[];
}

const lineOf = (json: string): string => `${createHash("sha256").update(json).digest("hex")} ${json}`;

/** Creates the file only if `isNew`. A member that has lost its file must not start empty, or it could vote twice in a term. */
export async function openStorage(path: string, isNew: boolean) {
  if (!isNew && !existsSync(path)) throw new Error(`${path} is missing: pass --new, but only if this member has never run`);
  if (isNew && existsSync(path)) throw new Error(`${path} exists: keep it, and omit --new`);
  const file = await open(path, isNew ? "ax" : "a", 0o600);
  const { length, ...recovered } = await replay(path).catch(async (error: unknown) => {
    await file.close();
    throw error;
  });
  // Whatever follows the last newline is a torn write, which was never acknowledged.
  await file.truncate(length);
  // The core treats what was read as durable, but the last process may have died before it synced the file or its name.
  await file.sync();
  const directory = await open(dirname(path), "r");
  await directory.sync();
  await directory.close();

  /** Resolves once the batch is durable. If it rejects, the process must exit, because a failed sync cannot be retried. */
  async function save({ hardState, entries }: Pick<PersistBatch, "hardState" | "entries">): Promise<void> {
    const encoded = entries.map(({ index, term, type, data }) => ({
      index,
      term,
      type,
      data: Buffer.from(data).toString("base64"),
    }));
    await file.appendFile(lineOf(JSON.stringify({ hardState, entries: encoded } satisfies StoredBatch)));
    await file.sync();
    // The newline completes the batch. It has its own sync, so that a bad line with a newline is corrupt, and never just torn.
    await file.appendFile("\n");
    await file.sync();
  }
  return { ...recovered, save, close: () => file.close() };
}

/** Yields the complete lines one by one, because the whole file may be larger than a string can be. */
async function* linesIn(path: string): AsyncGenerator<string> {
  let partial = "";
  for await (const chunk of createReadStream(path, "utf8")) {
    const [first = "", ...others] = (chunk as string).split("\n");
    const lines = [partial + first, ...others];
    partial = lines.pop() ?? "";
    yield* lines;
  }
}

async function replay(path: string): Promise<{ hardState: HardState; entries: Entry[]; length: number }> {
  let length = 0;
  let hardState: HardState = { currentTerm: 0, votedFor: null, commitIndex: 0 };
  const entries: Entry[] = [];
  for await (const line of linesIn(path)) {
    const json = line.slice(line.indexOf(" ") + 1);
    if (line !== lineOf(json)) throw new Error(`the line at byte ${length} of ${path} is corrupt: keep this member stopped`);
    length += Buffer.byteLength(line) + 1;
    const batch = JSON.parse(json) as StoredBatch;
    hardState = batch.hardState;
    for (const entry of batch.entries) {
      // An entry at an existing index replaces that entry and all later ones (Raft section 5.3).
      entries.length = entry.index - 1;
      entries.push({ ...entry, data: Buffer.from(entry.data, "base64") });
    }
  }
  if (hardState.recovering === true) throw new Error(`${path} has lost acknowledged entries: keep this member stopped`);
  return { hardState, entries, length };
}
