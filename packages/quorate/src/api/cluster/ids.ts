/**
 * Member IDs for etcd's clients. A member's ID is the 64-bit incarnation of its data directory. That is unknown until a newly
 * added member first connects, so until then its ID is a hash of its address, which is the same on every node.
 */
import type { MemberStatus } from "@quorate/raft";

const UNHEARD = "0000000000000000";
const FNV_OFFSET = 0xcbf29ce484222325n;
const FNV_PRIME = 0x100000001b3n;
const MASK = 0xffffffffffffffffn;

/** Whether the member was added but has not started yet. */
export function isUnheard({ incarnation }: MemberStatus): boolean {
  return incarnation === UNHEARD;
}

/** Never zero, which means "no id" in etcd's messages. */
export function idOf(member: MemberStatus): bigint {
  return isUnheard(member) ? idOfAddress(member.address) : BigInt(`0x${member.incarnation}`);
}

/** FNV-1a with 64 bits. */
export function idOfAddress(address: string): bigint {
  let hash = FNV_OFFSET;
  for (const byte of Buffer.from(address, "utf8")) hash = ((hash ^ BigInt(byte)) * FNV_PRIME) & MASK;
  return hash === 0n ? 1n : hash;
}
