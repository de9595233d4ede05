/** Turns the options of `quorate serve` into those of the server. */
import type { DiscoveryOptions } from "@quorate/raft";
import { PEER_TLS_FLAGS, schemeMismatch, splitPeerUrl } from "../api/cluster/peer-url.js";
import type { AuthOptions } from "../server/auth-options.js";
import type { ConsoleOptions } from "../server/console/options.js";
import type { GatewayOptions } from "../server/gateway/options.js";
import { type AuthArgs, authSettings } from "./auth-options.js";
import { type ConsoleArgs, consoleSettings } from "./console-options.js";
import { type DiscoveryArgs, discoverySettings } from "./discovery-options.js";
import { parseDuration } from "./duration.js";
import { usage } from "./failure.js";
import { type GatewayArgs, gatewaySettings } from "./gateway-options.js";
import { type TlsArgs, type TlsSettings, tlsSettings } from "./serve-tls.js";
import { type SpaceArgs, type SpaceSettings, spaceSettings } from "./space-options.js";
import { checkAddress, checkUrl, isEveryHost, type Member, parseCluster, parseWhole, shown, splitAddress } from "./values.js";

/** The options as given on the command line, in variables or in the config file. */
export interface ServeArgs extends SpaceArgs, TlsArgs, DiscoveryArgs, GatewayArgs, ConsoleArgs, AuthArgs {
  readonly name?: string;
  readonly cluster?: string;
  readonly data: string;
  readonly clientListen: string;
  readonly peerListen?: string;
  readonly peerAddress?: string;
  readonly join?: boolean;
  readonly advertiseClient?: string;
  readonly clusterToken?: string;
  readonly leases?: boolean;
  readonly priority?: string;
  readonly heartbeatMs?: string;
  readonly electionMs?: string;
  readonly snapshotEntries?: string;
  readonly snapshotBytes?: string;
  readonly trailingEntries?: string;
  readonly snapshotSendBytes?: string;
  readonly segmentBytes?: string;
  readonly memoryBytes?: string;
  readonly maxConnections?: string;
  readonly watchProgressNotifyInterval?: string;
  readonly jsonStatus?: boolean;
}

/** The server's options. An absent field selects the server's default. */
export interface ServeSettings extends SpaceSettings, TlsSettings, Partial<DiscoveryOptions> {
  /** The name, the members and the client URL can be absent only with `discover`. */
  readonly name?: string;
  readonly cluster?: readonly Member[];
  readonly directory: string;
  readonly listenClient: string;
  readonly advertiseClient?: string;
  readonly listenPeer?: string;
  /** Where peers reach this node, if not at its address in `cluster`. */
  readonly peerAddress?: string;
  /** The node is not an initial member, and waits to be added. */
  readonly join?: boolean;
  readonly clusterToken?: string;
  readonly leases?: true;
  readonly priority?: number;
  readonly heartbeatIntervalMs?: number;
  readonly electionTimeoutMs?: number;
  readonly snapshotLogEntries?: number;
  readonly snapshotLogBytes?: number;
  readonly trailingEntries?: number;
  readonly snapshotBytesPerSecond?: number;
  readonly segmentBytes?: number;
  readonly memoryBytes?: number;
  readonly maxConnections?: number;
  readonly watchProgressNotifyIntervalMs?: number;
  readonly gateway?: false | GatewayOptions;
  readonly console?: ConsoleOptions;
  readonly auth?: AuthOptions;
}

export function serveSettings(args: ServeArgs): ServeSettings {
  const members = args.discover === undefined ? staticMembers(args) : discoveredMembers(args);
  if (args.data === "") throw usage("--data is empty: specify this node's data directory");
  const listenClient = checkAddress("--client-listen", args.clientListen);
  const tls = tlsSettings(args);
  const peerAddress = (option: string, text: string): string => {
    const mismatch = schemeMismatch(text, tls.peerTls, PEER_TLS_FLAGS);
    if (mismatch !== null) throw usage(`${option}: ${mismatch}`);
    return checkAddress(option, splitPeerUrl(text).address);
  };
  for (const part of args.cluster?.split(",") ?? []) peerAddress("--cluster", part.slice(part.indexOf("=") + 1).trim());
  return {
    ...members,
    ...discoverySettings(args),
    directory: args.data,
    listenClient,
    ...advertised(args, listenClient, tls.clientTls === undefined ? "http" : "https"),
    ...tls,
    ...(args.peerListen !== undefined && { listenPeer: peerAddress("--peer-listen", args.peerListen) }),
    ...(args.peerAddress !== undefined && { peerAddress: peerAddress("--peer-address", args.peerAddress) }),
    ...(args.join === true && { join: true }),
    ...(args.clusterToken !== undefined && { clusterToken: args.clusterToken }),
    ...(args.leases === true && { leases: true }),
    ...number("priority", "--priority", args.priority),
    ...number("heartbeatIntervalMs", "--heartbeat-ms", args.heartbeatMs),
    ...number("electionTimeoutMs", "--election-ms", args.electionMs),
    ...number("snapshotLogEntries", "--snapshot-entries", args.snapshotEntries),
    ...number("snapshotLogBytes", "--snapshot-bytes", args.snapshotBytes),
    ...number("trailingEntries", "--trailing-entries", args.trailingEntries),
    ...number("snapshotBytesPerSecond", "--snapshot-send-bytes", args.snapshotSendBytes),
    ...number("segmentBytes", "--segment-bytes", args.segmentBytes),
    ...number("memoryBytes", "--memory-bytes", args.memoryBytes),
    ...number("maxConnections", "--max-connections", args.maxConnections),
    ...progressInterval(args.watchProgressNotifyInterval),
    ...spaceSettings(args),
    ...gatewaySettings(args),
    ...consoleSettings(args),
    ...authSettings(args),
  };
}

/** As in etcd, 0 selects the default. */
function progressInterval(text = "0"): Pick<ServeSettings, "watchProgressNotifyIntervalMs"> {
  const ms = parseDuration(text);
  if (ms === 0) return {};
  if (ms === null || ms < 100 || ms > 500 * 3_600_000)
    throw usage(`--watch-progress-notify-interval is ${shown(text)}: it must be a duration from 100ms to 500h, like 5s or 1m30s`);
  return { watchProgressNotifyIntervalMs: Math.round(ms) };
}

type Members = Pick<ServeSettings, "name" | "cluster">;

function discoveredMembers({ name, cluster, join }: ServeArgs): Members {
  if (cluster !== undefined || join === true)
    throw usage(
      `--discover and ${cluster === undefined ? "--join" : "--cluster"} are both given: discovery determines the members, so remove one of them`,
    );
  return name === undefined ? {} : { name };
}

/** A node must be an initial member or pass --join, so that a misspelled name does not silently become a new member. */
function staticMembers({ name, cluster: given, join, peerAddress }: ServeArgs): Members {
  if (name === undefined || given === undefined)
    throw usage(
      `required option '${name === undefined ? "--name <name>" : "--cluster <members>"}' not specified, unless you pass --discover; see quorate serve --help`,
    );
  const cluster = parseCluster("--cluster", given);
  if (cluster.some((founder) => founder.name === name)) return { name, cluster };
  const names = cluster.map((founder) => founder.name).join(", ");
  if (join !== true)
    throw usage(
      `--name is ${shown(name)}, which is not in --cluster (${names}): use one of these names, or pass --join and --peer-address host:port to join a running cluster`,
    );
  if (peerAddress === undefined)
    throw usage(
      `--join is given, and --name ${shown(name)} is not in --cluster (${names}): pass --peer-address host:port, the address at which peers reach this node`,
    );
  return { name, cluster };
}

/** The client URL to advertise. It defaults to the listen address, unless that is a wildcard. */
function advertised(args: ServeArgs, listenClient: string, scheme: "http" | "https"): Pick<ServeSettings, "advertiseClient"> {
  if (args.advertiseClient !== undefined) return { advertiseClient: checkUrl("--advertise-client", args.advertiseClient) };
  if (isEveryHost(splitAddress(listenClient)?.host ?? "")) {
    // The server uses the host of the discovered peer address.
    if (args.discover !== undefined) return {};
    throw usage(
      `--client-listen is ${shown(listenClient)}, which is a wildcard address: set --advertise-client to a URL that clients can connect to, such as ${scheme}://10.0.0.1:2379`,
    );
  }
  return { advertiseClient: `${scheme}://${listenClient}` };
}

function number<Field extends string>(
  field: Field,
  option: string,
  text: string | undefined,
): { readonly [Name in Field]?: number } {
  return (text === undefined ? {} : { [field]: parseWhole(option, text) }) as { readonly [Name in Field]?: number };
}
