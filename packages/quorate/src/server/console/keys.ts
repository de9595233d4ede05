/** The key browser's reads: a page of keys, and the history of one key. */
import type { InnerCall } from "../../api/pipeline/inner-call.js";
import { COMPACTED, type KeyValue, SortOrder } from "../../protocol/index.js";
import { keyFromBytes } from "../../protocol/keys.js";
import { keyRange } from "../../store/index.js";
import { GrpcError } from "../../transport/grpc/status.js";
import { intersect, type Readable } from "./readable.js";
import { prefixRange, range, readableRange } from "./store-calls.js";
import { excerptOf } from "./text.js";
import type { KeyHistory, KeyPage, KeyRow, KeyVersion } from "./wire.js";

const OWN_PREFIX = "_quorate/";
const PAGE_KEYS = 50;
const PREVIEW_BYTES = 120;
const PAGE_VERSIONS = 20;
const OLD_VALUE_BYTES = 4096;
/** A request stops reading values once they add up to this. */
const READ_BYTES = 2 * 1024 * 1024;

interface PageRequest {
  readonly prefix: Uint8Array;
  readonly from: Uint8Array | null;
  readonly through: Uint8Array | null;
  readonly hidesOwn?: boolean | undefined;
}

/**
 * A range request counts all keys in its range, which can mean visiting a million of them. A refresh therefore first tries the
 * range that the page covered before, and counts only if keys on the page were deleted.
 */
export async function readPage(
  call: InnerCall,
  permitted: Readable,
  { prefix, from, through, hidesOwn }: PageRequest,
): Promise<KeyPage> {
  const readable = hidesOwn === true ? withoutOwnKeys(permitted) : permitted;
  const all = prefixRange(prefix);
  const isInside = (key: Uint8Array | null): key is Uint8Array =>
    key !== null && key.length > 0 && Buffer.compare(key.subarray(0, prefix.length), prefix) === 0;
  const request = { ...all, key: isInside(from) ? from : all.key, limit: PAGE_KEYS + 1, keysOnly: true };
  const same = isInside(through)
    ? await readableRange(call, readable, { ...request, rangeEnd: Buffer.concat([through, Buffer.of(0)]) })
    : null;
  const found = same !== null && same.kvs.length > PAGE_KEYS ? same : await readableRange(call, readable, request);
  const rows: KeyRow[] = [];
  let bytes = 0;
  for (const listed of found.kvs.slice(0, PAGE_KEYS)) {
    const [full] = bytes < READ_BYTES ? (await range(call, { key: listed.key })).kvs : [];
    bytes += full?.value.length ?? 0;
    const row = { key: listed.key.toBase64(), ...versionOf(full ?? listed, PREVIEW_BYTES) };
    rows.push(full === undefined ? { ...row, value: null } : row);
  }
  const next = found.kvs[PAGE_KEYS];
  return { rows, next: next === undefined ? null : next.key.toBase64(), count: found === same ? null : found.count };
}

/** Reading backward visits all earlier keys, so the page asks for this only when the user goes back. */
export async function findPreviousPage(
  call: InnerCall,
  permitted: Readable,
  { prefix, from, hidesOwn }: Omit<PageRequest, "through"> & { readonly from: Uint8Array },
): Promise<string | null> {
  const readable = hidesOwn === true ? withoutOwnKeys(permitted) : permitted;
  const earlier = intersect(prefixRange(prefix), [{ low: "", high: keyFromBytes(from) }]);
  const backward = { within: () => earlier.flatMap((part) => readable.within(part)).reverse() };
  const request = { ...prefixRange(prefix), limit: PAGE_KEYS, keysOnly: true, sortOrder: SortOrder.DESCEND };
  const { kvs, more } = await readableRange(call, backward, request);
  const first = kvs.at(-1);
  return more && first !== undefined ? first.key.toBase64() : null;
}

function withoutOwnKeys(readable: Readable): Pick<Readable, "within"> {
  const own = prefixRange(Buffer.from(OWN_PREFIX));
  const around = [keyRange(Uint8Array.of(0), own.key), keyRange(own.rangeEnd, Uint8Array.of(0))];
  return { within: (wanted) => readable.within(wanted).flatMap((part) => intersect(part, around)) };
}

interface HistoryRequest {
  readonly key: Uint8Array;
  readonly revision: number;
  readonly known: number | null;
}

/** Walks back from version to version, until the key was created. */
export async function readHistory(call: InnerCall, { key, revision, known }: HistoryRequest): Promise<KeyHistory | null> {
  if (known !== null && ((await range(call, { key, keysOnly: true })).kvs[0]?.modRevision ?? 0) === known) return null;
  const versions: KeyVersion[] = [];
  try {
    for (let at = revision, bytes = 0; versions.length < PAGE_VERSIONS && bytes < READ_BYTES;) {
      const [found] = (await range(call, { key, revision: at })).kvs;
      if (found !== undefined) versions.push(versionOf(found, at === 0 ? found.value.length : OLD_VALUE_BYTES));
      if (found === undefined || found.version === 1) return { versions, end: "created" };
      bytes += found.value.length;
      at = found.modRevision - 1;
    }
    return { versions, end: "more" };
  } catch (error) {
    if (error instanceof GrpcError && error.message === COMPACTED.message) return { versions, end: "compacted" };
    throw error;
  }
}

function versionOf({ version, createRevision, modRevision, lease, value }: KeyValue, maxBytes: number): KeyVersion {
  return {
    version,
    createRevision,
    modRevision,
    lease: lease === 0n ? null : lease.toString(16),
    value: excerptOf(value, maxBytes),
  };
}
