/** Defines the offline commands, which work on backups and on the data directories of stopped nodes. */
import { statSync } from "node:fs";
import { type Command, Option } from "commander";
import { addLoginOptions } from "../auth/login-options.js";
import {
  addTlsOptions,
  type Connection,
  type ConnectionArgs,
  connectionOf,
  DEFAULT_ENDPOINT,
  groupOf,
} from "../calls/connection.js";
import { usage } from "../failure.js";
import { notes } from "../parsing/help-notes.js";
import { checkPeerAddress, parseCluster, parseWhole, shown } from "../parsing/values.js";
import { addExport, addImport, type ExportCommand, type ImportCommand } from "./migrate-commands.js";
import {
  addSourceOptions,
  asJson,
  BUMP_OPTION,
  type BumpArgs,
  bumpOf,
  JSON_OPTION,
  type JsonArgs,
  MARK_OPTION,
  type Source,
  type SourceArgs,
  sourceOf,
} from "./shared-options.js";

export interface EntryRange {
  readonly from: number;
  readonly to: number;
}

/** Empty unless the new cluster uses leader leases. */
export interface LeaseOptions {
  readonly leases?: true;
  readonly electionTimeoutMs?: number;
}

export interface NewClusterArgs extends LeaseOptions {
  readonly name: string;
  readonly address: string;
  /** If null, a random token is generated and printed. */
  readonly token: string | null;
}

/** With `json`, the command prints JSON instead of text. */
export type OfflineCommand = { readonly json?: boolean } & (
  | {
      readonly kind: "inspect";
      readonly directory: string;
      readonly range: EntryRange;
      readonly group?: string;
      readonly changes?: true;
    }
  | { readonly kind: "verify"; readonly directory: string }
  | ({ readonly kind: "backup"; readonly keep?: number; readonly local?: true } & Source)
  | ImportCommand
  | ExportCommand
  | { readonly kind: "check"; readonly file: string }
  | {
      readonly kind: "restore";
      readonly file: string;
      readonly directory: string;
      /** Without a member, the directory is for an embedded or discovered store. */
      readonly cluster: NewClusterArgs | Omit<NewClusterArgs, "name" | "address">;
      /** Replaces the default increase of a store's revision. 0 keeps the revision and the history. */
      readonly bumpRevision?: number;
    }
  | { readonly kind: "restoreCluster"; readonly file: string; readonly directory: string; readonly force: boolean }
  | { readonly kind: "cancelRestore"; readonly directory: string }
  | {
      readonly kind: "restoreGroup";
      readonly group: string;
      readonly file: string;
      readonly directory: string;
      readonly replace: boolean;
      readonly force: boolean;
    }
  | {
      readonly kind: "recover";
      readonly directory: string;
      readonly into: string;
      readonly cluster: NewClusterArgs;
      readonly dropAfter: number | null;
      readonly yes: boolean;
      readonly bumpRevision?: number;
    }
  | {
      readonly kind: "recoverInPlace";
      readonly directory: string;
      /** The servers to ask for their leader. */
      readonly connection: Connection;
      /** False if the endpoints are only the default. */
      readonly hasEndpoints: boolean;
      readonly cluster: LeaseOptions;
      readonly dropAfter: number | null;
      readonly yes: boolean;
      readonly bumpRevision?: number;
    }
);

export const STANDARD_OUTPUT = "-";

export type Take = (command: OfflineCommand) => Promise<void>;

const LOG_EXITS = `
Exits with 0 if the data is intact, 1 if the last write is torn or cannot be verified, and 2 if the data is damaged or the
directory cannot be read. See docs/guides/disaster.md.
`;

const GROUP_OPTION = "for the directory of a host: the name of one of its groups";
const LEASES_OPTION = "the new cluster's members will run with leader leases, which cannot be enabled later";
const ELECTION_OPTION = "with --leases: the members' election timeout (default: 1000)";

interface LeaseArgs {
  readonly leases?: true;
  readonly electionMs?: string;
}

function leasesOf({ leases, electionMs }: LeaseArgs): LeaseOptions {
  if (electionMs === undefined) return leases === true ? { leases } : {};
  if (leases !== true) throw usage("--election-ms matters only with --leases: add --leases, or remove it");
  return { leases, electionTimeoutMs: parseWhole("--election-ms", electionMs) };
}

export function addOffline(program: Command, take: Take): void {
  const log = program.command("log").description("Inspect the data directory of a stopped node without changing it.");
  addInspect(log, take);
  log
    .command("verify")
    .description("Verify the integrity of a data directory, and print one line for each problem.")
    .argument("<directory>", "the data directory")
    .option("--json", JSON_OPTION)
    .addHelpText("after", notes(LOG_EXITS))
    .action((directory: string, args: JsonArgs) => take({ kind: "verify", directory, ...asJson(args) }));
  addBackup(program, take);
  addRestore(program, take);
  addRecover(program, take);
  addImport(program, take);
  addExport(program, take);
}

interface InspectArgs extends JsonArgs {
  readonly from?: string;
  readonly to?: string;
  readonly group?: string;
  readonly changes?: true;
}

function addInspect(log: Command, take: Take): void {
  log
    .command("inspect")
    .description("Show the contents of a data directory: identity, members, snapshots, segments, entries and errors.")
    .argument("<directory>", "the data directory")
    .option("--from <index>", "the first entry to list (default: list the last 20 entries)")
    .option("--to <index>", "the last entry to list")
    .option("--changes", "print every change of each entry on its own line; --json always includes them")
    .option("--group <name>", GROUP_OPTION)
    .option("--json", JSON_OPTION)
    .addHelpText("after", notes(LOG_EXITS))
    .action((directory: string, args: InspectArgs) => {
      const from = args.from === undefined ? null : parseWhole("--from", args.from, 1);
      const to = args.to === undefined ? Number.MAX_SAFE_INTEGER : parseWhole("--to", args.to, 1);
      if (from !== null && from > to) throw usage(`--from is ${from} and --to is ${to}: --from must not be greater than --to`);
      const range = { from: from ?? (args.to === undefined ? -20 : 1), to };
      return take({
        kind: "inspect",
        directory,
        range,
        json: args.json === true,
        ...(args.changes && { changes: true }),
        ...groupOf(args),
      });
    });
}

interface BackupArgs extends JsonArgs, SourceArgs {
  readonly check?: true;
  readonly keep?: string;
  readonly local?: true;
}

const BACKUP_HELP = `
Back up a running application, and keep its 24 newest backups:
  quorate backup --data ./data --keep 24 /backups/shop
This creates /backups/shop-TIME.backup. Once that file is verified, the cluster's oldest backups with that prefix are deleted.

Back up all groups of a cluster of hosts, through any host, into a new directory:
  quorate backup ./data /backups/monday

Copy a backup out of a container:
  kubectl exec POD -- quorate backup - > shop.backup
`;

function addBackup(program: Command, take: Take): void {
  const backup = program
    .command("backup")
    .description(
      "Back up a server, a running application or the data directory of a stopped node to a file, or all groups of running hosts to a directory.",
    )
    .argument(
      "<source>",
      "a server's client address (host:port) or a data directory; omit it with --endpoints or --data; with --check, the backup",
    )
    .argument("[file]", "the backup to create, or - for standard output; an existing backup is never overwritten");
  addSourceOptions(backup, "back up")
    .option("--group <name>", GROUP_OPTION)
    .option("--local", "back up everything that this member holds, without a quorum; it may lack acknowledged writes")
    .option("--check", "verify an existing backup instead of creating one")
    .option("--keep <n>", "append a timestamp to the file name, and keep only the newest n backups with that prefix")
    .addHelpText("after", notes(BACKUP_HELP))
    .option("--json", JSON_OPTION)
    .action((source: string, file: string | undefined, args: BackupArgs) => {
      const keep = args.keep === undefined ? {} : { keep: parseWhole("--keep", args.keep, 1) };
      if (args.check === true && "keep" in keep) throw usage("--check creates no backup, so it deletes none: remove --keep");
      if (args.check === true) return take({ kind: "check", file: source, ...asJson(args) });
      if (args.local === true && "keep" in keep)
        throw usage("a backup with --local may be stale, so it must not displace complete ones: remove --keep");
      if (args.local === true && args.committedOnly === true)
        throw usage("--local includes entries that are not known to be committed: remove it, or --committed-only");
      const from = sourceOf(backup, source, file, args, "backup");
      if (from.file === STANDARD_OUTPUT && ("keep" in keep || args.json === true))
        throw usage(`${"keep" in keep ? "--keep" : "--json"} cannot be used with - (standard output): remove it, or name a file`);
      return take({
        kind: "backup",
        ...from,
        ...keep,
        ...(args.local === true && { local: true }),
        ...groupOf(args),
        ...asJson(args),
      });
    });
}

interface RestoreArgs extends JsonArgs, LeaseArgs, BumpArgs {
  readonly name?: string;
  readonly cluster?: string;
  readonly data: string;
  readonly clusterToken?: string;
  readonly force?: true;
  readonly cancel?: true;
}

function addRestore(program: Command, take: Take): void {
  const restore = program
    .command("restore")
    .description("Restore a backup file as a new single-member cluster, or the backup directory of hosts into running hosts.")
    .argument("[file]", "a backup; omit it with --cancel")
    .option("--name <name>", "the name of the new member; required with --cluster")
    .option(
      "--cluster <member>",
      "the new member and its peer address: name=host:port; omit it for a single embedded store, or with discovery",
    )
    .requiredOption("--data <directory>", "the new member's data directory, which must be empty, or that of any running host")
    .option("--cluster-token <text>", "distinguishes the new cluster from the old one (default: generated and printed)")
    .option("--bump-revision <amount>", BUMP_OPTION)
    .option("--mark-compacted", MARK_OPTION)
    .option("--leases", LEASES_OPTION)
    .option("--election-ms <ms>", ELECTION_OPTION)
    .option("--force", "for hosts: accept an incomplete backup, and give up the groups that it lacks, or whose files are damaged")
    .option("--cancel", "for hosts: end a restore that has not finished, so that groups can be created again")
    .option("--json", JSON_OPTION)
    .action((file: string | undefined, args: RestoreArgs) => {
      const common = { directory: args.data, ...asJson(args) };
      const refuseAllBut = (allowed: string, why: string): void => {
        const isGiven = (option: Option): boolean => restore.getOptionValueSource(option.attributeName()) === "cli";
        const extra = restore.options.find(
          (option) => isGiven(option) && !["--data", "--json", allowed].includes(option.long ?? ""),
        );
        if (extra !== undefined) throw usage(`${extra.long} does not apply ${why}: remove it`);
      };
      if (args.cancel === true) {
        refuseAllBut("--cancel", "with --cancel");
        return take({ kind: "cancelRestore", ...common });
      }
      if (file === undefined) throw usage("the backup is missing: specify its file or directory");
      if (statSync(file, { throwIfNoEntry: false })?.isDirectory() === true) {
        refuseAllBut("--force", `to ${file}, because a directory is restored into running hosts`);
        return take({ kind: "restoreCluster", file, force: args.force === true, ...common });
      }
      if (args.force === true)
        throw usage(`--force only applies to the backup of hosts, but ${file} is not a directory: remove it`);
      const cluster = { ...restoredMember(args.name, args.cluster), token: args.clusterToken ?? null, ...leasesOf(args) };
      return take({ kind: "restore", file, cluster, ...bumpOf(args), ...common });
    });
}

export function addGroupRestore(parent: Command, take: Take): void {
  parent
    .command("restore <group> <backup>")
    .description(
      "Restore one group or object into running hosts, from its backup file or from the backup directory of all groups.",
    )
    .requiredOption("--data <directory>", "the data directory of any running host")
    .option("--replace", "roll an existing group or object back; its writes since the backup are lost")
    .option(
      "--force",
      "allow another name, under which the timers and events run again; with --replace, also do not wait for the old group, whose quorum must be permanently lost",
    )
    .option("--json", JSON_OPTION)
    .action((group: string, file: string, args: Pick<RestoreArgs, "data" | "force" | "json"> & { readonly replace?: true }) => {
      const [replace, force] = [args.replace === true, args.force === true];
      return take({ kind: "restoreGroup", group, file, directory: args.data, replace, force, ...asJson(args) });
    });
}

function restoredMember(name: string | undefined, cluster: string | undefined): Omit<NewClusterArgs, "token"> | null {
  if (name === undefined && cluster === undefined) return null;
  if (name === undefined || cluster === undefined)
    throw usage(
      "--name and --cluster must be used together: specify both, or neither for a single embedded store or with discovery",
    );
  const members = parseCluster("--cluster", cluster);
  const [only] = members;
  if (members.length !== 1 || only === undefined || only.name !== name)
    throw usage(
      `--cluster is ${shown(cluster)}: it must list only the member ${name} (--name); add the others with quorate member add once the cluster is running`,
    );
  return { name, address: checkPeerAddress("--cluster", only.address) };
}

interface RecoverArgs extends JsonArgs, BumpArgs, ConnectionArgs, LeaseArgs {
  readonly inPlace?: true;
  readonly name?: string;
  readonly peerAddress?: string;
  readonly to?: string;
  readonly clusterToken?: string;
  readonly dropAfter?: string;
  readonly yes?: true;
}

function addRecover(program: Command, take: Take): void {
  const inPlace = new Option(
    "--in-place",
    "with discovery: prepare the recovery while the replica runs; its next start finishes it",
  );
  const recover = program
    .command("recover")
    .description(
      "Recover from a permanent loss of quorum: create a new single-member cluster from a surviving member's data directory.",
    )
    .argument("<directory>", "the surviving member's data directory, whose data is not modified")
    .addOption(inPlace.conflicts(["name", "peerAddress", "to", "clusterToken"]))
    .option("--name <name>", "the member's name in the new cluster; may be its old name; required without --in-place")
    .option("--peer-address <host:port>", "the member's peer address in the new cluster; required without --in-place")
    .option("--to <directory>", "the new data directory (default: the old path with .recovered appended)")
    .option("--cluster-token <text>", "distinguishes the new cluster from the old one (default: generated and printed)")
    .option("--bump-revision <amount>", BUMP_OPTION)
    .option("--mark-compacted", MARK_OPTION)
    .option("--leases", LEASES_OPTION)
    .option("--election-ms <ms>", ELECTION_OPTION)
    .option("--drop-after <index>", "discard all entries after this index, if the log is damaged beyond it")
    .option(
      "--endpoints <list>",
      "with --in-place: the client addresses of all servers, to check that none has a leader; or set QUORATE_ENDPOINTS",
      DEFAULT_ENDPOINT,
    );
  addLoginOptions(addTlsOptions(recover), () => recover.getOptionValue("inPlace") === true)
    .option("--yes", "do not ask for confirmation")
    .option("--json", `${JSON_OPTION}; requires --yes`)
    .action((directory: string, args: RecoverArgs) => {
      const dropAfter = args.dropAfter === undefined ? null : parseWhole("--drop-after", args.dropAfter);
      const common = { directory, dropAfter, yes: args.yes === true, ...bumpOf(args), ...asJson(args) };
      const hasEndpoints = recover.getOptionValueSource("endpoints") !== "default";
      if (args.inPlace === true)
        return take({ kind: "recoverInPlace", connection: connectionOf(args), hasEndpoints, cluster: leasesOf(args), ...common });
      const required = (flags: string): never =>
        recover.error(`error: required option '${flags}' not specified, unless you pass --in-place`);
      const name = args.name ?? required("--name <name>");
      const address = checkPeerAddress("--peer-address", args.peerAddress ?? required("--peer-address <host:port>"));
      const into = args.to ?? `${directory.replace(/\/+$/, "")}.recovered`;
      return take({
        kind: "recover",
        into,
        cluster: { name, address, token: args.clusterToken ?? null, ...leasesOf(args) },
        ...common,
      });
    });
}
