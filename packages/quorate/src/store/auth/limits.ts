/** The limits on users and roles. They decide whether a command succeeds, so changing one needs a new feature version. */
import { encodeUtf8Lossy } from "@quorate/raft/internal/helpers";
import type { StoreFault } from "../../protocol/faults.js";
import type { Permission } from "./data.js";

export const AuthLimits = {
  users: 100_000,
  roles: 100_000,
  rolesPerUser: 1000,
  permissionsPerRole: 10_000,
  nameBytes: 1024,
  /** Of all users and roles together, as estimated by `bytesOf`. */
  totalBytes: 32 * 1024 * 1024,
} as const;

/** The estimated memory of a user, a role, a grant or a permission, not counting its text. */
const ITEM_BYTES = 100;

export function nameFault(kind: "user" | "role", name: string): StoreFault | null {
  const { length } = encodeUtf8Lossy(name);
  if (length <= AuthLimits.nameBytes) return null;
  return {
    code: "InvalidArgument",
    message: `quorate: the ${kind} name has ${length} bytes: use at most ${AuthLimits.nameBytes}`,
  };
}

export function limitFault(what: string, limit: number, remedy: string): StoreFault {
  return { code: "ResourceExhausted", message: `quorate: the limit of ${limit} ${what} is reached: ${remedy}` };
}

interface Sized {
  readonly name: string;
  readonly passwordHash?: Uint8Array;
  readonly roles?: readonly string[];
  readonly permissions?: readonly Permission[];
}

/** The estimated memory of a user or a role. */
export function bytesOf(item: Sized | undefined): number {
  if (item === undefined) return 0;
  let bytes = ITEM_BYTES + item.name.length + (item.passwordHash?.length ?? 0);
  for (const role of item.roles ?? []) bytes += ITEM_BYTES + role.length;
  for (const { key, rangeEnd } of item.permissions ?? []) bytes += ITEM_BYTES + key.length + rangeEnd.length;
  return bytes;
}
