/** etcd's v3 protocol: its messages, errors and conventions. The client and the server share it, and it does no I/O. */
export * from "./faults.js";
export {
  checkDeleteRangeRequest,
  checkPutRequest,
  checkRangeRequest,
  checkTxnRequest,
  isReadOnly,
  isSerializable,
  MAX_TXN_OPS,
  mayPut,
} from "./kv/checks.js";
export * from "./kv/index.js";
export * from "./kv/messages.js";
export * from "./kv/operations.js";
export * from "./recipes/batches.js";
export * from "./recipes/candidate-search.js";
export * from "./recipes/candidates.js";
export * from "./recipes/entry.js";
export * from "./recipes/holder-record.js";
export * from "./recipes/job-records.js";
export * from "./recipes/layout.js";
export { LeaseRequest, type Validity } from "./recipes/lease-request.js";
export * from "./recipes/stored-job.js";
export * from "./watch.js";
export { LENGTH_DELIMITED, ProtobufError, VARINT, WireReader, WireWriter } from "./wire-format.js";
