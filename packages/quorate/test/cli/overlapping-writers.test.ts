/** Commands that write to the same path at once. One succeeds, and the file is the one that it has verified. */
import { createHash } from "node:crypto";
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { inspectDirectory, writeBackupFile } from "@quorate/raft";
import { lockDirectory } from "@quorate/raft/internal";
import { Processes, present } from "@quorate/test-support";
import { afterAll, afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { BackupWriter } from "../../../raft/src/runtime/group/snapshots/backup-file.js";
import { blobsOf, type Chunk } from "../../src/cli/offline/download.js";
import { writeEtcdSnapshot } from "../../src/cli/offline/etcd-file.js";
import { intoNewDirectory } from "../../src/cli/offline/new-directory.js";
import type { ProgressDisplay } from "../../src/cli/offline/progress.js";

const SILENT: Pick<ProgressDisplay, "onProgress"> = { onProgress() {} };

const processes = new Processes();
afterAll(() => processes.endAll());
afterEach(() => {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
});

function failCalls(name: "link" | "rename", code: string): void {
  vi.spyOn(fs, name).mockImplementation((_from, _to, done) => done(Object.assign(new Error(code), { code })));
  syncBuiltinESMExports();
}

async function* chunksOf(blobs: readonly Uint8Array[], afterFirst?: () => Promise<unknown>): AsyncGenerator<Chunk> {
  for (const blob of blobs) {
    yield { blob, remainingBytes: 0 };
    if (blob === blobs[0]) await afterFirst?.();
  }
}

describe.each([
  {
    kind: "backups",
    content: (name: string) => {
      const [writer, snapshot] = [new BackupWriter(), { index: 0, term: 0 }];
      const head = { name, clusterId: new Uint8Array(16), incarnation: 1n, takenAt: "", snapshot, term: 1 };
      return [writer.head(head), writer.end(snapshot)];
    },
    write: (file: string, chunks: AsyncIterable<Chunk>) => writeBackupFile(file, blobsOf(chunks)),
  },
  {
    kind: "exports",
    content: (name: string) => [Buffer.alloc(512, name), createHash("sha256").update(Buffer.alloc(512, name)).digest()],
    write: (file: string, chunks: AsyncIterable<Chunk>) => writeEtcdSnapshot(file, chunks, SILENT as ProgressDisplay),
  },
])("$kind", ({ content, write }) => {
  let folder: string;
  beforeEach(() => {
    folder = processes.folder();
  });
  const run = (name: string, midway?: () => Promise<unknown>) => write(join(folder, "file"), chunksOf(content(name), midway));
  const files = () => fs.readdirSync(folder).map((name) => [name, fs.readFileSync(join(folder, name))]);

  test.each(["with", "without"])("%s hard links, an overtaken run leaves the other's file alone", async (links) => {
    if (links === "without") failCalls("link", "EPERM");
    await expect(run("slow", () => run("fast"))).rejects.toThrow("already exists");
    expect(files()).toEqual([["file", Buffer.concat(content("fast"))]]);
  });

  test.each(["with", "without"])("%s hard links, exactly one simultaneous run succeeds", async (links) => {
    if (links === "without") failCalls("link", "ENOTSUP");
    const names = ["a", "b", "c", "d", "e", "f"];
    const results = await Promise.allSettled(names.map((name) => run(name)));
    const winners = names.filter((_, index) => results[index]?.status === "fulfilled");
    expect(winners).toHaveLength(1);
    expect(files()).toEqual([["file", Buffer.concat(content(present(winners[0], "winner")))]]);
  });

  test("a failed rename frees the reserved name", async () => {
    failCalls("link", "EPERM");
    failCalls("rename", "EIO");
    await expect(run("a")).rejects.toThrow("EIO");
    expect(files()).toEqual([]);
  });

  test("a run fails if its temporary file is deleted", async () => {
    const clear = async () => fs.rmSync(join(folder, present(fs.readdirSync(folder)[0], "temporary file")));
    await expect(run("a", clear)).rejects.toThrow(/deleted|ENOENT/);
    expect(files()).toEqual([]);
  });
});

test("a command that is locked out of a new directory leaves the owner's empty folders", async ({ onTestFinished }) => {
  const directory = processes.folder();
  const lock = await lockDirectory(directory);
  onTestFinished(() => new Promise<void>((done) => lock?.release(done)));
  const refused = intoNewDirectory(directory, () => {
    fs.mkdirSync(join(directory, "log"));
    return inspectDirectory(directory);
  });
  await expect(refused).rejects.toMatchObject({ reason: "directoryLocked" });
  expect(fs.readdirSync(directory)).toContain("log");
});
