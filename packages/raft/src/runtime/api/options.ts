/**
 * Validates a node's options and fills in defaults, before any I/O. Each error gives the option, its value, the valid range and
 * the remedy.
 */
import type { Configuration } from "../../core/membership/configuration.js";
import { encodeUtf8 } from "../../core/utf8.js";
import { parseAddress } from "./address.js";
import { checkOptionNames, invalidOption, invalidValue, shown } from "./given-options.js";
import { checkFactory } from "./machine-factory.js";
import { DAY_MS } from "./node-call-options.js";
import type { Founder, PeerTlsOptions, RaftNodeOptions, TlsPolicy } from "./node-options.js";
import {
  CHECKED_LATER,
  FUNCTION,
  type OptionRule,
  oneOf,
  readOption,
  readOptions,
  recordLike,
  STRING,
  SWITCH,
  strictWholeFrom,
  withMethods,
} from "./option-rules.js";
import { checkSecret } from "./secret.js";
import type { Wording } from "./structured-error.js";

const MEBIBYTE = 1024 * 1024;

/** The default, minimum and maximum of each numeric option. */
export const NUMERIC_OPTIONS = {
  heartbeatIntervalMs: [100, 5, 60_000],
  electionTimeoutMs: [1000, 10, 600_000],
  maxEntryBytes: [2 * MEBIBYTE, 1, 64 * MEBIBYTE],
  maxPendingBytes: [64 * MEBIBYTE, 1, 4096 * MEBIBYTE],
  maxPendingProposals: [65_536, 1, 1_000_000],
  maxPendingReads: [65_536, 1, 1_000_000],
  maxApplyLag: [100_000, 1, 1_000_000_000],
  maxSessions: [1000, 1, 1_000_000],
  maxSessionRequests: [64, 1, 4096],
  maxSessionResultBytes: [65_536, 0, 8 * MEBIBYTE],
  snapshotLogBytes: [64 * MEBIBYTE, 1024, 65_536 * MEBIBYTE],
  maxSnapshotLogBytes: [MEBIBYTE * MEBIBYTE, 1024, MEBIBYTE * MEBIBYTE],
  snapshotLogEntries: [100_000, 1, 1_000_000_000],
  trailingEntries: [10_000, 0, 1_000_000_000],
  maxTrailingBytes: [64 * MEBIBYTE, 0, 65_536 * MEBIBYTE],
  snapshotChunkBytes: [MEBIBYTE, 1, 16 * MEBIBYTE],
  snapshotBytesPerSecond: [MEBIBYTE * MEBIBYTE, 65_536, MEBIBYTE * MEBIBYTE],
  segmentBytes: [64 * MEBIBYTE, 65_536, 1024 * MEBIBYTE],
  purgePeriodMs: [DAY_MS, 1000, 3650 * DAY_MS],
  priority: [1, 0, 100],
  clockDriftPerMille: [100, 0, 500],
} as const satisfies { readonly [name: string]: readonly [number, number, number] };

export type NumberOptions = { readonly [Name in keyof typeof NUMERIC_OPTIONS]: number };

/** @internal The validated options of a node, with defaults filled in. */
export interface NodeOptions extends NumberOptions {
  readonly id: string;
  /** Sorted by name. */
  readonly cluster: readonly Founder[];
  readonly clusterToken: string;
  readonly leases: boolean;
  /** The address at which peers reach this node. */
  readonly address: string;
  readonly join: boolean;
  /** Set if discovery, and not `cluster`, has determined the cluster (../discovery). */
  readonly discovered?: DiscoveredCluster;
  /** Replaces the cluster ID that is derived from `cluster` and `clusterToken`. 32 hexadecimal digits. */
  readonly clusterId?: string | undefined;
  /** Set in a test cluster, whose nodes cannot lose their disks. */
  readonly keepsDisk?: boolean;
}

const RETENTION = ["snapshotLogEntries", "snapshotLogBytes", "trailingEntries", "maxTrailingBytes"] as const;

/** Raising one of the retention options asks for a long log, which is then never shortened ahead of those limits. */
export function asksForLongLog(options: NodeOptions): boolean {
  return RETENTION.some((name) => options[name] > NUMERIC_OPTIONS[name][0]);
}

/** The identity that discovery gives a node. */
export interface DiscoveredCluster {
  /** 32 hexadecimal digits. */
  readonly clusterId: string;
  /** The failure domain that the node announces to its peers. */
  readonly zone?: string;
  readonly incarnation: bigint;
  /** Configuration 0 as this node knows it. Null if the cluster was bootstrapped from a static list of members. */
  readonly founding: Configuration | null;
}

/** The type makes an omission a compile error. `checkNodeOptions` checks the options whose errors need more than a rule. */
const NON_NUMERIC_RULES: { readonly [Name in Exclude<keyof RaftNodeOptions, keyof NumberOptions>]-?: OptionRule } = {
  id: CHECKED_LATER,
  address: CHECKED_LATER,
  join: SWITCH,
  cluster: CHECKED_LATER,
  clusterToken: CHECKED_LATER,
  directory: CHECKED_LATER,
  stateMachine: CHECKED_LATER,
  listenAddress: CHECKED_LATER,
  leases: SWITCH,
  tls: CHECKED_LATER,
  secret: CHECKED_LATER,
  insecure: SWITCH,
  logger: withMethods("an object with the methods info, warn and error", "info", "warn", "error"),
  localSocket: SWITCH,
};

const NUMBERS = Object.entries(NUMERIC_OPTIONS);
const RULES = {
  ...NON_NUMERIC_RULES,
  ...Object.fromEntries(NUMBERS.map(([name, [standard, min, max]]) => [name, strictWholeFrom(min, max, standard)])),
};

const TLS = recordLike('{ certFile: "a.crt", keyFile: "a.key", trustedCaFile: "ca.crt" }');
const TLS_OPTION_NAMES: readonly (keyof PeerTlsOptions)[] = ["certFile", "keyFile", "trustedCaFile", "optional", "policy"];
const TLS_VERSION = oneOf("TLSv1.2", "TLSv1.3");
const POLICY_RULES: { readonly [Name in keyof TlsPolicy]-?: OptionRule } = {
  minVersion: TLS_VERSION,
  maxVersion: TLS_VERSION,
  ciphers: STRING,
  judge: FUNCTION,
  allowsUnfitCertificate: SWITCH,
  keepsConnections: SWITCH,
};

export const MAX_ZONE_BYTES = 64;
export const ZONE: OptionRule = {
  values: `a string of at most ${MAX_ZONE_BYTES} bytes, such as "eu-west-1a"`,
  accepts: (value) => typeof value === "string" && (encodeUtf8(value)?.length ?? Number.POSITIVE_INFINITY) <= MAX_ZONE_BYTES,
};

export const OPTION_NAMES: readonly string[] = Object.keys(RULES);

export const HOST_OPTION_NAMES = [
  ...OPTION_NAMES,
  "idleHeartbeatMs",
  "maxGroups",
  "balanceLeaders",
  "placement",
  "objects",
  "shards",
];

export const NEEDED =
  '{ id: "a", cluster: [{ name: "a", address: "127.0.0.1:7400" }], directory: "data/a", stateMachine: () => new Counter() }';

/** Returns the length in bytes. Throws for a lone surrogate, which cannot be encoded as UTF-8 and so cannot be stored or sent. */
function utf8Length(field: string, text: string, part = ""): number {
  const bytes = encodeUtf8(text);
  if (bytes === null) throw invalidPart(field, part, text, "contains a lone surrogate, which is not valid Unicode");
  return bytes.length;
}

function invalidPart(field: string, part: string, value: unknown, problem: string): Error {
  return invalidOption(field, value, `${part} ${problem}`.trimStart(), value === undefined ? "missingOption" : "invalidValue");
}

const OPTION_HINTS: ReadonlyMap<string, string> = new Map([
  ["id", 'set it to this node\'s name in cluster, such as "a"'],
  ["name", 'set it to this node\'s name in cluster, such as "a"'],
  ["directory", `set it to this node's data directory, such as "data/a"`],
]);

function checkText(field: string, value: unknown, part = ""): void {
  if (typeof value === "string") return;
  if (value !== undefined) throw invalidPart(field, part, value, `is ${shown(value)}: it must be a string`);
  const wanted = part === "" ? OPTION_HINTS.get(field) : undefined;
  throw invalidPart(field, part, value, `is missing${wanted === undefined ? "" : `: ${wanted}`}`);
}

/** Throws a RaftError unless `name` is a valid member name. `part` follows `field` in the message, as in "cluster: name". */
export function checkName(field: string, name: string, part = "", maxBytes = 64): void {
  checkText(field, name, part);
  const length = utf8Length(field, name, part);
  if (length < 1 || length > maxBytes)
    throw invalidPart(
      field,
      part,
      name,
      `is "${name.slice(0, 80)}": a name must be 1 to ${maxBytes} bytes of UTF-8, not ${length}`,
    );
}

export const MAX_GROUP_NAME_BYTES = 255;

export function checkGroupName(name: string): void {
  checkName("group", name, "", MAX_GROUP_NAME_BYTES);
}

/** The longest address that an encoded configuration can hold. */
const MAX_ADDRESS_BYTES = 256;

/** Throws a RaftError unless `address` is a valid `host:port`. An IPv6 host must be in brackets. */
export function checkAddress(field: string, address: string, part = ""): void {
  checkText(field, address, part);
  const wrong = (rule: string): Error => invalidPart(field, part, address, `is ${shown(address)}: ${rule}`);
  if (parseAddress(address) === null) throw wrong("write it as host:port, with a port from 1 to 65535");
  const length = utf8Length(field, address, part);
  if (length > MAX_ADDRESS_BYTES) throw wrong(`it must be at most ${MAX_ADDRESS_BYTES} bytes, not ${length}`);
}

export const MAX_INITIAL_MEMBERS = 15;

/** Throws a RaftError unless `cluster` is a valid list of initial members. */
export function checkCluster(cluster: readonly Founder[]): void {
  const example = '{ name: "a", address: "10.0.0.1:7400" }';
  const wrong = (problem: string): Error => invalidPart("cluster", "", cluster, problem);
  const given: unknown = cluster;
  if (!Array.isArray(given))
    throw wrong(`is ${cluster === undefined ? "missing" : shown(cluster)}: list the initial members, each as ${example}`);
  const stray = cluster.findIndex((initialMember: unknown) => typeof initialMember !== "object" || initialMember === null);
  if (stray >= 0) throw wrong(`lists ${shown(cluster[stray])}: write each initial member as ${example}`);
  if (cluster.length < 1 || cluster.length > MAX_INITIAL_MEMBERS)
    throw wrong(`lists ${cluster.length} members: it must list 1 to ${MAX_INITIAL_MEMBERS}`);
  for (const { name, address } of cluster) {
    checkName("cluster", name, ": name");
    checkAddress("cluster", address, `: address of ${name}`);
  }
  for (const field of ["name", "address"] as const) {
    const values = cluster.map((each) => each[field]);
    const repeated = values.find((value, index) => values.indexOf(value) < index);
    if (repeated !== undefined) throw wrong(`: the ${field} "${repeated}" occurs twice: it must be unique`);
  }
}

/** Validates options and fills in defaults. `call` is the name of the public function, for error messages. */
export function checkNodeOptions(options: RaftNodeOptions, call = "openRaftNode"): NodeOptions {
  checkOptionNames(call, options, OPTION_NAMES, NEEDED);
  checkName("id", options.id);
  checkFactory(options.stateMachine);
  checkCluster(options.cluster);
  const initialMember = options.cluster.find(({ name }) => name === options.id);
  const join = options.join ?? initialMember === undefined;
  const initialMembers = options.cluster.map(({ name }) => name).join(", ");
  const nonMember: Wording = (name) => `not an initial member in ${name("cluster")} (${initialMembers})`;
  if (initialMember === undefined && !join)
    throw invalidOption("join", join, (name) => `is false, but ${name("id")} "${options.id}" is ${nonMember(name)}`);
  const address = options.address ?? initialMember?.address;
  if (address === undefined)
    throw invalidOption(
      "id",
      options.id,
      (name) =>
        `is "${options.id}", which is ${nonMember(name)}: a node that joins later needs ${name("address")}, so that its peers can reach it`,
    );
  checkAddress("address", address);
  const clusterToken = options.clusterToken ?? "";
  checkText("clusterToken", clusterToken);
  if (utf8Length("clusterToken", clusterToken) > 256)
    throw invalidOption("clusterToken", clusterToken, "is longer than 256 bytes: shorten it");
  if (options.listenAddress !== undefined) checkAddress("listenAddress", options.listenAddress);
  if (options.tls !== undefined) {
    checkOptionNames("tls", readOption("tls", TLS, options.tls), TLS_OPTION_NAMES);
    readOption("tls.optional", SWITCH, options.tls.optional ?? false);
    checkTlsPolicy("tls.policy", options.tls.policy);
  }
  if (options.secret !== undefined) checkSecret(options.secret, options.tls === undefined ? null : "tls");
  checkText("directory", options.directory);
  if (options.directory === "") throw invalidOption("directory", "", "is empty: set it to this node's data directory");
  const read = readOptions(call, RULES, options);
  const numbers = Object.fromEntries(
    NUMBERS.map(([name, [standard]]) => [name, Reflect.get(read, name) ?? standard]),
  ) as NumberOptions;
  if (numbers.heartbeatIntervalMs * 2 > numbers.electionTimeoutMs) {
    throw invalidValue(
      "heartbeatIntervalMs",
      numbers.heartbeatIntervalMs,
      (name) =>
        `it must be at most half of ${name("electionTimeoutMs")} (${numbers.electionTimeoutMs}), or one late heartbeat starts an election`,
    );
  }
  const cluster = [...options.cluster].sort((a, b) => (a.name < b.name ? -1 : 1));
  return { ...numbers, id: options.id, cluster, clusterToken, leases: options.leases ?? false, address, join };
}

/** `option` is the path of the policy. */
export function checkTlsPolicy(option: string, policy: unknown): void {
  readOptions(option, POLICY_RULES, policy as TlsPolicy | undefined, `${option}.`);
}
