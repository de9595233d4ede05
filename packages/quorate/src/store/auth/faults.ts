/** The errors of authentication and authorization. Clients recognize them by their messages, which are etcd's. */
import { etcdFault } from "../../protocol/faults.js";

export const AUTH_FAILED = etcdFault("InvalidArgument", "authentication failed, invalid user ID or password");
export const AUTH_NOT_ENABLED = etcdFault("FailedPrecondition", "authentication is not enabled");
export const INVALID_AUTH_MANAGEMENT = etcdFault("InvalidArgument", "invalid auth management");
export const INVALID_TOKEN = etcdFault("Unauthenticated", "invalid auth token");
export const OLD_AUTH_REVISION = etcdFault("InvalidArgument", "revision of auth store is old");
export const PERMISSION_DENIED = etcdFault("PermissionDenied", "permission denied");
export const PERMISSION_NOT_GIVEN = etcdFault("InvalidArgument", "permission not given");
export const PERMISSION_NOT_GRANTED = etcdFault("FailedPrecondition", "permission is not granted to the role");
export const ROLE_EXISTS = etcdFault("FailedPrecondition", "role name already exists");
export const ROLE_NAME_EMPTY = etcdFault("InvalidArgument", "role name is empty");
export const ROLE_NOT_FOUND = etcdFault("FailedPrecondition", "role name not found");
export const ROLE_NOT_GRANTED = etcdFault("FailedPrecondition", "role is not granted to the user");
export const ROOT_ROLE_MISSING = etcdFault("FailedPrecondition", "root user does not have root role");
export const ROOT_USER_MISSING = etcdFault("FailedPrecondition", "root user does not exist");
export const USER_EXISTS = etcdFault("FailedPrecondition", "user name already exists");
/** Also the error for a request without credentials. */
export const USER_NAME_EMPTY = etcdFault("InvalidArgument", "user name is empty");
export const USER_NOT_FOUND = etcdFault("FailedPrecondition", "user name not found");
