/**
 * The cluster ID is a hash of the initial members' sorted names, a token and the lease duration. Every initial member computes
 * the same ID without communicating, and clusters that were bootstrapped differently reject each other. The hash is 128-bit
 * FNV-1a, which catches misconfiguration but provides no security.
 *
 * The lease duration is included because a leader relies on its followers' election timeouts, even across their restarts. A node
 * with a shorter timeout would break the lease, so it must not be accepted into the cluster.
 */

const OFFSET_BASIS = 0x6c62272e07bb014262b821756295c58dn;
const PRIME = 0x0000000001000000000000000000013bn;
const MASK = (1n << 128n) - 1n;
const DEFAULT_LEASE_MS = 1000;

/** `leaseMs` is the election timeout if leases are enabled. Otherwise it is 0, and nodes may use different timeouts. */
export function clusterIdOf(initialMemberNames: readonly string[], token: string, leaseMs = 0): Uint8Array {
  let hash = OFFSET_BASIS;
  const add = (unit: number): void => {
    for (const byte of [unit & 255, unit >> 8]) hash = ((hash ^ BigInt(byte)) * PRIME) & MASK;
  };
  for (const text of [...[...initialMemberNames].sort(), "", token]) {
    for (let at = 0; at < text.length; at += 1) add(text.charCodeAt(at));
    // Separate the names with a code unit that cannot occur in a text.
    add(0xffff);
  }
  // Use a suffix that no list of names and token can produce. The default timeout is left out, because existing IDs do not
  // include it.
  const units = leaseMs === DEFAULT_LEASE_MS ? [0xffff] : [0xffff, leaseMs & 0xffff, leaseMs >> 16];
  if (leaseMs > 0) for (const unit of units) add(unit);
  const bytes = new Uint8Array(16);
  for (let at = 15; at >= 0; at -= 1) {
    bytes[at] = Number(hash & 255n);
    hash >>= 8n;
  }
  return bytes;
}

/** The inverse of `hexadecimal`. */
export function fromHexadecimal(digits: string): Uint8Array {
  return Uint8Array.from(digits.match(/../g) ?? [], (pair) => Number.parseInt(pair, 16));
}

/** Bytes as hexadecimal digits. */
export function hexadecimal(bytes: Uint8Array): string {
  return bytes.toHex();
}
