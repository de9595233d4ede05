/**
 * Logs with a single fault, one for each log fault in docs/internals/disk-faults.md. Each case writes a valid log, and then
 * damages it as a disk might.
 */
import type { Entry } from "../../../src/core/index.js";
import { RecordType, RecordWriter } from "../../../src/runtime/log/record.js";
import { decodeSegmentHeader, segmentPath } from "../../../src/runtime/log/segment.js";
import { BytesDisk, flip } from "./bytes-disk.js";
import { entry, open, SECTOR, state, threeBatches } from "./log-harness.js";

export interface DamagedLog {
  /** Its row in docs/internals/disk-faults.md. */
  readonly fault: string;
  readonly name: string;
  readonly disk: BytesDisk;
}

/** A log before the damage: the segment to damage, and the offsets of its batches. The last offset is the end of the data. */
export interface Log {
  readonly disk: BytesDisk;
  readonly path: string;
  readonly ends: readonly number[];
}

const FIRST_BATCH = 4096;
const MAGIC = 0x4c455251;

function batchesOf(bytes: Uint8Array): readonly number[] {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const offsets: number[] = [];
  for (let at = FIRST_BATCH; at + 64 <= bytes.length; at += SECTOR)
    if (view.getUint32(at, true) === MAGIC && bytes[at + 8] === RecordType.batchStart) offsets.push(at);
  const last = bytes.findLastIndex((byte) => byte !== 0) + 1;
  return [...offsets, Math.ceil(last / SECTOR) * SECTOR];
}

const logIn = (disk: BytesDisk, id: number): Log => {
  const path = segmentPath(id);
  return { disk, path, ends: batchesOf(disk.bytesOf(path)) };
};

function plain(): Log {
  return logIn(threeBatches([entry(4, 2), entry(5, 2, new Uint8Array(700).fill(9))]).disk, 1);
}

/** A log after three starts. The last two rewrite the batch that the previous process may have left only in the page cache. */
function afterThreeStarts(id: number): Log {
  const disk = new BytesDisk();
  for (let boot = 1; boot <= 3; boot += 1) {
    const log = open(disk);
    log.append(state(boot, "a#0", boot), [entry(2 * boot - 1, boot)]);
    log.append(state(boot, "a#0", boot), [entry(2 * boot, boot)]);
  }
  return logIn(disk, id);
}

/** Overwritten entries, a log replaced by a snapshot, and commands that look like zeros or records. */
function withReset(): Log {
  const disk = new BytesDisk();
  const log = open(disk);
  log.append(state(1), [entry(1, 1), entry(2, 1), entry(3, 1)]);
  log.append(state(2, "b#1", 1), [entry(2, 2, new Uint8Array(1100))]);
  log.append(state(3, "b#1", 2), [], { position: { index: 6, term: 3 }, keepSuffix: false });
  // The forged record has the number of the record that contains it: the second of the batch that starts at 12.
  const forged = new Uint8Array(256);
  const writer = new RecordWriter(forged, 1, 12, 0);
  writer.write(0, RecordType.batchStart, 0, 0, 0, "noop", new Uint8Array(0));
  writer.write(128, RecordType.entry, 0, 7, 3, "command", Uint8Array.of(6, 6, 6));
  forged.fill(1, 0, 128);
  log.append(state(3, "b#1", 6), [entry(7, 3, forged), entry(8, 3)]);
  log.append(state(3, "b#1", 7), [], { position: { index: 7, term: 3 }, keepSuffix: true });
  log.append(state(3, "b#1", 7), [entry(9, 3)]);
  return logIn(disk, 1);
}

/** A member whose log records that an entry is lost and awaits repair. */
function recovering(): Log {
  const { disk, path, ends } = threeBatches([entry(4, 2)]);
  flip(disk.bytesOf(path), Buffer.from(disk.bytesOf(path)).indexOf("entry 2 of term 1"));
  if (ends.length !== 4) throw new Error("three batches were written");
  const log = open(disk);
  log.append({ ...state(3, null, 1), recovering: true }, []);
  log.append({ ...state(3, null, 1), recovering: true }, [entry(5, 3)]);
  return logIn(disk, 3);
}

/** A second group that begins later. */
function groups(): Log {
  const { disk, log } = threeBatches([entry(4, 2)]);
  const handler = { onDurable: () => undefined, onError: () => undefined };
  const other = log.log.forGroup(5, handler);
  const batch = (ticket: number, entries: readonly Entry[]): void =>
    other.append({ ticket, hardState: state(ticket, "c#1"), hardStateChanged: true, logStart: null, entries });
  batch(1, [entry(1, 1)]);
  log.append(state(3, "c#1", 2), [entry(5, 3)]);
  batch(2, [entry(2, 2)]);
  log.append(state(3, "c#1", 3), [entry(6, 3)]);
  return logIn(disk, 1);
}

/** The logs to damage, by name. */
export const LOGS: Readonly<Record<string, () => Log>> = {
  "three batches": plain,
  "the first of three segments": () => afterThreeStarts(1),
  "the second of three segments": () => afterThreeStarts(2),
  "the third of three segments": () => afterThreeStarts(3),
  "a log that was reset": withReset,
  "a log with a lost entry": recovering,
  "two groups": groups,
};

/** `step` is the interval between flipped bits, and `tearStep` the interval in bytes between truncations of the last write. */
export function* damageOf({ disk, path, ends }: Log, step: number, tearStep: number): Generator<DamagedLog> {
  const damaged = (fault: string, what: string, change: (bytes: Uint8Array, copy: BytesDisk) => void): DamagedLog => {
    const copy = disk.copy();
    change(copy.bytesOf(path), copy);
    return { fault, name: `${fault}: ${what}`, disk: copy };
  };
  const original = disk.bytesOf(path);
  const end = ends.at(-1) ?? 0;
  const last = ends.at(-2) ?? 0;
  yield damaged("none", "as it was written", () => undefined);
  for (let at = last; at < end; at += tearStep)
    if (original[at] !== 0 || original[at - 1] !== 0) yield damaged("D1", `torn at byte ${at}`, (bytes) => bytes.fill(0, at));
  for (let at = FIRST_BATCH; at < end; at += SECTOR)
    if (original.subarray(at, at + SECTOR).some((byte) => byte !== 0))
      yield damaged(at < last ? "D4" : "D2", `no sector at ${at}`, (bytes) => bytes.fill(0, at, at + SECTOR));
  for (const length of [end, last, last + 100, FIRST_BATCH, 100])
    yield damaged("D3", `a file of ${length} bytes`, (bytes, copy) => copy.files.set(path, bytes.slice(0, length)));
  for (let at = 0; at < end; at += step)
    if (original[at] !== 0)
      yield damaged(at < last ? "D5" : "D6", `a flipped bit in byte ${at}`, (bytes) => flip(bytes, at, 1 << (at & 7)));
  for (const [index, from] of ends.slice(0, -1).entries()) {
    const to = ends[index + 1] ?? end;
    const until = ends[index + 2] ?? to;
    yield damaged("D9", `batch ${index} is zeros`, (bytes) => bytes.fill(0, from, to));
    // The loss of a log's tail is undetectable, and outside the fault model (docs/internals/disk-faults.md).
    if (until < end) yield damaged("D9", `batches ${index} and ${index + 1} are zeros`, (bytes) => bytes.fill(0, from, until));
    yield damaged("D8", `batch ${index} is noise`, (bytes) => bytes.fill(0x77, from, to));
    yield damaged("D8", `batches ${index} and ${index + 1} are noise`, (bytes) => bytes.fill(0x77, from, until));
    yield damaged("D8", `batch ${index} has no first record`, (bytes) => bytes.fill(0x77, from, from + 64));
    yield damaged("D8", `batch ${index} has nothing but its first sector`, (bytes) => bytes.fill(0x77, from + SECTOR, to));
    yield damaged("D8", `the first batch is in place of batch ${index}`, (bytes) => bytes.copyWithin(from, FIRST_BATCH, ends[1]));
    yield damaged("D10", `batch ${index} is past the end too`, (bytes) => bytes.copyWithin(end, from, to));
    yield damaged("D10", `a part of batch ${index} is past the end too`, (bytes) => bytes.copyWithin(end, from + SECTOR, to));
  }
  const decoded = decodeSegmentHeader(original);
  if (decoded.ok && decoded.value.header.durableThrough >= decoded.value.header.firstSequence)
    yield damaged("D9", "nothing is left of what the header calls synced", (bytes) => bytes.fill(0, FIRST_BATCH));
  yield damaged("D8", "noise past the end", (bytes) => bytes.fill(0x77, end, end + 100));
  yield damaged("D8", "noise further past the end", (bytes) => bytes.fill(0x77, end + 3 * SECTOR, end + 4 * SECTOR));
  const segments = [...disk.files.keys()].filter((name) => name.endsWith(".segment")).sort();
  for (const other of segments) {
    if (other !== segments.at(-1)) yield damaged("D9", `no ${other}`, (_, copy) => copy.files.delete(other));
    if (other === path) continue;
    const batches = disk.bytesOf(other).subarray(FIRST_BATCH);
    yield damaged("D8", `it has the batches of ${other}`, (bytes) => bytes.set(batches, FIRST_BATCH));
    yield damaged("D8", `the batches of ${other} are past the end`, (bytes) =>
      bytes.set(batches.subarray(0, bytes.length - end), end),
    );
    yield damaged("D10", `${other} has its name`, (_, copy) => copy.files.set(path, disk.bytesOf(other).slice()));
  }
}
