/**
 * The file format of bbolt, the database in which etcd stores its data. A file is a sequence of pages, and integers are
 * little-endian. Pages 0 and 1 are meta pages, of which the valid one with the higher transaction ID is current. It points to the
 * root bucket, whose entries are the other buckets. Each bucket is a B+ tree, and a node of a tree is a run of consecutive pages.
 *
 *     page header      page ID (8), flags (2), number of elements (2), number of additional pages in the run (4)
 *     meta             magic (4), version (4), page size (4), unused (4), root bucket header (16), freelist page (8),
 *                      number of pages (8), transaction ID (8), FNV-1a hash of the preceding fields (8)
 *     branch element   offset of the key from the element (4), key length (4), child page (8)
 *     leaf element     flags (4), offset of the key from the element (4), key length (4), value length (4)
 *     bucket header    root page (8), sequence (8); if the root page is 0, the bucket's only leaf follows inline
 */

export const BOLT_MAGIC = 0xed0c_daed;
export const BOLT_VERSION = 2;

export const PAGE_HEADER_BYTES = 16;
export const ELEMENT_BYTES = 16;
export const BUCKET_HEADER_BYTES = 16;

export const PageFlag = { branch: 0x01, leaf: 0x02, meta: 0x04, freelist: 0x10 } as const;
/** Marks a leaf element whose value is a bucket header. */
export const BUCKET_FLAG = 0x01;

/** Offsets from the start of a meta page. */
export const Meta = {
  magic: 16,
  version: 20,
  pageSize: 24,
  root: 32,
  freelist: 48,
  pages: 56,
  transaction: 64,
  checksum: 72,
  end: 80,
} as const;

export interface BoltEntry {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/** The file is not a usable etcd snapshot. The message is phrased to follow the file's name. */
export class EtcdSnapshotError extends Error {
  override readonly name = "EtcdSnapshotError";
}

export function corrupt(detail: string): EtcdSnapshotError {
  return new EtcdSnapshotError(`is corrupt (${detail}): take a new snapshot, or use the copy of another member`);
}

export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
}

/** Whether the bytes are the start of a bbolt file. */
export function isBoltFile(start: Uint8Array): boolean {
  return start.length >= Meta.version && viewOf(start).getUint32(Meta.magic, true) === BOLT_MAGIC;
}

export function metaChecksum(page: Uint8Array): bigint {
  let hash = 0xcbf2_9ce4_8422_2325n;
  for (const byte of page.subarray(Meta.magic, Meta.checksum))
    hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * 0x100_0000_01b3n);
  return hash;
}
