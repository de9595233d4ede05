/** Rejects wildcard addresses as member addresses. They are valid for listening, but a peer that dials one connects to itself. */

import { invalid } from "./given-options.js";
import type { RaftNodeOptions } from "./node-options.js";

/** The spellings of the wildcard host: 0.0.0.0, 0, [::], [0:0::0], [::ffff:0.0.0.0] and *. */
const EVERY_HOST = /^(\*|0+(\.0+){0,3}|\[[0:]*:[0:]*\]|\[[0:]*:ffff:(0+(\.0+){3}|0+:0+)\])$/i;

/** Whether the address has a wildcard host, such as 0.0.0.0. */
export function isEveryAddress(address: string): boolean {
  return EVERY_HOST.test(address.slice(0, address.lastIndexOf(":")));
}

/** Returns an error message if `address` is a wildcard address, and null otherwise. */
export function unreachable(field: string, address: string): string | null {
  if (!isEveryAddress(address)) return null;
  return `${field} is "${address}", which is every address of this machine: use an address that peers can reach, such as 10.0.0.1:2380; listenAddress may still be ${address}`;
}

/** Returns an error message for the first wildcard member address in the options, or null if there is none. */
export function unreachableIn({
  address,
  cluster,
}: Pick<RaftNodeOptions, "cluster"> & { readonly address: string }): string | null {
  const founders = cluster.map((founder) => unreachable(`cluster: address of ${founder.name}`, founder.address));
  return founders.find((wrong) => wrong !== null) ?? unreachable("address", address);
}

export function checkReachable(field: string, address: string): void {
  const wrong = unreachable(field, address);
  if (wrong !== null) throw invalid(wrong);
}
