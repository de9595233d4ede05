/**
 * Writes a bbolt file (bolt-format.ts) as a stream, from sorted entries. The meta pages come first but describe the whole file,
 * so the buckets are read twice: once to lay out the pages, and once to encode them. Only the first key of each leaf is kept in
 * memory.
 */
import { encodeUtf8Lossy } from "@quorate/raft/internal/helpers";
import type { Steps } from "../steps.js";
import {
  BOLT_MAGIC,
  BOLT_VERSION,
  type BoltEntry,
  BUCKET_FLAG,
  BUCKET_HEADER_BYTES,
  ELEMENT_BYTES,
  Meta,
  metaChecksum,
  PAGE_HEADER_BYTES,
  PageFlag,
  viewOf,
} from "./bolt-format.js";

const PAGE_BYTES = 4096;
const FREELIST_PAGE = 2;
const FIRST_TREE_PAGE = 3;
/** The work of one step or chunk takes about a millisecond. */
const CHUNK_BYTES = 256 * 1024;

/**
 * The contents of a file, by bucket name. Each function must return the same entries at every call, sorted by key. A null among
 * them is not an entry: it lets the writer pause while the function skips many records.
 */
export type BoltBuckets = Readonly<Record<string, () => Iterable<BoltEntry | null>>>;

export interface BoltFile {
  readonly size: number;
  /** Produces the file lazily. An empty chunk only marks a pause. */
  chunks(): Generator<Uint8Array, void, undefined>;
}

interface Child {
  readonly key: Uint8Array;
  readonly page: number;
}

interface Placed {
  readonly page: number;
  readonly pages: number;
}

type TreeNode = Placed &
  (
    | { readonly kind: "leaf"; readonly entries: readonly BoltEntry[]; readonly flags: number }
    | { readonly kind: "branch"; readonly children: readonly Child[] }
  );

/** Yields nodes in page order, or null for a pause, and returns the page of the root. */
type Nodes = Generator<TreeNode | null, number, undefined>;

export function* planningBoltFile(buckets: BoltBuckets): Steps<BoltFile> {
  let root = 0;
  let pages = 0;
  let unpaused = 0;
  for (const node of new Layout().file(buckets)) {
    if (node !== null) {
      // The root bucket's root is the last node.
      root = node.page;
      pages = node.page + node.pages;
      unpaused += node.pages * PAGE_BYTES;
      if (unpaused < CHUNK_BYTES) continue;
    }
    unpaused = 0;
    yield;
  }
  return { size: pages * PAGE_BYTES, chunks: () => encodeFile(buckets, root, pages) };
}

/** Assigns consecutive pages to nodes, children before their parents. */
class Layout {
  private nextPage = FIRST_TREE_PAGE;

  *file(buckets: BoltBuckets): Nodes {
    const headers: BoltEntry[] = [];
    for (const [name, entries] of Object.entries(buckets).sort(([one], [other]) => (one < other ? -1 : 1))) {
      const value = new Uint8Array(BUCKET_HEADER_BYTES);
      viewOf(value).setBigUint64(0, BigInt(yield* this.tree(entries(), 0)), true);
      headers.push({ key: encodeUtf8Lossy(name), value });
    }
    return yield* this.tree(headers, BUCKET_FLAG);
  }

  private *tree(source: Iterable<BoltEntry | null>, flags: number): Nodes {
    let level: Child[] = [];
    let entries: BoltEntry[] = [];
    let bytes = PAGE_HEADER_BYTES;
    const closeLeaf = (): TreeNode => {
      const leaf = { kind: "leaf", entries, flags, ...this.allocate(bytes) } as const;
      level.push({ key: entries[0]?.key ?? new Uint8Array(0), page: leaf.page });
      entries = [];
      bytes = PAGE_HEADER_BYTES;
      return leaf;
    };
    for (const entry of source) {
      if (entry === null) {
        yield null;
        continue;
      }
      const size = ELEMENT_BYTES + entry.key.length + entry.value.length;
      if (isFull(entries.length, bytes, size)) yield closeLeaf();
      entries.push(entry);
      bytes += size;
    }
    yield closeLeaf();
    while (level.length > 1) level = yield* this.branches(level);
    return level[0]?.page ?? 0;
  }

  private *branches(level: readonly Child[]): Generator<TreeNode, Child[], undefined> {
    const parents: Child[] = [];
    let children: Child[] = [];
    let bytes = PAGE_HEADER_BYTES;
    for (const [index, child] of level.entries()) {
      children.push(child);
      bytes += ELEMENT_BYTES + child.key.length;
      const next = level[index + 1];
      // bbolt panics when it rebalances a node without siblings, so the last child never gets a branch of its own.
      const canSplit = index < level.length - 2;
      if (next !== undefined && !(canSplit && isFull(children.length, bytes, ELEMENT_BYTES + next.key.length))) continue;
      const branch = { kind: "branch", children, ...this.allocate(bytes) } as const;
      parents.push({ key: children[0]?.key ?? child.key, page: branch.page });
      yield branch;
      children = [];
      bytes = PAGE_HEADER_BYTES;
    }
    return parents;
  }

  private allocate(bytes: number): Placed {
    const placed = { page: this.nextPage, pages: Math.ceil(bytes / PAGE_BYTES) };
    this.nextPage += placed.pages;
    return placed;
  }
}

/** As in bbolt, a node has at least two elements, however large they are. Further elements must fit into its last page. */
function isFull(count: number, bytes: number, nextBytes: number): boolean {
  return count >= 2 && bytes + nextBytes > Math.ceil(bytes / PAGE_BYTES) * PAGE_BYTES;
}

function* encodeFile(buckets: BoltBuckets, root: number, pages: number): Generator<Uint8Array, void, undefined> {
  yield encodeStart(root, pages);
  let chunk = new Uint8Array(0);
  let used = 0;
  for (const node of new Layout().file(buckets)) {
    if (node === null) {
      yield chunk.subarray(0, 0);
      continue;
    }
    const bytes = node.pages * PAGE_BYTES;
    if (used + bytes > chunk.length) {
      yield chunk.subarray(0, used);
      chunk = new Uint8Array(Math.max(CHUNK_BYTES, bytes));
      used = 0;
    }
    encodeNode(chunk.subarray(used, used + bytes), node);
    used += bytes;
  }
  yield chunk.subarray(0, used);
}

/** The two meta pages, and an empty freelist. */
function encodeStart(root: number, pages: number): Uint8Array {
  const bytes = new Uint8Array(FIRST_TREE_PAGE * PAGE_BYTES);
  for (const page of [0, 1]) {
    const meta = bytes.subarray(page * PAGE_BYTES);
    const view = writePageHeader(meta, { page, pages: 1 }, PageFlag.meta, 0);
    view.setUint32(Meta.magic, BOLT_MAGIC, true);
    view.setUint32(Meta.version, BOLT_VERSION, true);
    view.setUint32(Meta.pageSize, PAGE_BYTES, true);
    view.setBigUint64(Meta.root, BigInt(root), true);
    view.setBigUint64(Meta.freelist, BigInt(FREELIST_PAGE), true);
    view.setBigUint64(Meta.pages, BigInt(pages), true);
    view.setBigUint64(Meta.transaction, BigInt(page), true);
    view.setBigUint64(Meta.checksum, metaChecksum(meta), true);
  }
  writePageHeader(bytes.subarray(FREELIST_PAGE * PAGE_BYTES), { page: FREELIST_PAGE, pages: 1 }, PageFlag.freelist, 0);
  return bytes;
}

function writePageHeader(bytes: Uint8Array, { page, pages }: Placed, flags: number, count: number): DataView {
  const view = viewOf(bytes);
  view.setBigUint64(0, BigInt(page), true);
  view.setUint16(8, flags, true);
  view.setUint16(10, count, true);
  view.setUint32(12, pages - 1, true);
  return view;
}

function encodeNode(bytes: Uint8Array, node: TreeNode): void {
  const count = node.kind === "leaf" ? node.entries.length : node.children.length;
  const view = writePageHeader(bytes, node, PageFlag[node.kind], count);
  let element = PAGE_HEADER_BYTES;
  let data = PAGE_HEADER_BYTES + count * ELEMENT_BYTES;
  if (node.kind === "leaf") {
    for (const { key, value } of node.entries) {
      view.setUint32(element, node.flags, true);
      view.setUint32(element + 4, data - element, true);
      view.setUint32(element + 8, key.length, true);
      view.setUint32(element + 12, value.length, true);
      bytes.set(key, data);
      bytes.set(value, data + key.length);
      element += ELEMENT_BYTES;
      data += key.length + value.length;
    }
    return;
  }
  for (const { key, page } of node.children) {
    view.setUint32(element, data - element, true);
    view.setUint32(element + 4, key.length, true);
    view.setBigUint64(element + 8, BigInt(page), true);
    bytes.set(key, data);
    element += ELEMENT_BYTES;
    data += key.length;
  }
}
