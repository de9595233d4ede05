/** Opens an embedded store: starts a cluster member in this process, and connects a Store to it. */
import type { Founder, RaftNode } from "@quorate/raft";
import { checkOptionNames, clusterIdOf, hexadecimal } from "@quorate/raft/runtime";
import { type Codec, fromRaftError, invalid, Store, StoreError, text, warn } from "../client/index.js";
import { openServer, type QuorateServer, SERVER_OPTION_NAMES, type ServerOptions } from "../server/index.js";
import { LocalChannel } from "./local-channel.js";
import { withoutPeers } from "./no-peers.js";

/** Options of `openStore`. It also accepts the options of a server. */
export interface StoreOptions<Value = string> extends Partial<Omit<ServerOptions, "cluster" | "directory">> {
  /** This member's data directory. It is created if it does not exist. Only one process can use it at a time. */
  readonly directory: string;
  /**
   * The initial members and their peer addresses, which must be the same in every process:
   * "a=10.0.0.1:2380,b=10.0.0.2:2380,c=10.0.0.3:2380", or an array of `{ name, address }`. Default: a single-member cluster that
   * opens no peer port.
   */
  readonly cluster?: string | readonly Founder[] | undefined;
  /**
   * Confirms that this process is meant to be a single-member cluster. Otherwise, passing an option such as `name` without
   * `cluster` causes a warning, because replicas that each form their own cluster could all hold the same lock.
   */
  readonly singleNode?: boolean | undefined;
  /** The host:port on which to serve other clients, such as etcdctl. Default: no client port. */
  readonly listenClient?: string;
  /** How values are encoded. Default: `text`. */
  readonly codec?: Codec<Value> | undefined;
  /** Cancels the wait for the cluster to become ready. */
  readonly signal?: AbortSignal | undefined;
}

/** A store whose cluster member runs in this process. */
export type EmbeddedStore<Value = string> = Store<Value> & {
  readonly node: Pick<RaftNode, "status" | "events" | "membership" | "transferLeadership" | "stepDown" | "backup">;
  /** The host:port on which the member serves clients, or null if it has no client port. */
  readonly clientAddress: string | null;
  /**
   * Resolves with the reason if the member fails or is removed from the cluster, and stays pending otherwise. Close the store
   * when it resolves.
   */
  readonly failed: Promise<string>;
};

/** The default name of the only member. */
const FIRST_NAME = "a";
/** A placeholder peer address for a single-member cluster. It is never dialed, and a later `cluster` option replaces it. */
const NO_ADDRESS = "127.0.0.1:1";
/** Short timeouts, because a single member can elect itself immediately after a restart. */
const SINGLE_MEMBER_TIMEOUTS = { electionTimeoutMs: 100, heartbeatIntervalMs: 50 };
const WARN_AFTER_MS = 5000;

/** Documented in ../index.ts, which loads this module on first use. */
export async function openStore(options: StoreOptions<unknown>): Promise<EmbeddedStore<unknown>> {
  const server = await openMember(options);
  const { node, clientAddress, failed, routes } = server;
  const store = Store.over(new LocalChannel(routes), options.codec ?? (text as Codec<unknown>), () => server.close());
  try {
    await untilReady(store, server, options.signal);
  } catch (error) {
    await store.close();
    throw error;
  }
  return Object.assign(store, { node, clientAddress: clientAddress === "" ? null : clientAddress, failed });
}

async function openMember(options: StoreOptions<unknown>): Promise<QuorateServer> {
  try {
    checkOptionNames("openStore", options, [...SERVER_OPTION_NAMES, "codec", "signal", "singleNode"], '{ directory: "data" }');
    const { codec: _codec, signal: _signal, singleNode, cluster, name = FIRST_NAME, ...rest } = options;
    // Metrics are served on the client port, so they are disabled without it.
    const extras = rest.listenClient === undefined ? { clientPort: false, metrics: false } : {};
    if (cluster === undefined) {
      if (singleNode !== true) warnIfClusterIsMissing(options);
      const alone = { ...SINGLE_MEMBER_TIMEOUTS, ...rest, name, cluster: [{ name, address: NO_ADDRESS }] };
      const server = await openServer(alone, { ...extras, wrapPorts: withoutPeers });
      const refusal = singleMemberError(server, options.directory);
      if (refusal === null) return server;
      await server.close();
      throw refusal;
    }
    if (singleNode === true) throw invalid("singleNode is true, but cluster is set too: remove one of them");
    const founders = typeof cluster === "string" ? parseCluster(cluster) : cluster;
    return await openServer({ ...rest, name, cluster: founders }, extras);
  } catch (error) {
    throw explainClusterMismatch(inOwnOptionNames(fromRaftError(error), options), options);
  }
}

/** These options only make sense in a cluster of several processes. */
const PEER_OPTIONS = ["name", "join", "peerAddress", "listenPeer", "peerTls", "clusterToken"] as const;

/**
 * The usual cause is an unset environment variable. This is only a warning, because existing programs may run this way on
 * purpose.
 */
function warnIfClusterIsMissing(options: StoreOptions<unknown>): void {
  const given = PEER_OPTIONS.filter((option) => options[option] !== undefined && options[option] !== false);
  if (!("cluster" in options) && given.length === 0) return;
  const cause =
    "cluster" in options
      ? "the option cluster is undefined (is an environment variable unset?)"
      : `the option cluster is missing, although ${given.join(" and ")} ${given.length === 1 ? "is" : "are"} set`;
  warn(
    `THIS PROCESS IS A CLUSTER OF ITS OWN, because ${cause}. Its locks, leaders and data are not shared with any other replica. ` +
      'Pass cluster: "a=host:port,b=host:port,c=host:port" to openStore, or singleNode: true if one process is what you want',
  );
}

/** Translates the Raft library's option names in an error to those of `openStore`. */
function inOwnOptionNames(error: unknown, options: StoreOptions<unknown>): unknown {
  if (!(error instanceof StoreError)) return error;
  const message = error.message
    .replace(/^id is\b/, "name is")
    .replace(/^address is\b/, "peerAddress is")
    .replace("joins later needs address,", "joins later needs join: true and peerAddress,")
    .replaceAll(/\blistenAddress\b/g, "listenPeer")
    .replace(/^tls\b/, "peerTls")
    // Byte limits that the caller did not set are derived from memoryBytes.
    .replace(/^(\w+Bytes) is .*/, (text, option: string) =>
      option in options ? text : `memoryBytes is ${options.memoryBytes}: give at least 134217728 (128 MiB)`,
    );
  if (message === error.message) return error;
  return new StoreError(error.code, message, { outcome: error.outcome, retry: error.retry, cause: error.cause });
}

/**
 * Explains a data directory that belongs to another cluster. Usually the member was first started without `cluster` and now has
 * that option, or the reverse.
 */
function explainClusterMismatch(error: unknown, options: StoreOptions<unknown>): unknown {
  if (!(error instanceof StoreError) || !error.message.includes("belongs to cluster")) return error;
  const { name = FIRST_NAME, clusterToken = "", directory, cluster } = options;
  const refuse = (message: string): StoreError => new StoreError("dataDirectory", `${directory} ${message}`, { cause: error });
  if (cluster === undefined)
    return refuse(
      `does not belong to a single-member cluster of "${name}": pass openStore the same name and cluster as on its first start`,
    );
  if (!error.message.includes(hexadecimal(clusterIdOf([name], clusterToken)))) return error;
  const founders = typeof cluster === "string" ? parseCluster(cluster) : cluster;
  const address = founders.find((founder) => founder.name === name)?.address ?? "10.0.0.1:2380";
  return refuse(
    `was created as a single-member cluster of "${name}". To add members, pass cluster: "${name}=${address}" in every process; in the new ones, also pass join: true, name and peerAddress, and then add them with store.node.membership.add`,
  );
}

function parseCluster(given: string): readonly Founder[] {
  return given.split(",").map((part) => {
    const [, name, address] = /^\s*([^=]+)=(.+?)\s*$/.exec(part) ?? [];
    if (name === undefined || address === undefined)
      throw invalid(`cluster contains "${part}": write each member as name=host:port, separated by commas`);
    return { name, address };
  });
}

/** A data directory from a multi-member cluster cannot be opened without the `cluster` option. */
function singleMemberError({ node }: QuorateServer, directory: string): StoreError | null {
  const { id, members } = node.status();
  const others = members.filter(({ name }) => name !== id).map(({ name, address }) => `${name} at ${address}`);
  if (others.length === 0) return null;
  const why = `${directory} belongs to a cluster with ${others.join(", ")}: pass openStore the same cluster option as on its first start`;
  return new StoreError("dataDirectory", why);
}

/** Waits until the cluster serves reads. If that takes long, a warning says what the member is waiting for. */
async function untilReady(
  store: Store<unknown>,
  { node, failed }: QuorateServer,
  signal: AbortSignal | undefined,
): Promise<void> {
  const explain = (): void => {
    const { obstacles, id, state, peers } = node.status();
    const missing = peers.filter(({ connected }) => !connected).map(({ name, address }) => `${name} at ${address}`);
    const silence = missing.length > 0 ? `no connection to ${missing.join(", ")}` : "no leader is known";
    const why =
      obstacles.join("; ") || (state === "joining" ? "an existing member must add it with node.membership.add" : silence);
    warn(`the store of member ${id} is still waiting for its cluster: ${why}`);
  };
  const timer = setTimeout(explain, WARN_AFTER_MS);
  const failure = failed.then((reason) => {
    throw new StoreError("failed", reason);
  });
  failure.catch(() => undefined);
  try {
    await Promise.race([store.revision({ signal, timeoutMs: Number.POSITIVE_INFINITY }), failure]);
  } finally {
    clearTimeout(timer);
  }
}
