/**
 * The options that identify a member have the same names in every entry point. The runtime uses the library's original names,
 * which remain valid as aliases.
 */
import { RaftError } from "./errors.js";
import { checkOptionNames, conflictingOptions, invalidOption, shown } from "./given-options.js";
import type { Founder, PeerTlsOptions } from "./node-options.js";
import { checkedLater, readOptions } from "./option-rules.js";
import { NEEDED } from "./options.js";
import { withOwnFields } from "./unset-security.js";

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

const TLS_OPTIONS = ["tls", "peerTls", "clientTls"];
/**
 * Null must not turn a security option off, so it reaches that option's own check. List the aliases of such an option too. For
 * `autoCompaction`, null is a value.
 */
const KEEPS_NULL = new Set(["secret", ...TLS_OPTIONS, "autoCompaction"]);

/**
 * Returns the options of `call` as a plain object, which includes those that `given` inherits, such as the getters of a
 * configuration class. Throws if a key is not in `names`. The values are not checked.
 */
export function readMemberOptions<Options extends object>(
  call: string,
  given: Options,
  names: readonly string[],
  needed: string,
): Options {
  checkOptionNames(call, given, names, needed);
  const read = Object.entries(readOptions(call, checkedLater(names), given)).map(
    ([name, value]) => [name, TLS_OPTIONS.includes(name) ? withOwnFields(value) : value] as const,
  );
  const options = Object.fromEntries(read.filter(([name, value]) => value !== null || KEEPS_NULL.has(name))) as Options;
  // These determine the cluster ID, and 0.13.0 read them only in some cases if they were inherited.
  const identity = ["clusterToken", "leases", ...(Reflect.get(options, "leases") === true ? ["electionTimeoutMs"] : [])];
  const inherited = identity.find((name) => Reflect.get(options, name) !== undefined && !Object.hasOwn(given, name));
  if (inherited === undefined) return options;
  throw invalidOption(inherited, undefined, "is inherited, but is part of the cluster's identity: make it an own property");
}

/** Returns the options under their original names, and a function that rethrows an error in the names that the caller used. */
export function resolveAliases<Options>(
  call: string,
  given: object,
  names: readonly string[],
  aliases: Aliases,
  needed = NEEDED,
): { readonly options: Options; readonly rethrow: (error: unknown) => never } {
  const options: Record<string, unknown> = {
    ...readMemberOptions(call, given, [...names, ...aliases.map(([common]) => common)], needed),
  };
  const unset = aliases.filter(
    ([common, original]) => options[original] === undefined && (common in options || !(original in options)),
  );
  const usesCommonNames = unset.some(([common]) => common in options);
  for (const [common, original] of aliases.filter(([each]) => each in options)) {
    const value = options[common];
    delete options[common];
    if (options[original] === undefined) options[original] = value;
    else if (value !== undefined && Reflect.get(given, common) !== Reflect.get(given, original))
      throw conflictingOptions(common, original, "remove one of them");
  }
  if (typeof options["cluster"] === "string") options["cluster"] = parseCluster(options["cluster"]);
  const rename = (option: string): string => {
    const [head = "", ...rest] = option.split(".");
    const [common = head] = unset.find(([, original]) => original === head) ?? [];
    return [common, ...rest].join(".");
  };
  const rethrow = (error: unknown): never => {
    throw usesCommonNames && error instanceof RaftError && error.option !== undefined ? error.renamed(rename) : error;
  };
  return { options: options as Options, rethrow };
}
