/**
 * A member's ID is its name and its incarnation, joined as `name#0123456789abcdef`. The incarnation is 64 random bits generated
 * with the data directory. A node that loses its disk gets a new one, so it is never mistaken for the member that voted and
 * acknowledged entries (dissertation section 3.8). Names may contain any character, so the ID is split at the last `#`.
 */
import type { MemberId } from "../core/types.js";
import type { Hello, Random } from "./ports.js";

/** The id of a member: its name and its incarnation. */
export function memberId(name: string, incarnation: bigint): MemberId {
  return `${name}#${incarnationText(incarnation)}`;
}

export function newIncarnation(random: Random): bigint {
  return (BigInt(random.nextUint32()) << 32n) | BigInt(random.nextUint32());
}

/** Sixteen hexadecimal digits. */
export function incarnationText(incarnation: bigint): string {
  return incarnation.toString(16).padStart(16, "0");
}

/** The name within an id. */
export function memberName(id: MemberId): string {
  return id.slice(0, Math.max(0, id.lastIndexOf("#")));
}

const cache = new WeakMap<Hello, MemberId>();

/** The member ID in a hello. It is cached, because the same hello accompanies every payload of a connection. */
export function memberOf(hello: Hello): MemberId {
  const before = cache.get(hello);
  if (before !== undefined) return before;
  const member = memberId(hello.name, hello.incarnation);
  cache.set(hello, member);
  return member;
}

/** Whether two hellos of one member come from the same process. */
export function isSameProcess(one: Hello, other: Hello): boolean {
  return one.boot === other.boot && one.processId === other.processId;
}
