/**
 * Reads the snapshot of a classic machine, which is its encoded state, cut into chunks at arbitrary points.
 *
 * With the default codec, it is decoded a few members at a time. Its bytes are outside the JavaScript heap, but its whole text would
 * be inside, and can take as much space as the state itself.
 */
import { defaultCodec, fromContents, type MachineCodec } from "../values/codec.js";
import { decode } from "../values/round-trip.js";

const RUN_BYTES = 256 * 1024;
const LARGE_CONTAINER = /^\{"\$":"(Map|Set|object|dictionary)","v":(?=\[)/;
const MAX_PREFIX_BYTES = 32;
const [QUOTE, BACKSLASH, COMMA, OPEN_ARRAY, CLOSE_ARRAY, OPEN_OBJECT, CLOSE_OBJECT] = Buffer.from('"\\,[]{}');
const [OPEN, CLOSE] = [Buffer.from("["), Buffer.from("]")];

export function decodeClassicSnapshot(chunks: readonly Uint8Array[], codec: MachineCodec): object {
  const bytes = Buffer.concat(chunks);
  return (codec === defaultCodec ? decodeLargeJson(bytes) : decode(codec, bytes)) as object;
}

export function decodeLargeJson(bytes: Buffer, runBytes = RUN_BYTES): unknown {
  let at = 0;
  const skip = (expected: number | undefined): void => {
    if (bytes[at++] !== expected) throw new SyntaxError(`the machine's snapshot is not valid JSON at byte ${at - 1}`);
  };

  function value(): unknown {
    if (bytes[at] === OPEN_ARRAY) return [...items()];
    const start = at;
    const [prefix, type] = LARGE_CONTAINER.exec(bytes.toString("latin1", at, at + MAX_PREFIX_BYTES)) ?? [];
    if (prefix === undefined || type === undefined) {
      at = endOfValue(bytes, at, bytes.length);
      return defaultCodec.decode(bytes.subarray(start, at));
    }
    at += prefix.length;
    const container = fromContents(type, items());
    skip(CLOSE_OBJECT);
    return container;
  }

  function* items(): Generator<unknown, void> {
    do {
      const start = ++at;
      const limit = Math.min(start + runBytes, bytes.length);
      for (let end = endOfValue(bytes, start, limit); end < limit; end = endOfValue(bytes, end + 1, limit)) {
        at = end;
        if (bytes[end] !== COMMA) break;
      }
      if (at > start) yield* defaultCodec.decode(Buffer.concat([OPEN, bytes.subarray(start, at), CLOSE])) as unknown[];
      else if (bytes[at] !== CLOSE_ARRAY || bytes[at - 1] === COMMA) yield value();
    } while (bytes[at] === COMMA);
    skip(CLOSE_ARRAY);
  }

  if (bytes.length <= runBytes) return defaultCodec.decode(bytes);
  const root = value();
  skip(undefined);
  return root;
}

/** The position of the comma or bracket after the value at `start`, or `limit` if there is none before it. */
function endOfValue(bytes: Buffer, start: number, limit: number): number {
  for (let at = start, depth = 0; at < limit; at += 1) {
    const byte = bytes[at];
    if (byte === QUOTE) for (at += 1; at < limit && bytes[at] !== QUOTE;) at += bytes[at] === BACKSLASH ? 2 : 1;
    else if (byte === OPEN_ARRAY || byte === OPEN_OBJECT) depth += 1;
    else if (byte === CLOSE_ARRAY || byte === CLOSE_OBJECT) depth -= 1;
    if (depth < 0 || (depth === 0 && byte === COMMA)) return at;
  }
  return limit;
}
