/** Users, roles and permission checks. */
export { Access, type Verdict } from "./access.js";
export { applyAuthChange, enableFault } from "./changes.js";
export { type AuthData, type Permission, PermissionType, type RoleData } from "./data.js";
export * as AuthFaults from "./faults.js";
export {
  ANONYMOUS,
  admittedIdentity,
  commandOnBehalfOf,
  type Identity,
  INVALID_CREDENTIALS,
  identityPrefix,
  SYSTEM,
} from "./identity.js";
export { type KeyRange, keyRange, merged } from "./key-ranges.js";
export { AuthLimits } from "./limits.js";
export { type AuthRecordFields, authCommand, decodeAuthRecord, encodeAuthRecord } from "./records.js";
export { AuthState, type Login, MAX_LOGINS, ROOT, remember, sortedNames } from "./state.js";
