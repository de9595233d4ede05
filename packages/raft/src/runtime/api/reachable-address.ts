/** Rejects wildcard addresses as member addresses. They are valid for listening, but a peer that dials one connects to itself. */

import type { RaftError } from "./errors.js";
import { invalidOption } from "./given-options.js";
import type { RaftNodeOptions } from "./node-options.js";

/** The spellings of the wildcard host: 0.0.0.0, 0, [::], [0:0::0], [::ffff:0.0.0.0] and *. */
const WILDCARD_HOST = /^(\*|0+(\.0+){0,3}|\[[0:]*:[0:]*\]|\[[0:]*:ffff:(0+(\.0+){3}|0+:0+)\])$/i;

/** Whether the address has a wildcard host, such as 0.0.0.0. */
export function isEveryAddress(address: string): boolean {
  return WILDCARD_HOST.test(address.slice(0, address.lastIndexOf(":")));
}

/** Returns an error if `address` is a wildcard address, and null otherwise. */
export function unreachable(field: string, address: string, part = ""): RaftError | null {
  if (!isEveryAddress(address)) return null;
  return invalidOption(field, address, (name) =>
    `${part} is "${address}", which is a wildcard address: use an address that peers can reach, such as 10.0.0.1:2380; ${name("listenAddress")} may still be ${address}`.trimStart(),
  );
}

/** Returns an error for the first wildcard member address in the options, or null if there is none. */
export function unreachableIn({
  address,
  cluster,
}: Pick<RaftNodeOptions, "cluster"> & { readonly address: string }): RaftError | null {
  const initialMembers = cluster.map((initialMember) =>
    unreachable("cluster", initialMember.address, `: address of ${initialMember.name}`),
  );
  return initialMembers.find((wrong) => wrong !== null) ?? unreachable("address", address);
}

export function checkReachable(field: string, address: string, part = ""): void {
  const wrong = unreachable(field, address, part);
  if (wrong !== null) throw wrong;
}
