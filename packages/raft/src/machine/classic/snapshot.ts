/**
 * The snapshot of an unversioned state: the encoded state, cut into chunks at arbitrary points. Every release must be able to restore
 * it, so the format cannot change.
 */
import { type Capture, TOO_LARGE } from "../values/capture.js";
import { defaultCodec, type MachineCodec, toJson } from "../values/codec.js";
import { writableLeaf } from "../values/read-only.js";
import { decode } from "../values/round-trip.js";
import type { StateTree } from "../values/state-tree.js";
import { copyTree, kindOf } from "../values/values.js";
import { decodeLargeJson } from "./large-json.js";

const CHUNK_BYTES = 1024 * 1024;
const encoder = new TextEncoder();

export function classicSnapshot(tree: StateTree, codec: MachineCodec): Iterable<Uint8Array> {
  if (codec === defaultCodec) return jsonChunks(tree.capture());
  // A custom codec can only encode the whole state at once.
  return cut(codec.encode(tree.isReadOnly ? copyTree(tree.root, "state", 0, writableLeaf) : tree.root));
}

export function decodeClassicSnapshot(chunks: readonly Uint8Array[], codec: MachineCodec): unknown {
  const bytes = Buffer.concat(chunks);
  return codec === defaultCodec ? decodeLargeJson(bytes) : decode(codec, bytes);
}

/** Cuts bytes into chunks of the size that a snapshot should have. */
export function cut(bytes: Uint8Array, size = CHUNK_BYTES): Uint8Array[] {
  const chunks: Uint8Array[] = [];
  for (let at = 0; at < bytes.length; at += size) chunks.push(new Uint8Array(bytes.subarray(at, at + size)));
  return chunks;
}

function* jsonChunks(capture: Capture): Generator<Uint8Array, void> {
  const copy = capture.copy(capture.root);
  const texts = copy === TOO_LARGE ? jsonOf(capture, capture.root, 0) : [JSON.stringify(toJson(copy))];
  for (const text of texts) yield* cut(encoder.encode(text));
  capture.release();
}

/** Writes a large container in the default codec's format, one slice at a time. Objects use the form with pairs, like maps. */
function* jsonOf(capture: Capture, container: object, depth: number): Generator<string, void> {
  const kind = kindOf(container);
  const objectTag = Reflect.getPrototypeOf(container) === null ? "dictionary" : "object";
  const tag = kind === "map" ? "Map" : kind === "set" ? "Set" : objectTag;
  yield kind === "array" ? "[" : `{"$":"${tag}","v":[`;
  let comma = "";
  for (const slice of capture.slices(container, depth)) {
    if ("members" in slice) {
      const { members } = slice;
      const items = kind === "array" || kind === "set" ? members.map((member) => member[kind === "set" ? 0 : 1]) : members;
      yield comma + JSON.stringify(toJson(items)).slice(1, -1);
    } else {
      yield kind === "array" ? comma : `${comma}[${JSON.stringify(toJson(slice.key))},`;
      yield* jsonOf(capture, slice.large, depth + 1);
      if (kind !== "array") yield "]";
    }
    comma = ",";
  }
  yield kind === "array" ? "]" : "]}";
}
