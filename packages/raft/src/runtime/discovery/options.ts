/** The options of a replica that finds its peers by discovery, and their validation. */
import { encodeUtf8 } from "../../core/utf8.js";
import { conflictingOptions, invalidValue } from "../api/given-options.js";
import type { PeerOptions } from "../api/member-options.js";
import { DAY_MS } from "../api/node-call-options.js";
import type { RaftNodeOptions } from "../api/node-options.js";
import { type OptionRule, readOption, SWITCH, strictWholeFrom } from "../api/option-rules.js";
import { checkAddress, checkName, checkNodeOptions, type NodeOptions, OPTION_NAMES, ZONE } from "../api/options.js";
import { checkReachable } from "../api/reachable-address.js";
import type { StateMachine } from "../api/state-machine.js";
import { clusterIdOf, hexadecimal } from "../cluster-id.js";
import type { MembershipPolicy } from "./policy.js";

/** Where to look for the other replicas. The results include this replica. */
export type Discover = string | readonly string[] | (() => PromiseLike<readonly string[]> | readonly string[]);

/** The options of a self-managing cluster. Every replica uses the same values. See docs/guides/discovery.md. */
export interface DiscoveryOptions {
  /**
   * Where to find the peer addresses of all replicas: `"dns:app-peers:2380"` (A or AAAA records), `"dns:_peer._tcp.app.example"`
   * (SRV records), a list of `host:port` addresses, or a function that returns such a list.
   */
  readonly discover: Discover;
  /**
   * A new cluster forms only when at least this many replicas are discovered, and all discovered replicas are empty. Choose more
   * than half of the replicas that can start at the same time, or two groups could form two clusters. 1 to 64, default 3.
   */
  readonly expect?: number | undefined;
  /** If false, this replica only joins an existing cluster, and never helps to form a new one. Default true. */
  readonly bootstrap?: boolean | undefined;
  /** How many replicas vote. The others are standbys. 1, 3, 5 or 7. Default 3, or 5 if `expect` is at least 5. */
  readonly voters?: number | undefined;
  /**
   * A voter that shuts down without a substitute gives up its vote only while more than this many voters remain. With the default
   * of 1, any scale-down works, but after a staggered shutdown only the last voter has the latest data, and the others must wait
   * for it. Set it to `voters` if the replica count is fixed and the disks are persistent.
   */
  readonly minVoters?: number | undefined;
  /**
   * This replica's failure domain, such as an availability zone or a rack: at most 64 bytes. The leader spreads the voters evenly
   * across the zones. Unlike the other options, it differs between replicas.
   */
  readonly zone?: string | undefined;
  /** How long a voter must be unresponsive before a standby replaces it. Default: 10 election timeouts. */
  readonly replaceAfterMs?: number | undefined;
}

/** Options for `openReplica`. */
export interface ReplicaOptions<Machine extends StateMachine = StateMachine>
  extends DiscoveryOptions,
    PeerOptions,
    Omit<RaftNodeOptions<Machine>, "id" | "cluster" | "join"> {
  /**
   * The first part of the member name, at most 55 bytes. A random suffix makes the name unique to the data directory. Defaults to
   * the host name.
   */
  readonly name?: string | undefined;
}

const NAMES = Object.keys({
  name: true,
  discover: true,
  expect: true,
  bootstrap: true,
  voters: true,
  minVoters: true,
  zone: true,
  replaceAfterMs: true,
} satisfies { readonly [Name in keyof DiscoveryOptions | "name"]-?: true });

export const REPLICA_OPTION_NAMES = [...OPTION_NAMES, ...NAMES];

/** Leaves space for the suffix within a member name's 64 bytes. */
export const MAX_NAME_PREFIX_BYTES = 55;
const STABILIZATION_TIMEOUTS = 2;
const REPLACE_AFTER_TIMEOUTS = 10;
const VOTERS: OptionRule = { values: "1, 3, 5 or 7", accepts: (value) => [1, 3, 5, 7].includes(value as number) };

export const EXAMPLE_OPTIONS = '{ directory: "data", discover: "dns:app-peers:2380", secret, stateMachine: () => new Counter() }';

/** The validated options of a replica. */
export interface ReplicaSettings {
  readonly namePrefix: string;
  /** Null if the replica must find its own address among the discovered ones. */
  readonly address: string | null;
  readonly expect: number;
  readonly mayBootstrap: boolean;
  readonly policy: MembershipPolicy;
  /** A hash of the options that a static cluster's ID would cover. Replicas with different hashes ignore each other. */
  readonly fingerprint: string;
  /** A hash of `clusterToken` alone, which tells another cluster from a misconfigured replica of this one. */
  readonly token: string;
  /** Empty if the replica has no zone. */
  readonly zone: string;
  /** The options of the node, apart from its identity. */
  readonly node: Omit<NodeOptions, "id" | "address">;
}

/** Validates the values of a replica's options and fills in defaults. Throws a RaftError. */
export function checkReplicaOptions(options: ReplicaOptions, defaultName = "replica"): ReplicaSettings {
  const { name = defaultName, address = null, discover: _discover, ...rest } = options;
  const {
    expect = 3,
    bootstrap = true,
    voters = Number.isInteger(expect) && expect >= 5 ? 5 : 3,
    minVoters = 1,
    replaceAfterMs,
    zone = "",
    ...own
  } = rest;
  for (const field of ["cluster", "join", "id"])
    if (Reflect.get(options, field) !== undefined)
      throw conflictingOptions("discover", field, (named) => `remove ${named(field)}, because discovery determines the members`);
  checkName("name", name);
  if ((encodeUtf8(name)?.length ?? 0) > MAX_NAME_PREFIX_BYTES)
    throw invalidValue("name", name, (named) => `with ${named("discover")}, it must be at most ${MAX_NAME_PREFIX_BYTES} bytes`);
  if (address !== null) {
    checkAddress("address", address);
    checkReachable("address", address);
  }
  readOption("bootstrap", SWITCH, bootstrap);
  readOption("expect", strictWholeFrom(1, 64), expect);
  readOption("voters", VOTERS, voters);
  readOption("minVoters", strictWholeFrom(1, voters), minVoters);

  // The node's identity is not known yet, so its other options are validated with a stand-in.
  const node = checkNodeOptions({ ...own, id: name, cluster: [{ name, address: "localhost:1" }] }, "openReplica");
  const { electionTimeoutMs, clusterToken, leases } = node;
  if (replaceAfterMs !== undefined) readOption("replaceAfterMs", strictWholeFrom(electionTimeoutMs, DAY_MS), replaceAfterMs);
  return {
    namePrefix: name,
    address,
    expect,
    mayBootstrap: bootstrap,
    policy: {
      voters,
      minVoters,
      stabilizationMs: STABILIZATION_TIMEOUTS * electionTimeoutMs,
      replaceAfterMs: replaceAfterMs ?? REPLACE_AFTER_TIMEOUTS * electionTimeoutMs,
    },
    fingerprint: hexadecimal(clusterIdOf([], clusterToken, leases ? electionTimeoutMs : 0)),
    token: hexadecimal(clusterIdOf([], clusterToken, 0)),
    zone: readOption("zone", ZONE, zone ?? ""),
    node: { ...node, cluster: [], join: true },
  };
}
