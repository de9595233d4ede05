/**
 * Turns the flags of `quorate serve` into the server's options. Most flags come from the option table and need no code here. This
 * file has the flags that do not correspond to exactly one option, and the rules that only the command line enforces.
 */
import { conflictingOptions, type Founder, invalid, invalidOption, isEveryAddress, type Wording } from "@quorate/raft/internal";
import type { Command } from "commander";
import { withoutPeerSchemes } from "../../server/options/peer-addresses.js";
import { DEFAULT_LISTEN_CLIENT, type ServerOptions } from "../../server/options/table.js";
import { isObject } from "../../server/options/types.js";
import { addFlags, attributeOf, FLAGS } from "../parsing/flags.js";
import { parseCluster, shown } from "../parsing/values.js";
import { addCompactionFlags, type CompactionArgs, compactionSettings } from "./compaction-options.js";

/** The values of the flags, wherever they were given, under Commander's camel-case keys. */
export interface ServeArgs extends CompactionArgs {
  readonly disableGateway?: boolean;
  readonly clientCertAuth?: boolean;
  readonly peerClientCertAuth?: boolean;
  readonly tlsOptional?: boolean;
  /** From QUORATE_SECRET, the config file, or the contents of --secret-file. */
  readonly secret?: string;
  readonly jsonStatus?: boolean;
  readonly [flag: string]: unknown;
}

export interface ServeSettings extends ServerOptions {
  readonly cluster?: readonly Founder[] | undefined;
}

export function addServeFlags(serve: Command): void {
  addFlags(serve, FLAGS);
  addCompactionFlags(serve);
  serve
    .option("--disable-gateway", "do not serve etcd's JSON gateway (/v3/…) on the client port")
    .option("--tls-optional", "also accept plaintext connections, while clients and members migrate to TLS")
    .option("--client-cert-auth", "accepted for compatibility with etcd; requires --trusted-ca-file, which implies it")
    .option("--peer-client-cert-auth", "accepted for compatibility with etcd; peer certificates are always verified")
    .option(
      "--json-status",
      "print the status as JSON lines, once a second and on every change, and write the log to standard error",
    );
}

export function serveSettings(args: ServeArgs): ServeSettings {
  const options = optionsOf(args);
  if (options.discover === undefined) checkStaticMember(options);
  else if (options.cluster !== undefined || options.join === true)
    throw conflictingOptions(
      "discover",
      options.cluster === undefined ? "join" : "cluster",
      "discovery determines the members, so remove one of them",
    );
  if (options.directory === "") throw invalidOption("directory", "", "is empty: specify this node's data directory");
  checkJwt(options);
  const all = {
    listenClient: DEFAULT_LISTEN_CLIENT,
    ...options,
    ...(typeof options.cluster === "string" && { cluster: options.cluster.replaceAll(/\s*=\s*/g, "=") }),
    ...tlsSettings(args, options),
    ...compactionSettings(args),
    ...gatewaySettings(args, options),
    ...consoleSettings(args, options),
  };
  return withoutPeerSchemes({ ...all, ...advertised(all) });
}

/** Parses the flags of the option table. A field such as `clientTls.certFile` creates the objects that lead to it. */
function optionsOf(args: ServeArgs): ServerOptions {
  const options: Record<string, unknown> = {};
  for (const { option, name, row } of FLAGS) {
    const given = args[attributeOf(name)];
    const value = typeof given === "string" ? row.parse?.(option, given) : given;
    // A variable or a config key can set a switch to its default.
    if (value === undefined || value === (row.default === true)) continue;
    if (row.target === "discovery" && args["discover"] === undefined)
      throw needs(option, "discover", (named) => `applies only to discovery: add ${named("discover")}, or remove it`);
    const path = option.split(".");
    let parent = options;
    for (const key of path.slice(0, -1)) parent = parent[key] = { ...(isObject(parent[key]) ? parent[key] : {}) };
    parent[path.at(-1) ?? ""] = value;
  }
  return options as unknown as ServerOptions;
}

/** The error for an option that is given without `missing`. */
function needs(option: string, missing: string, problem: Wording): Error {
  return invalid((name) => `${name(option)} ${problem(name)}`, { reason: "missingOption", option: missing });
}

/** A node must be an initial member or pass --join, so that a misspelled name does not silently become a new member. */
function checkStaticMember({ name, cluster, join, peerAddress }: ServerOptions): void {
  if (name === undefined || typeof cluster !== "string")
    throw invalid(
      `required option '${name === undefined ? "--name <name>" : "--cluster <members>"}' not specified, unless you pass --discover; see quorate serve --help`,
    );
  const names = parseCluster("cluster", cluster).map((member) => member.name);
  if (names.includes(name)) return;
  const unlisted: Wording = (named) => `not in ${named("cluster")} (${names.join(", ")})`;
  if (join !== true)
    throw invalidOption(
      "name",
      name,
      (named) =>
        `is ${shown(name)}, which is ${unlisted(named)}: use one of these names, or pass --join and --peer-address host:port to join a running cluster`,
    );
  if (peerAddress === undefined)
    throw needs(
      "join",
      "peerAddress",
      (named) =>
        `is given, and ${named("name")} ${shown(name)} is ${unlisted(named)}: pass --peer-address host:port, the address at which peers reach this node`,
    );
}

function checkJwt({ auth: { jwt } = {} }: ServerOptions): void {
  if (jwt === undefined) return;
  if (jwt.algorithm === undefined) throw invalid("a JWT key file is given without --jwt-algorithm: add it, such as ES256");
  if ((jwt.privateKeyFile ?? jwt.publicKeyFile) === undefined)
    throw needs(
      "auth.jwt.algorithm",
      "auth.jwt.privateKeyFile",
      () => "is given without a key: add --jwt-private-key-file, or --jwt-public-key-file",
    );
}

/** The server checks which files are needed, and whether they are valid. */
function tlsSettings(args: ServeArgs, { clientTls, peerTls }: ServerOptions): Partial<ServerOptions> {
  const { secret, tlsOptional: optional } = args;
  const peerFiles = "--peer-cert-file, --peer-key-file and --peer-trusted-ca-file";
  if (args.clientCertAuth === true && clientTls?.trustedCaFile === undefined)
    throw needs(
      "clientCertAuth",
      "clientTls.trustedCaFile",
      () => "needs --trusted-ca-file: the CA that signs the client certificates",
    );
  if (args.peerClientCertAuth === true && peerTls === undefined)
    throw needs("peerClientCertAuth", "peerTls", () => `needs ${peerFiles}`);
  if (optional === true && (clientTls ?? peerTls) === undefined)
    throw needs(
      "tlsOptional",
      "clientTls",
      () => `needs certificates: pass --cert-file and --key-file for clients, or ${peerFiles} for peers`,
    );
  return {
    ...(optional === true && clientTls !== undefined && { clientTls: { ...clientTls, optional } }),
    ...(optional === true && peerTls !== undefined && { peerTls: { ...peerTls, optional } }),
    ...(secret !== undefined && { secret }),
  };
}

function gatewaySettings(args: ServeArgs, { gateway }: ServerOptions): Partial<ServerOptions> {
  if (args.disableGateway !== true) return {};
  if (gateway === undefined) return { gateway: false };
  throw conflictingOptions("disableGateway", `gateway.${Object.keys(gateway)[0]}`, "remove one of them");
}

function consoleSettings(args: ServeArgs, { console: given }: ServerOptions): Partial<ServerOptions> {
  if (typeof given === "object" && args["console"] !== true && given.actions !== true)
    throw needs("console.hosts", "console", () => "applies only to the console: add --console, or remove it");
  return {};
}

/** The client URL to advertise. It defaults to the listen address, unless that is a wildcard. */
function advertised(options: ServerOptions): Partial<ServerOptions> {
  const { listenClient = "", advertiseClient, advertiseClientUrls, clientTls } = options;
  if ((advertiseClient ?? advertiseClientUrls) !== undefined) return {};
  const scheme = clientTls === undefined ? "http" : "https";
  if (!isEveryAddress(listenClient)) return { advertiseClient: `${scheme}://${listenClient}` };
  // The server uses the host of the discovered peer address.
  if (options.discover !== undefined) return {};
  throw needs(
    "listenClient",
    "advertiseClient",
    () =>
      `is ${shown(listenClient)}, which is a wildcard address: set --advertise-client to a URL that clients can connect to, such as ${scheme}://10.0.0.1:2379`,
  );
}
