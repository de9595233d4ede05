/**
 * Reads the buckets of a bbolt file (bolt-format.ts) in key order, with only one path of each tree in memory. bbolt has no
 * checksums outside its meta pages, so every offset, length and page number is validated. No page is read twice in one traversal,
 * which bounds the work for any file by its size.
 */
import { decodeUtf8 } from "@quorate/raft/internal/helpers";
import { compareBytes } from "../../protocol/keys.js";
import {
  BOLT_MAGIC,
  BOLT_VERSION,
  type BoltEntry,
  BUCKET_FLAG,
  BUCKET_HEADER_BYTES,
  corrupt,
  ELEMENT_BYTES,
  EtcdSnapshotError,
  isBoltFile,
  Meta,
  metaChecksum,
  PAGE_HEADER_BYTES,
  PageFlag,
  viewOf,
} from "./bolt-format.js";

/** bbolt uses the page size of the operating system by default. */
const PAGE_SIZES = [4096, 8192, 16_384, 32_768, 65_536, 1024, 2048];
/** A node holds a few values at most, and etcd recommends a limit of 10 MiB for each. */
const MAX_NODE_BYTES = 256 * 1024 * 1024;
/** Every branch has at least two children, so no real tree is this deep. */
const MAX_DEPTH = 64;
/** etcd has ten. */
const MAX_BUCKETS = 1000;

export interface BoltSource {
  readonly size: number;
  /** Returns exactly the requested bytes, in a buffer that is not reused. */
  read(position: number, length: number): Uint8Array;
}

interface MetaPage {
  readonly pageSize: number;
  readonly root: number;
  readonly pages: number;
  readonly transaction: bigint;
}

interface Element extends BoltEntry {
  readonly isBucket: boolean;
}

/** Throws an EtcdSnapshotError for anything that is not a consistent bbolt file. */
export class BoltReader {
  /** One of the two meta pages is invalid, so the data may be one transaction older than the file. */
  readonly hasDamagedMeta: boolean;
  /** The bytes of the nodes that were read so far. */
  bytesRead = 0;
  private readonly source: BoltSource;
  private readonly meta: MetaPage;
  /** One bit for each page that was read. */
  private readonly visited: Uint8Array;
  private readonly headers = new Map<string, Uint8Array>();

  constructor(source: BoltSource) {
    this.source = source;
    const first = metaAt(source, 0);
    const sizes = first === null ? PAGE_SIZES : [first.pageSize];
    const second = sizes.map((size) => metaAt(source, size)).find((meta, index) => meta?.pageSize === sizes[index]) ?? null;
    const meta = second !== null && (first === null || second.transaction > first.transaction) ? second : first;
    if (meta === null) throw withoutMeta(source);
    const bytes = meta.pages * meta.pageSize;
    if (bytes > source.size)
      throw new EtcdSnapshotError(
        `is truncated (it has ${source.size} of ${bytes} bytes): copy it again, or take a new snapshot`,
      );
    this.meta = meta;
    this.hasDamagedMeta = first === null || second === null;
    this.visited = new Uint8Array(Math.ceil(meta.pages / 8));
    for (const { key, value, isBucket } of ascending(this.walk(meta.root, 0))) {
      if (!isBucket || value.length < BUCKET_HEADER_BYTES) throw corrupt("its root has an entry that is not a bucket");
      if (this.headers.size === MAX_BUCKETS) throw notFromEtcd();
      this.headers.set(decodeUtf8(key) ?? "", value);
    }
  }

  get bucketNames(): readonly string[] {
    return [...this.headers.keys()];
  }

  /** The entries of a bucket, which can be read only once. A missing bucket is empty. */
  *entries(bucket: string): Generator<BoltEntry, void, undefined> {
    const header = this.headers.get(bucket);
    if (header === undefined) return;
    const root = Number(viewOf(header).getBigUint64(0, true));
    const elements =
      root === 0 ? leafElements(header.subarray(BUCKET_HEADER_BYTES), `the bucket ${bucket}`, true) : this.walk(root, 0);
    for (const element of ascending(elements)) {
      if (element.isBucket) throw corrupt(`the bucket ${bucket} contains another bucket`);
      yield element;
    }
  }

  private *walk(page: number, depth: number): Generator<Element, void, undefined> {
    if (depth > MAX_DEPTH) throw corrupt(`a tree has more than ${MAX_DEPTH} levels`);
    const node = this.readNode(page);
    const view = viewOf(node);
    if (view.getUint16(8, true) !== PageFlag.branch) return yield* leafElements(node, `page ${page}`, depth === 0);
    const count = elementCount(node, `page ${page}`);
    // The first key directly follows the elements. A count that is too low would otherwise drop subtrees unnoticed.
    if (count === 0 || view.getUint32(PAGE_HEADER_BYTES, true) !== count * ELEMENT_BYTES)
      throw corrupt(`page ${page} claims ${count} elements`);
    for (let index = 0; index < count; index += 1)
      yield* this.walk(Number(view.getBigUint64(PAGE_HEADER_BYTES + index * ELEMENT_BYTES + 8, true)), depth + 1);
  }

  private readNode(page: number): Uint8Array {
    const { pageSize, pages } = this.meta;
    if (page < 2 || page >= pages) throw corrupt(`it refers to page ${page}, but has only ${pages} pages`);
    const start = this.source.read(page * pageSize, pageSize);
    const view = viewOf(start);
    if (view.getBigUint64(0, true) !== BigInt(page)) throw corrupt(`page ${page} has the header of another page`);
    const length = 1 + view.getUint32(12, true);
    if (page + length > pages || length * pageSize > MAX_NODE_BYTES)
      throw corrupt(`page ${page} claims a length of ${length * pageSize} bytes`);
    for (let each = page; each < page + length; each += 1) this.visit(each);
    this.bytesRead += length * pageSize;
    return length === 1 ? start : this.source.read(page * pageSize, length * pageSize);
  }

  private visit(page: number): void {
    const bits = this.visited[page >>> 3] as number;
    const bit = 1 << (page & 7);
    if ((bits & bit) !== 0) throw corrupt(`page ${page} is referenced twice`);
    this.visited[page >>> 3] = bits | bit;
  }
}

export function notFromEtcd(): EtcdSnapshotError {
  return new EtcdSnapshotError("is a bbolt database, but not one of etcd: create a snapshot with etcdctl snapshot save");
}

function metaAt(source: BoltSource, position: number): MetaPage | null {
  if (position + Meta.end > source.size) return null;
  const page = source.read(position, Meta.end);
  const view = viewOf(page);
  const pageSize = view.getUint32(Meta.pageSize, true);
  const isValid =
    isBoltFile(page) &&
    view.getUint32(Meta.version, true) === BOLT_VERSION &&
    view.getBigUint64(Meta.checksum, true) === metaChecksum(page) &&
    PAGE_SIZES.includes(pageSize);
  if (!isValid) return null;
  const [root, pages] = [Number(view.getBigUint64(Meta.root, true)), Number(view.getBigUint64(Meta.pages, true))];
  return { pageSize, root, pages, transaction: view.getBigUint64(Meta.transaction, true) };
}

function withoutMeta(source: BoltSource): EtcdSnapshotError {
  const start = source.read(0, Math.min(source.size, Meta.end));
  if (isBoltFile(start)) return corrupt("neither of its two meta pages is valid");
  if (start.length === Meta.end && viewOf(start).getUint32(Meta.magic, false) === BOLT_MAGIC)
    return new EtcdSnapshotError("was written on a big-endian machine: copy the keys with etcdctl make-mirror instead");
  return new EtcdSnapshotError("is not an etcd snapshot: create one with etcdctl snapshot save");
}

function elementCount(node: Uint8Array, where: string): number {
  const count = viewOf(node).getUint16(10, true);
  if (PAGE_HEADER_BYTES + count * ELEMENT_BYTES > node.length) throw corrupt(`${where} claims ${count} elements`);
  return count;
}

function* leafElements(node: Uint8Array, where: string, isRoot: boolean): Generator<Element, void, undefined> {
  const view = viewOf(node);
  if (node.length < PAGE_HEADER_BYTES || view.getUint16(8, true) !== PageFlag.leaf)
    throw corrupt(`${where} is neither a branch nor a leaf`);
  const count = elementCount(node, where);
  if (count === 0 && !isRoot) throw corrupt(`${where} is an empty leaf`);
  // bbolt packs keys and values without gaps. Requiring that detects a wrong count or length, and overlapping values.
  let start = PAGE_HEADER_BYTES + count * ELEMENT_BYTES;
  for (let index = 0; index < count; index += 1) {
    const at = PAGE_HEADER_BYTES + index * ELEMENT_BYTES;
    const keyEnd = start + view.getUint32(at + 8, true);
    const end = keyEnd + view.getUint32(at + 12, true);
    if (at + view.getUint32(at + 4, true) !== start || end > node.length)
      throw corrupt(`element ${index} of ${where} has an impossible position or length`);
    const isBucket = (view.getUint32(at, true) & BUCKET_FLAG) !== 0;
    yield { key: node.subarray(start, keyEnd), value: node.subarray(keyEnd, end), isBucket };
    start = end;
  }
}

function* ascending(elements: Iterable<Element>): Generator<Element, void, undefined> {
  let previous: Uint8Array = new Uint8Array(0);
  for (const element of elements) {
    if (compareBytes(previous, element.key) >= 0) throw corrupt("its keys are out of order");
    previous = element.key;
    yield element;
  }
}
