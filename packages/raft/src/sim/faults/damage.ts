/**
 * Corrupts files without the node's knowledge. Only detectable corruption is injected. A log cannot detect the loss of its very
 * last write, and Raft makes no guarantees for a disk that does that.
 */
import { RECORD_HEADER_BYTES, RecordType, readHeader } from "../../runtime/log/record.js";
import type { Incident } from "../plans/plan.js";
import type { SeededRandom } from "../ports/random.js";
import type { VirtualDisk } from "../ports/virtual-disk.js";
import { SECTOR_BYTES } from "../ports/virtual-file.js";

type Damage = Extract<Incident, { kind: "damage" }>;

const BLOCK_BYTES = 4096;

/** Corrupts the disk and returns a description. Returns null if there is no file of this kind. */
export function damageDisk(virtualDisk: VirtualDisk, { how, where, place }: Damage, random: SeededRandom): string | null {
  if (how === "newestVote") return damageVote(virtualDisk, random);
  const files = virtualDisk.files;
  const paths = [...files.keys()].filter((path) => belongsTo(path, where)).sort();
  // At the end of the log, zeros and stale data look like a torn write, which the node would correctly discard. They are
  // therefore written only to older segments.
  const candidates = where === "log" && how !== "flip" ? paths.slice(0, -2) : paths;
  const path = candidates[Math.floor((place / 2 ** 32) * candidates.length)];
  const bytes = path === undefined ? undefined : files.get(path);
  if (path === undefined || bytes === undefined) return null;
  const used = usedLength(bytes);
  if (used === 0) return null;
  const at = random.below(used);
  if (how === "flip" || where === "identity") return flip(virtualDisk, path, bytes, at, random);
  const start = at - (at % SECTOR_BYTES);
  if (how === "misdirected") {
    const source = random.below(Math.ceil(used / BLOCK_BYTES)) * BLOCK_BYTES;
    const target = at - (at % BLOCK_BYTES);
    if (source === target) return null;
    const chunk = bytes.slice(source, source + BLOCK_BYTES);
    virtualDisk.damage(path, (content) => content.set(chunk.subarray(0, content.length - target), target));
    return `the data for byte ${source} of ${path} was also written to byte ${target}`;
  }
  const length = how === "zeros" ? SECTOR_BYTES : BLOCK_BYTES;
  if (isZero(bytes, start, start + length)) return null;
  virtualDisk.damage(path, (content) => content.fill(0, start, start + length));
  return `${length} bytes of ${path} from byte ${start} on ${how === "zeros" ? "were zeroed" : "were never written"}`;
}

/** Flips one bit in one of the newest commands of the log, usually the last one. */
export function damageNewest(virtualDisk: VirtualDisk, random: SeededRandom): string | null {
  const newest = newestSegment(virtualDisk);
  if (newest === null) return null;
  const commands = recordsIn(newest.bytes, RecordType.entry);
  const at = commands.at(-1 - (random.chance(600) ? 0 : random.below(3)));
  return at === undefined ? null : flip(virtualDisk, newest.path, newest.bytes, at, random);
}

/** Flips a bit in both copies of the newest vote, so that the node can't know how it voted. */
function damageVote(virtualDisk: VirtualDisk, random: SeededRandom): string | null {
  let what: string | null = null;
  for (const type of [RecordType.batchStart, RecordType.batchEnd]) {
    const newest = newestSegment(virtualDisk);
    const at = newest === null ? undefined : recordsIn(newest.bytes, type).at(-1);
    if (newest === null || at === undefined) return what;
    what = flip(virtualDisk, newest.path, newest.bytes, at, random) ?? what;
  }
  return what;
}

function newestSegment({ files }: VirtualDisk): { readonly path: string; readonly bytes: Uint8Array } | null {
  const path = [...files.keys()]
    .filter((each) => belongsTo(each, "log"))
    .sort()
    .at(-1);
  const bytes = path === undefined ? undefined : files.get(path);
  return path === undefined || bytes === undefined ? null : { path, bytes };
}

/** The offsets of the payloads of all records of this type. */
function recordsIn(bytes: Uint8Array, type: number): readonly number[] {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const found: number[] = [];
  for (let at = BLOCK_BYTES; at + RECORD_HEADER_BYTES < bytes.length; at += 8) {
    const header = readHeader(bytes, view, at);
    if (header?.type === type && header.payloadLength > 0) found.push(at + RECORD_HEADER_BYTES);
  }
  return found;
}

/** Flips one bit. Does nothing if that would leave a sector of zeros. */
function flip(virtualDisk: VirtualDisk, path: string, bytes: Uint8Array, at: number, random: SeededRandom): string | null {
  const bit = random.below(8);
  const changed = bytes.slice();
  changed[at] = (changed[at] ?? 0) ^ (1 << bit);
  const start = at - (at % SECTOR_BYTES);
  if (isZero(changed, start, start + SECTOR_BYTES)) return null;
  virtualDisk.damage(path, (content) => content.set(changed));
  return `bit ${bit} of byte ${at} of ${path} is flipped`;
}

function belongsTo(path: string, where: Damage["where"]): boolean {
  if (where === "log") return path.endsWith(".segment");
  if (where === "snapshot") return path.startsWith("snapshot") && !path.endsWith(".tmp");
  return path === "identity";
}

/** The length up to the last byte that is not zero. */
function usedLength(bytes: Uint8Array): number {
  let length = bytes.length;
  while (length > 0 && bytes[length - 1] === 0) length -= 1;
  return length;
}

function isZero(bytes: Uint8Array, start: number, end: number): boolean {
  for (let at = start; at < Math.min(end, bytes.length); at += 1) if (bytes[at] !== 0) return false;
  return true;
}
