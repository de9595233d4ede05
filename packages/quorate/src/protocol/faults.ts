/**
 * The errors of the store. Codes have gRPC's names. The messages are exactly etcd's, because clients tell errors apart by them
 * (api/v3rpc/rpctypes/error.go).
 */
import { RESPONSE_TOO_LARGE_TEXT, TOO_MANY_LEASES_TEXT } from "./status-texts.js";

/** The names of the gRPC status codes that the store uses. The API layer maps them to numbers. */
export type FaultCode =
  | "InvalidArgument"
  | "OutOfRange"
  | "NotFound"
  | "FailedPrecondition"
  | "ResourceExhausted"
  | "PermissionDenied"
  | "Unauthenticated"
  | "Internal";

/** A rejected request. Nothing was changed, unless the message says otherwise. */
export interface StoreFault {
  readonly code: FaultCode;
  readonly message: string;
}

const fault = (code: FaultCode, message: string): StoreFault => ({ code, message: `etcdserver: ${message}` });

export const EMPTY_KEY = fault("InvalidArgument", "key is not provided");
export const KEY_NOT_FOUND = fault("InvalidArgument", "key not found");
export const VALUE_PROVIDED = fault("InvalidArgument", "value is provided");
export const LEASE_PROVIDED = fault("InvalidArgument", "lease is provided");
export const TOO_MANY_OPERATIONS = fault("InvalidArgument", "too many operations in txn request");
export const DUPLICATE_KEY = fault("InvalidArgument", "duplicate key given in txn request");
export const INVALID_SORT_OPTION = fault("InvalidArgument", "invalid sort option");
export const COMPACTED = fault("OutOfRange", "mvcc: required revision has been compacted");
export const FUTURE_REVISION = fault("OutOfRange", "mvcc: required revision is a future revision");
export const NO_SPACE = fault("ResourceExhausted", "mvcc: database space exceeded");
export const LEASE_NOT_FOUND = fault("NotFound", "requested lease not found");
export const LEASE_EXISTS = fault("FailedPrecondition", "lease already exists");
export const LEASE_TTL_TOO_LARGE = fault("OutOfRange", "too large lease TTL");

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
