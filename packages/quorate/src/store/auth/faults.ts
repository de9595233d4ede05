/** The errors of authentication and authorization. Clients recognize them by their messages, which are etcd's. */
import type { FaultCode, StoreFault } from "../../protocol/faults.js";

const fault = (code: FaultCode, message: string): StoreFault => ({ code, message: `etcdserver: ${message}` });

export const AUTH_FAILED = fault("InvalidArgument", "authentication failed, invalid user ID or password");
export const AUTH_NOT_ENABLED = fault("FailedPrecondition", "authentication is not enabled");
export const INVALID_AUTH_MANAGEMENT = fault("InvalidArgument", "invalid auth management");
export const INVALID_TOKEN = fault("Unauthenticated", "invalid auth token");
export const OLD_AUTH_REVISION = fault("InvalidArgument", "revision of auth store is old");
export const PERMISSION_DENIED = fault("PermissionDenied", "permission denied");
export const PERMISSION_NOT_GIVEN = fault("InvalidArgument", "permission not given");
export const PERMISSION_NOT_GRANTED = fault("FailedPrecondition", "permission is not granted to the role");
export const ROLE_EXISTS = fault("FailedPrecondition", "role name already exists");
export const ROLE_NAME_EMPTY = fault("InvalidArgument", "role name is empty");
export const ROLE_NOT_FOUND = fault("FailedPrecondition", "role name not found");
export const ROLE_NOT_GRANTED = fault("FailedPrecondition", "role is not granted to the user");
export const ROOT_ROLE_MISSING = fault("FailedPrecondition", "root user does not have root role");
export const ROOT_USER_MISSING = fault("FailedPrecondition", "root user does not exist");
export const USER_EXISTS = fault("FailedPrecondition", "user name already exists");
/** Also the error for a request without credentials. */
export const USER_NAME_EMPTY = fault("InvalidArgument", "user name is empty");
export const USER_NOT_FOUND = fault("FailedPrecondition", "user name not found");
