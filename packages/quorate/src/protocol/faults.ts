/**
 * The errors of the store. Codes have gRPC's names. The messages are exactly etcd's, because clients tell errors apart by them
 * (api/v3rpc/rpctypes/error.go).
 */
import { RESPONSE_TOO_LARGE_TEXT, TOO_MANY_LEASES_TEXT } from "./status-texts.js";

/** The names of the gRPC status codes that the store uses. The API layer maps them to numbers. */
export const FAULT_NAMES = [
  "InvalidArgument",
  "OutOfRange",
  "NotFound",
  "FailedPrecondition",
  "ResourceExhausted",
  "PermissionDenied",
  "Unauthenticated",
  "Internal",
] as const;
export type FaultCode = (typeof FAULT_NAMES)[number];

/** A rejected request. Nothing was changed, unless the message says otherwise. */
export interface StoreFault {
  readonly code: FaultCode;
  readonly message: string;
}

export const etcdFault = (code: FaultCode, message: string): StoreFault => ({ code, message: `etcdserver: ${message}` });

export const EMPTY_KEY = etcdFault("InvalidArgument", "key is not provided");
export const KEY_NOT_FOUND = etcdFault("InvalidArgument", "key not found");
export const VALUE_PROVIDED = etcdFault("InvalidArgument", "value is provided");
export const LEASE_PROVIDED = etcdFault("InvalidArgument", "lease is provided");
export const TOO_MANY_OPERATIONS = etcdFault("InvalidArgument", "too many operations in txn request");
export const DUPLICATE_KEY = etcdFault("InvalidArgument", "duplicate key given in txn request");
export const INVALID_SORT_OPTION = etcdFault("InvalidArgument", "invalid sort option");
export const COMPACTED = etcdFault("OutOfRange", "mvcc: required revision has been compacted");
export const FUTURE_REVISION = etcdFault("OutOfRange", "mvcc: required revision is a future revision");
export const NO_SPACE = etcdFault("ResourceExhausted", "mvcc: database space exceeded");
export const LEASE_NOT_FOUND = etcdFault("NotFound", "requested lease not found");
export const LEASE_EXISTS = etcdFault("FailedPrecondition", "lease already exists");
export const LEASE_TTL_TOO_LARGE = etcdFault("OutOfRange", "too large lease TTL");

/** Specific to Quorate. */
export const TOO_MANY_LEASES: StoreFault = {
  code: "ResourceExhausted",
  message: TOO_MANY_LEASES_TEXT,
};

/** Specific to Quorate: the response would not fit in memory. A transaction's writes have still been applied. */
export const RESPONSE_TOO_LARGE: StoreFault = {
  code: "ResourceExhausted",
  message: RESPONSE_TOO_LARGE_TEXT,
};

/** Specific to Quorate: a log entry is not a valid command in this version. */
export const malformed = (why: string): StoreFault => ({
  code: "InvalidArgument",
  message: `quorate: malformed command: ${why}`,
});
