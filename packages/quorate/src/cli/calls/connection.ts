/** How a command reaches the cluster: the options that all client commands share, named as in etcdctl. */
import type { Command } from "commander";
import type { ConnectAuthOptions, ConnectTlsOptions } from "../../client/index.js";
import { addLoginOptions } from "../auth/login-options.js";
import { usage } from "../failure.js";
import { parseEndpoints, parseWhole } from "../parsing/values.js";

export interface ConnectionArgs {
  readonly endpoints: string;
  readonly data?: string;
  readonly group?: string;
  readonly cacert?: string;
  readonly cert?: string;
  readonly key?: string;
  /** Derived from the options of `addLoginOptions` before the command runs. */
  readonly auth?: ConnectAuthOptions;
}

export interface Connection {
  /** Normalized addresses (see client/transport/address.ts), or only the directory if there is one. channels.ts opens either. */
  readonly endpoints: readonly string[];
  /** The data directory of an embedded store, node, replica or host to attach to. */
  readonly directory?: string;
  /** A group of the host in `directory`. */
  readonly group?: string;
  /** Absent if no TLS option was given. */
  readonly tls?: ConnectTlsOptions;
  /** Absent if no user was given. */
  readonly auth?: ConnectAuthOptions;
}

/** The options of a command that makes calls with a timeout, and prints their result. */
export interface CallArgs extends ConnectionArgs {
  readonly timeoutMs: string;
  readonly json?: true;
}

export interface CallSettings extends Connection {
  readonly timeoutMs: number;
  readonly json: boolean;
}

export const DEFAULT_ENDPOINT = "127.0.0.1:2379";

const ENDPOINTS =
  "the client addresses of the nodes: host:port,host:port,…; use https://host:port for TLS; or set QUORATE_ENDPOINTS";

const DATA_HELP = "attach to the application or server that is running in this data directory; or set QUORATE_DATA";

/** The options that only apply to a client port. The local socket needs no login, because only its owner can open it. */
const PORT_OPTIONS = ["endpoints", "cacert", "cert", "key", "user", "passwordFile"];

export function addConnection(command: Command): Command {
  addDataOption(command.option("--endpoints <list>", ENDPOINTS, DEFAULT_ENDPOINT));
  return addLoginOptions(addTlsOptions(command), () => command.getOptionValue("data") === undefined);
}

/** The commands that can attach to an embedded store, each with a test of whether its arguments leave the target open. */
const attachable = new WeakMap<Command, () => boolean>();

/** Whether QUORATE_DATA may stand in for `--data`: the command has that option, and nothing points it to a client port. */
export function lacksTarget(command: Command): boolean {
  const isSet = (name: string): boolean => (command.getOptionValueSource(name) ?? "default") !== "default";
  return attachable.get(command)?.() === true && !["data", ...PORT_OPTIONS].some(isSet);
}

/** The option overrides QUORATE_ENDPOINTS and QUORATE_USER. */
export function addDataOption(command: Command, isTargetOpen = (): boolean => true): Command {
  attachable.set(command, isTargetOpen);
  return command.option("--data <directory>", DATA_HELP).hook("preAction", () => {
    const isTyped = (name: string): boolean => PORT_OPTIONS.includes(name) && command.getOptionValueSource(name) === "cli";
    const rival = command.options.find((option) => isTyped(option.attributeName()));
    if (command.getOptionValue("data") !== undefined && rival !== undefined)
      throw usage(`--data and ${rival.long} are both given: remove ${rival.long}, which only applies to a client port`);
  });
}

export function checkDirectory(data: string): string {
  if (data === "") throw usage('--data is "": specify the data directory of the application');
  return data;
}

export function addTlsOptions(command: Command): Command {
  return command
    .option("--cacert <file>", "use TLS, and verify the servers' certificates with this CA")
    .option("--cert <file>", "use TLS, and present this client certificate")
    .option("--key <file>", "the private key for --cert");
}

export function connectionOf(args: ConnectionArgs): Connection {
  if (args.data !== undefined) return { endpoints: [args.data], directory: checkDirectory(args.data), ...groupOf(args) };
  const tls = tlsOf(args);
  return {
    endpoints: parseEndpoints("--endpoints", args.endpoints, tls !== undefined),
    ...groupOf(args),
    ...(tls !== undefined && { tls }),
    ...(args.auth !== undefined && { auth: args.auth }),
  };
}

export function addCallOptions(command: Command): void {
  addConnection(command)
    .option("--timeout-ms <n>", "how long to wait for a response", "5000")
    .option("--json", "print one line of JSON");
}

export function callSettings(args: CallArgs): CallSettings {
  return { ...connectionOf(args), timeoutMs: parseWhole("--timeout-ms", args.timeoutMs, 1, 3_600_000), json: args.json === true };
}

export function groupOf({ group }: { readonly group?: string }): { readonly group?: string } {
  return group === undefined ? {} : { group };
}

export function tlsOf({ cacert, cert, key }: Omit<ConnectionArgs, "endpoints">): ConnectTlsOptions | undefined {
  if (cacert === undefined && cert === undefined && key === undefined) return undefined;
  return {
    ...(cacert !== undefined && { trustedCaFile: cacert }),
    ...(cert !== undefined && { certFile: cert }),
    ...(key !== undefined && { keyFile: key }),
  };
}
