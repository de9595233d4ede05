/** Conversions between the store and etcd's snapshot format, which is a bbolt database. */
export { EtcdSnapshotError, isBoltFile } from "./bolt-format.js";
export { BoltReader } from "./bolt-reader.js";
export type { BoltFile } from "./bolt-writer.js";
export { contentsOf, type StoreContents } from "./contents.js";
export { exportingToEtcd } from "./export.js";
export { type Imported, importingFromEtcd } from "./import.js";
