/**
 * The options that identify a member have the same names in every entry point. The runtime uses the library's original names,
 * which remain valid as aliases.
 */
import { RaftError } from "./errors.js";
import { invalidOption, shown } from "./given-options.js";
import type { Founder, PeerTlsOptions } from "./node-options.js";
import { OPTION_NAMES } from "./options.js";

/** The options for the peer port, under the names that `openServer` and `openStore` use too. */
export interface PeerOptions {
  /** The host:port at which peers reach this node. `address` is an alias. */
  readonly peerAddress?: string | undefined;
  /** The host:port to listen on for peers, if it differs from that address. `listenAddress` is an alias. */
  readonly listenPeer?: string | undefined;
  /** Enables TLS between members. `tls` is an alias. */
  readonly peerTls?: PeerTlsOptions | undefined;
}

/** The options that identify a member of a static cluster. */
export type MemberOptions = PeerOptions & {
  /** The initial members: "a=10.0.0.1:7400,b=10.0.0.2:7400", or an array of `{ name, address }`. The same on every node. */
  readonly cluster: string | readonly Founder[];
} & (
    | {
        /** This member's name. `id` is an alias. */
        readonly name: string;
      }
    | { readonly id: string }
  );

/** Pairs of a common name and the library's original one. */
type Aliases = readonly (readonly [common: string, original: string])[];

export const PEER_ALIASES: Aliases = [
  ["peerAddress", "address"],
  ["listenPeer", "listenAddress"],
  ["peerTls", "tls"],
];
export const MEMBER_ALIASES: Aliases = [["name", "id"], ...PEER_ALIASES];

/** Parses "a=host:port,b=host:port". The names and addresses are validated with the other options. */
export function parseCluster(text: string): readonly Founder[] {
  return text.split(",").map((part) => {
    const [, name, address] = /^([^=]+)=(.+)$/s.exec(part.trim()) ?? [];
    if (name === undefined || address === undefined)
      throw invalidOption("cluster", text, `contains ${shown(part)}: write each member as name=host:port, separated by commas`);
    // A space before the equals sign belongs to the name, and therefore to the ID of any cluster that was created with it.
    return { name, address: address.trim() };
  });
}

/**
 * Returns the options under their original names, and a function that rethrows an error in the names that the caller used.
 *
 * If an option is set under both names, the original one wins, with a warning. It cannot be an error: earlier releases ignored
 * the common names, so a working program may pass a `name` that means something else.
 */
export function resolveAliases<Options>(
  given: object,
  aliases: Aliases,
  warn: (message: string) => void,
): { readonly options: Options; readonly rethrow: (error: unknown) => never } {
  const read = (option: string): unknown => (given as Record<string, unknown> | null | undefined)?.[option];
  const changes: Record<string, unknown> = {};
  for (const [common, original] of aliases) {
    if (read(common) === undefined) continue;
    if (read(original) === undefined) changes[original] = read(common);
    else if (read(original) !== read(common))
      warn(`${common} is ignored, because its alias ${original} is set to a different value: remove one of them`);
  }
  const usesCommonNames = Object.keys(changes).length > 0;
  const rename = (option: string): string => {
    const [head = "", ...rest] = option.split(".");
    const [common = head] = aliases.find(([, original]) => original === head && read(head) === undefined) ?? [];
    return [common, ...rest].join(".");
  };
  const cluster = read("cluster");
  if (typeof cluster === "string") changes["cluster"] = parseCluster(cluster);
  // A spread omits inherited options, such as the getters of a configuration class, and losing one could disable TLS.
  const inherited = (): object =>
    Object.fromEntries([...OPTION_NAMES, "name", "discover"].filter((name) => name in given).map((name) => [name, read(name)]));
  const options = Object.keys(changes).length === 0 ? given : { ...inherited(), ...given, ...changes };
  const rethrow = (error: unknown): never => {
    throw usesCommonNames && error instanceof RaftError && error.option !== undefined ? error.renamed(rename) : error;
  };
  return { options: options as Options, rethrow };
}
