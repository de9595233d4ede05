/** Validates the server's options: each one by its row, and then their combinations. The Raft node validates those that it gets. */
import type { ReplicaOptions } from "@quorate/raft";
import {
  checkAddress,
  checkName,
  conflictingOptions,
  formatAddress,
  type HostAndPort,
  invalidOption,
  invalidValue,
  isEveryAddress,
  isLoopbackHost,
  isUnset,
  parseAddress,
  readMemberOptions,
  unsetOption,
} from "@quorate/raft/internal";
import { validateReplicaOptions } from "@quorate/raft/internal/node";
import { authSettingsOf } from "../auth-settings.js";
import { availableMemory, planMemory } from "../memory/plan.js";
import { checkTlsOptions, schemeOf } from "../tls/options.js";
import { largestRequestBytes } from "./limits.js";
import { nodeOptions } from "./node-options.js";
import { withoutPeerSchemes } from "./peer-addresses.js";
import { DEFAULT_LISTEN_CLIENT, ROWS, type ServerOptions } from "./table.js";
import { checkFields } from "./types.js";

const NEEDED = '{ name: "a", cluster: "a=127.0.0.1:2380", directory: "data/a" }';

/** Returns the options as a plain object, and refuses unknown keys. */
export function readServerOptions(given: ServerOptions): ServerOptions {
  return readMemberOptions("openServer", given, Object.keys(ROWS), NEEDED);
}

/** Validates the options before anything is created, and returns the address to listen on for clients. */
export function checkServerOptions(options: ServerOptions, hasClientPort = true, allowsShortHmacKey = false): HostAndPort {
  if (options.discover === undefined) checkName("name", options.name as string);
  if (typeof options.directory !== "string")
    throw invalidOption(
      "directory",
      undefined,
      'is missing: set it to the data directory of this node, such as "data/a"',
      "missingOption",
    );
  checkFields(ROWS, options);
  checkTlsOptions(options, hasClientPort);
  authSettingsOf(options.auth, allowsShortHmacKey);
  const maxRequestBytes = largestRequestBytes(planMemory(availableMemory(options.memoryBytes)));
  if ((options.maxRequestBytes ?? 0) > maxRequestBytes)
    throw invalidValue("maxRequestBytes", options.maxRequestBytes, `this member's memory allows at most ${maxRequestBytes}`);
  const bare = withoutPeerSchemes(options);
  for (const option of ["peerAddress", "listenPeer"] as const) if (bare[option] !== undefined) checkAddress(option, bare[option]);
  if (options.discover !== undefined) checkDiscovery(bare);
  const address = checkClientAddress(options);
  const listening = options.clientListeners?.map((listener) => listener.address) ?? [address];
  if (isUnset(options, "clientTls") && listening.some((each) => typeof each !== "string" && !isLoopbackHost(each.host)))
    throw unsetOption("clientTls");
  return address;
}

/** Reports invalid discovery options before a directory is created, even if the member only starts later or in another process. */
function checkDiscovery(options: ServerOptions): void {
  const node = nodeOptions(options, planMemory(availableMemory()), {});
  validateReplicaOptions(node as unknown as ReplicaOptions);
}

function checkClientAddress(options: ServerOptions): HostAndPort {
  const { listenClient = DEFAULT_LISTEN_CLIENT, advertiseClient, advertiseClientUrls, clientListeners } = options;
  const address = typeof listenClient === "string" ? parseAddress(listenClient, 0) : null;
  if (address === null) throw invalidValue("listenClient", listenClient, `write it as host:port, like ${DEFAULT_LISTEN_CLIENT}`);
  if (advertiseClient !== undefined && advertiseClientUrls !== undefined)
    throw conflictingOptions("advertiseClient", "advertiseClientUrls", "remove one of them");
  if (options.listenClient !== undefined && clientListeners !== undefined)
    throw conflictingOptions("listenClient", "clientListeners", "remove one of them");
  if ((advertiseClient ?? advertiseClientUrls) !== undefined) return address;
  const remedy = `to the URL at which clients reach this node, such as ${schemeOf(options)}10.0.0.1:2379`;
  if (clientListeners !== undefined)
    throw invalidOption(
      "advertiseClient",
      undefined,
      (name) => `is missing: with ${name("clientListeners")}, set it ${remedy}`,
      "missingOption",
    );
  // Other spellings of the wildcard address were accepted by earlier releases.
  if (options.discover === undefined && ["0.0.0.0", "::"].includes(address.host))
    throw invalidOption(
      "listenClient",
      listenClient,
      (name) => `is "${listenClient}", which is a wildcard address: set ${name("advertiseClient")} ${remedy}`,
    );
  return address;
}

/** The client URLs that the member advertises. `peerAddress` supplies the host if the client port listens on all addresses. */
export function clientUrlsOf(options: ServerOptions, clientAddress: string, peerAddress: string): readonly string[] {
  // A member that listens on a Unix socket first always has an advertised URL.
  const { host = "", port = 0 } = parseAddress(clientAddress) ?? {};
  const ownHost = isEveryAddress(clientAddress) ? (parseAddress(peerAddress)?.host ?? "") : host;
  const own = `${schemeOf(options)}${formatAddress({ host: ownHost, port })}`;
  return options.advertiseClientUrls ?? [options.advertiseClient ?? own];
}
