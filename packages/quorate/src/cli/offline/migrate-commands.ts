/** Defines `import` and `export`, which move data from and to etcd. */
import { randomBytes } from "node:crypto";
import { type Command, Option } from "commander";
import { usage } from "../failure.js";
import { notes } from "../parsing/help-notes.js";
import { checkPeerAddress, type Member, parseCluster, parseWhole, shown } from "../parsing/values.js";
import {
  addSourceOptions,
  asJson,
  type BumpArgs,
  bumpOf,
  JSON_OPTION,
  type JsonArgs,
  MARK_OPTION,
  type Source,
  type SourceArgs,
  sourceOf,
} from "./shared-options.js";

export interface ImportCommand {
  readonly kind: "import";
  readonly file: string;
  readonly directory: string;
  readonly name: string;
  readonly cluster: readonly Member[];
  readonly token: string;
  readonly skipHashCheck: boolean;
  readonly memoryBytes?: number;
  readonly bumpRevision: number;
  readonly json?: boolean;
}

export interface ExportCommand extends Source {
  readonly kind: "export";
  readonly json?: boolean;
}

/** The defaults of etcdutl. */
const DEFAULT_NAME = "default";
const DEFAULT_PEER_URL = "http://localhost:2380";
const DEFAULT_TOKEN = "etcd-cluster";

interface ImportArgs extends JsonArgs, BumpArgs {
  readonly name: string;
  readonly cluster?: string;
  readonly initialCluster?: string;
  readonly initialAdvertisePeerUrls?: string;
  readonly data?: string;
  readonly dataDir?: string;
  readonly clusterToken?: string;
  readonly initialClusterToken?: string;
  readonly skipHashCheck?: true;
  readonly memoryBytes?: string;
}

const IMPORT_NOTES = `
Run it once for each member, with the same file, members, token and --bump-revision. The flags of etcdutl snapshot restore
work too. See docs/guides/migrating.md.
`;

/** There is no safe default: a migration must keep the revision, and members that import separately cannot each read a clock. */
const BUMP_REQUIRED =
  "--bump-revision is required. For a migration, where nothing was written after the snapshot, pass --bump-revision 0. " +
  "For an older snapshot, pass --bump-revision 1000000000 --mark-compacted, or fencing tokens are issued twice. " +
  "Use a larger amount if the revision may have risen by more since the snapshot, as it does in a restore";

export function addImport(program: Command, take: (command: ImportCommand) => Promise<void>): void {
  const sameAs = (flags: string, own: string, attribute: string): Option =>
    new Option(flags, `etcdutl's name for ${own}`).conflicts(attribute);
  program
    .command("import")
    .description("Create one member of a new cluster from a snapshot of etcd 3.4 to 3.7.")
    .argument("<file>", "a file from etcdctl snapshot save")
    .option("--name <name>", "the name of the new member", DEFAULT_NAME)
    .option("--cluster <members>", "all members and their peer addresses: name=host:port,… (default: only this member)")
    .option("--data <directory>", "the new member's data directory; must be new or empty (default: NAME.etcd)")
    .option(
      "--cluster-token <text>",
      `distinguishes the new cluster from others (default: ${DEFAULT_TOKEN}, or generated for a single member)`,
    )
    .addOption(sameAs("--initial-cluster <members>", "--cluster", "cluster"))
    .addOption(sameAs("--data-dir <directory>", "--data", "data"))
    .addOption(sameAs("--initial-cluster-token <text>", "--cluster-token", "clusterToken"))
    .option("--initial-advertise-peer-urls <url>", `this member's peer URL (default: as in --cluster, or ${DEFAULT_PEER_URL})`)
    .option("--skip-hash-check", "do not require a valid SHA-256 hash; needed for member/snap/db from an etcd data directory")
    .option(
      "--bump-revision <amount>",
      "required: 0 for a migration, or more than the number of revisions that clients may have seen since the snapshot",
    )
    .option("--mark-compacted", MARK_OPTION)
    .option("--memory-bytes <n>", "the memory that the member may use (default: the limit of this process, container or machine)")
    .option("--json", JSON_OPTION)
    .addHelpText("after", notes(IMPORT_NOTES))
    .action((file: string, args: ImportArgs) => {
      const cluster = membersOf(args);
      const { bumpRevision } = bumpOf(args);
      if (bumpRevision === undefined) throw usage(BUMP_REQUIRED);
      return take({
        kind: "import",
        file,
        directory: args.data ?? args.dataDir ?? `${args.name}.etcd`,
        name: args.name,
        cluster,
        token: args.clusterToken ?? args.initialClusterToken ?? defaultToken(cluster),
        skipHashCheck: args.skipHashCheck === true,
        ...(args.memoryBytes !== undefined && { memoryBytes: parseWhole("--memory-bytes", args.memoryBytes, 1) }),
        bumpRevision,
        ...asJson(args),
      });
    });
}

/** A generated token keeps out the members of the cluster that is replaced, but would differ between separate imports. */
function defaultToken(cluster: readonly Member[]): string {
  return cluster.length > 1 ? DEFAULT_TOKEN : `imported-${randomBytes(6).toString("hex")}`;
}

function membersOf({ name, cluster, initialCluster, initialAdvertisePeerUrls: urls }: ImportArgs): readonly Member[] {
  const advertised = (urls ?? DEFAULT_PEER_URL)
    .split(",")
    .map((url) => checkPeerAddress("--initial-advertise-peer-urls", url.trim()));
  const [flag, list] = cluster === undefined ? ["--initial-cluster", initialCluster] : ["--cluster", cluster];
  if (list === undefined) return [{ name, address: advertised[0] ?? "" }];
  // etcd repeats the name of a member that has several peer URLs. A member has one here, as in `quorate etcd`: the first.
  const members =
    cluster === undefined
      ? list
          .split(",")
          .flatMap((part) => parseCluster(flag, part))
          .filter((member, index, all) => all.findIndex((each) => each.name === member.name) === index)
      : parseCluster(flag, list);
  for (const { address } of members) checkPeerAddress(flag, address);
  const own = members.find((member) => member.name === name);
  if (own === undefined) throw usage(`${flag} is ${shown(list)}: it must list this member, whose --name is ${shown(name)}`);
  if (urls !== undefined && !advertised.includes(own.address))
    throw usage(`--initial-advertise-peer-urls is ${shown(urls)}, but ${flag} lists ${name} at ${own.address}: make them equal`);
  return members;
}

export function addExport(program: Command, take: (command: ExportCommand) => Promise<void>): void {
  const command = program
    .command("export")
    .description("Create an etcd snapshot from a running server, a stopped node's data directory or a backup.")
    .argument("<source>", "a server's client address (host:port), a data directory or a backup file; omit it with --endpoints")
    .argument("[file]", "the snapshot file to create; an existing file is never overwritten");
  addSourceOptions(command, "export")
    .option("--json", JSON_OPTION)
    .addHelpText("after", notes("\nRestore the file with etcdutl snapshot restore. See docs/guides/migrating.md.\n"))
    .action((source: string, file: string | undefined, args: SourceArgs & JsonArgs) =>
      take({ kind: "export", ...sourceOf(command, source, file, args, "snapshot"), ...asJson(args) }),
    );
}
