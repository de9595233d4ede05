/** The options and arguments that several offline commands have in common. */
import { existsSync } from "node:fs";
import { type Command, Option } from "commander";
import type { ConnectAuthOptions, ConnectTlsOptions } from "../../client/index.js";
import { normalizeAddress, parseAddress } from "../../client/transport/address.js";
import { MAX_BUMPED_REVISION } from "../../store/max-revision.js";
import { addLoginOptions } from "../auth/login-options.js";
import { addDataOption, addTlsOptions, type ConnectionArgs, checkDirectory, tlsOf } from "../calls/connection.js";
import { usage } from "../failure.js";
import { parseEndpoints, parseWhole, shown } from "../parsing/values.js";

export interface JsonArgs {
  readonly json?: true;
}

export const JSON_OPTION = "print one line of JSON";

export function asJson({ json }: JsonArgs): { readonly json?: true } {
  return json === true ? { json } : {};
}

export interface BumpArgs {
  readonly bumpRevision?: string;
  readonly markCompacted?: true;
}

export const BUMP_OPTION =
  "add exactly this to the revision, or 0 to keep it (default: raise it to the Unix time in microseconds)";
export const MARK_OPTION = "mark all earlier revisions as compacted, so that watchers reload; required with --bump-revision";

/** As in etcdutl, 0 means no bump, and each flag requires the other. */
export function bumpOf(args: BumpArgs): { readonly bumpRevision?: number } {
  const bumpRevision = parseWhole("--bump-revision", args.bumpRevision ?? "0", 0, MAX_BUMPED_REVISION);
  if (bumpRevision > 0 && args.markCompacted !== true)
    throw usage(
      "--bump-revision requires --mark-compacted: without it, watchers would resume and silently miss the lost changes",
    );
  if (bumpRevision === 0 && args.markCompacted === true)
    throw usage("--mark-compacted requires a --bump-revision above 0: add one, or omit both flags");
  return args.bumpRevision === undefined ? {} : { bumpRevision };
}

/** What `backup` and `export` read, and the file that they create. */
export interface Source {
  /** A path, or the address of a server. */
  readonly source: string;
  /** From `--endpoints`: servers to try in order. If set, `source` is the first of them. */
  readonly endpoints?: readonly string[];
  /** Set if `source` is the data directory of a running application. */
  readonly directory?: string;
  readonly group?: string;
  readonly file: string;
  /** Undefined if the operator has not chosen. */
  readonly uncommitted?: boolean;
  /** Only for a server. */
  readonly tls?: ConnectTlsOptions;
  readonly auth?: ConnectAuthOptions;
}

export interface SourceArgs extends Partial<ConnectionArgs> {
  readonly uncommitted?: true;
  readonly committedOnly?: true;
}

export function addSourceOptions(command: Command, verb: string): Command {
  command.option(
    "--endpoints <list>",
    `${verb} the first of these servers that responds: host:port,host:port,…; or set QUORATE_ENDPOINTS`,
  );
  addDataOption(command, () => command.args.length === 1 && !isEndpoint(command.args[0] ?? ""))
    .option("--uncommitted", "for the directory of a stopped node: include entries that are not known to be committed")
    .addOption(
      new Option("--committed-only", "omit those entries, although they may contain acknowledged writes").conflicts(
        "uncommitted",
      ),
    );
  return addLoginOptions(addTlsOptions(command), () => {
    const [source = "", file] = command.args;
    const { check, data } = command.opts<{ readonly check?: true; readonly data?: string }>();
    return check !== true && data === undefined && (file === undefined || isEndpoint(source));
  });
}

/** With `--endpoints` or `--data`, the only argument is the file. `product` names that file in errors. */
export function sourceOf(command: Command, source: string, file: string | undefined, args: SourceArgs, product: string): Source {
  const tls = tlsOf(args);
  const common = {
    ...((args.uncommitted ?? args.committedOnly) && { uncommitted: args.uncommitted === true }),
    ...(tls !== undefined && { tls }),
    ...(args.auth !== undefined && { auth: args.auth }),
  };
  if (args.data !== undefined) {
    if (file !== undefined) throw usage(`the source ${shown(source)} and --data are both given: remove one of them`);
    return { ...common, source: args.data, endpoints: [args.data], directory: checkDirectory(args.data), file: source };
  }
  if (file !== undefined) {
    // An explicit source overrides QUORATE_ENDPOINTS, but contradicts the flag.
    if (command.getOptionValueSource("endpoints") === "cli")
      throw usage(`the source ${shown(source)} and --endpoints are both given: remove one of them`);
    return { ...common, source, file };
  }
  if (args.endpoints === undefined && source === "-")
    throw usage("the source is missing: pass --endpoints or --data, or set QUORATE_ENDPOINTS for a server");
  if (args.endpoints === undefined || isEndpoint(source))
    throw usage(`the file argument is missing: specify the path of the ${product} to create`);
  const endpoints = parseEndpoints("--endpoints", args.endpoints, tls !== undefined);
  return { ...common, source: endpoints[0] ?? "", endpoints, file: source };
}

export function isServer({ source, endpoints }: Source): boolean {
  return endpoints !== undefined || (isEndpoint(source) && !existsSync(source));
}

/** Whether a source has the form of an address. */
function isEndpoint(source: string): boolean {
  return parseAddress(normalizeAddress(source, false)) !== null;
}
