/** A backup is written and verified through buffers that are reused, which must change none of its bytes. */
import { expect, test } from "vitest";
import { BackupReader, BackupWriter } from "../../src/runtime/group/snapshots/backup-file.js";
import { BodyWriter } from "../../src/runtime/group/snapshots/snapshot-body.js";
import { SeededRandom } from "../../src/sim/ports/random.js";
import { configurationOf } from "../core/golden-cluster.js";

const SNAPSHOT = { index: 7, term: 2 };
const HEAD = { clusterId: new Uint8Array(16).fill(9), name: "a", incarnation: 1n, takenAt: "", snapshot: SNAPSHOT, term: 2 };
const ENTRY = { index: 8, term: 2, type: "command", data: new Uint8Array(300).fill(5) } as const;

function bodyParts(): Uint8Array[] {
  const [body, random] = [new BodyWriter(), new SeededRandom(1)];
  const metadata = { lastIncludedIndex: 7, lastIncludedTerm: 2, configurationIndex: 1, configuration: configurationOf(["a"]) };
  const chunkOf = (length: number) => body.chunk(Uint8Array.from({ length }, () => random.below(256)));
  return [body.metadata(metadata), ...[100, 5000, 1, 3000, 9000].map(chunkOf), body.end()];
}

function fileOf(writer: BackupWriter, parts: readonly Uint8Array[]): Buffer {
  const frames = [Buffer.from(writer.head(HEAD))];
  for (const part of parts) frames.push(Buffer.from(writer.snapshot(part)));
  frames.push(Buffer.from(writer.entry(ENTRY)));
  return Buffer.concat([...frames, writer.end(ENTRY)]);
}

test("a writer that reuses its buffer writes the same file", () => {
  const parts = bodyParts();
  expect(fileOf(new BackupWriter(true), parts)).toEqual(fileOf(new BackupWriter(), parts));
});

test.each([1, 7, 4096, 65_536])("a reader returns the whole content from reads of %i bytes into one buffer", (size) => {
  const parts = bodyParts();
  const [file, space] = [fileOf(new BackupWriter(), parts), Buffer.alloc(size)];
  const [chunks, entries] = [[] as Buffer[], [] as unknown[]];
  const reader = new BackupReader({ snapshot: (chunk) => chunks.push(Buffer.from(chunk)), entry: (each) => entries.push(each) });
  for (let at = 0; at < file.length; at += size) reader.push(space.subarray(0, file.copy(space, 0, at)));
  expect(reader.finish().head).toEqual(HEAD);
  expect(Buffer.concat(chunks)).toEqual(Buffer.concat(parts));
  expect(entries).toEqual([ENTRY]);
});
