/** Connects a store to a remote Quorate or etcd cluster. */
import {
  checkedLater,
  checkOptionNames,
  isLoopbackHost,
  isUnset,
  readOptions,
  STRING,
  unsetOption,
} from "@quorate/raft/internal";
import { STORE_OPTIONS } from "./basics/call-options.js";
import { type Codec, text } from "./basics/codec.js";
import { fromRaftError, invalid } from "./basics/errors.js";
import { type Logger, logOf, type MessageLogger } from "./basics/log.js";
import { Store } from "./store.js";
import { normalizeAddress, parseAddress } from "./transport/address.js";
import { withLogin } from "./transport/auth/login-channel.js";
import { type ConnectAuthOptions, readAuthOptions } from "./transport/auth/options.js";
import { RemoteChannel } from "./transport/http2/remote-channel.js";
import { type ConnectTlsOptions, clientCredentials } from "./transport/tls.js";

/** Options of `connect`. */
export interface ConnectOptions<Value = string, Input = Value> {
  /**
   * The servers' client addresses, as an array or a comma-separated string. One reachable server is enough. The connection uses
   * TLS if the address starts with `https://` or if `tls` is set. `http://` together with `tls` is an error.
   */
  readonly endpoints: string | readonly string[];
  /** The trusted CA and the client certificate. If the files are replaced, new connections use the new ones. */
  readonly tls?: ConnectTlsOptions | undefined;
  /**
   * The credentials, as `{ user, password }` or `{ token }`. The client logs in on first use, and again whenever its token expires.
   * They are not needed while authentication is disabled, but may be set in advance.
   */
  readonly auth?: ConnectAuthOptions | undefined;
  /** How values are encoded. Default: `text`. */
  readonly codec?: Codec<Value, Input> | undefined;
  /** Receives the store's warnings, and the errors of its jobs. By default, they go to `process.emitWarning`. */
  readonly logger?: Logger | MessageLogger | undefined;
  /** How long `close` waits for running jobs, leaders and lock holders to stop. Default 10,000. */
  readonly drainTimeoutMs?: number | undefined;
}

const RULES = { ...checkedLater(["endpoints", "tls", "auth"]), ...STORE_OPTIONS };
const NEEDED = '{ endpoints: "10.0.0.1:2379,10.0.0.2:2379" }';

/**
 * Creates a client for a running cluster. It connects on first use. Throws a StoreError with code `invalidArgument` if an option
 * is invalid.
 *
 * ```ts
 * await using store = connect({ endpoints: "10.0.0.1:2379,10.0.0.2:2379,10.0.0.3:2379" });
 * ```
 */
export function connect(options: ConnectOptions): Store;
export function connect<Value, Input = Value>(
  options: ConnectOptions<Value, Input> & { readonly codec: Codec<Value, Input> },
): Store<Value, Input>;
export function connect(given: ConnectOptions<unknown>): Store<unknown> {
  try {
    checkOptionNames("connect", given, Object.keys(RULES), NEEDED);
    const options = readOptions("connect", RULES, given);
    const log = logOf(options.logger);
    const auth = readAuthOptions(options.auth);
    const addresses = parseEndpoints(options.endpoints, options.tls !== undefined);
    if (isUnset(options, "tls") && !addresses.every((address) => isLoopbackHost(parseAddress(address)?.host ?? "")))
      throw unsetOption("tls");
    const channel = withLogin(RemoteChannel.to(addresses, clientCredentials(options.tls), log), auth);
    return Store.over(channel, options.codec ?? (text as Codec<unknown>), { log, drainTimeoutMs: options.drainTimeoutMs });
  } catch (error) {
    throw fromRaftError(error);
  }
}

function parseEndpoints(endpoints: string | readonly string[], hasTls: boolean): readonly string[] {
  const list = typeof endpoints === "string" ? endpoints.split(",") : endpoints;
  if (!Array.isArray(list) || list.length === 0 || !list.every(STRING.accepts))
    throw invalid(`connect needs endpoints, like ${NEEDED}`);
  return [...new Set((list as readonly string[]).map((endpoint) => parseEndpoint(endpoint, hasTls)))];
}

function parseEndpoint(given: string, hasTls: boolean): string {
  const address = normalizeAddress(given, hasTls);
  if (parseAddress(address) === null && given.includes("@"))
    throw invalid("an endpoint contains credentials: write it as host:port, and pass auth: { user, password }");
  if (parseAddress(address) === null)
    throw invalid(`the endpoint is "${given.trim()}": write it as host:port, like 10.0.0.1:2379`);
  return address;
}
