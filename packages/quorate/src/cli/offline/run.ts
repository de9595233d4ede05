/** Runs the commands for stopped nodes, and prints what was done and what to do next. */
import { randomBytes } from "node:crypto";
import { createReadStream, existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  type BackupSummary,
  backUpDirectory,
  checkBackup,
  inspectDirectory,
  planRecovery,
  type RecoveryPlan,
  Refusal,
  recoverDirectory,
  restoreDirectory,
  type ScannedDirectory,
  writeBackupFile,
} from "@quorate/raft";
import { checkName, hexadecimal, incarnationText, printable } from "@quorate/raft/internal";
import { BLOCK_PATH, checkBackupTarget, planRecoveryInPlace, prepareRecovery } from "@quorate/raft/internal/node";
import { hasLiveNode, hasLiveSocket } from "../../embedded/attach.js";
import { FIRST_NAME, NO_ADDRESS } from "../../embedded/single-member.js";
import { acceptAsIs } from "../../server/restored-as-is.js";
import { CommandFailure, type ExitCode, isExpected, messageOf, usage } from "../failure.js";
import { deleteAbandoned, deleteOlder, nextInSeries, readHead } from "./backup-series.js";
import { backUpCluster, cancelRestore, checkCluster, isOfCluster, restoreCluster, restoreGroup } from "./cluster.js";
import { type NewClusterArgs, type OfflineCommand, STANDARD_OUTPUT } from "./commands.js";
import { blobsOf, download } from "./download.js";
import { backupFacts, type CreatedCluster, clusterFacts, verifyFacts } from "./facts.js";
import { kindOf, refuseBackupAsDirectory, refuseUnlessBackup } from "./file-kind.js";
import { type OfflineHost, report } from "./host.js";
import { refuseIfLed } from "./leader-check.js";
import { exitCodeOf, inspectJson, inspectLines, verifyLines } from "./log-view.js";
import { holdsCustomMachine, notTheStore } from "./machine-kind.js";
import { intoNewDirectory, recordToken } from "./new-directory.js";
import { type NewCluster, nextSteps, ON_DISK_STEP } from "./next-steps.js";
import { withProgress } from "./progress.js";
import { RevisionBump } from "./revision-bump.js";
import { isServer, type Source } from "./shared-options.js";

type Command<Kind extends OfflineCommand["kind"]> = Extract<OfflineCommand, { readonly kind: Kind }>;

export async function offlineCommand(command: OfflineCommand, host: OfflineHost): Promise<ExitCode> {
  const isReadOnly = command.kind === "inspect" || command.kind === "verify";
  try {
    return await perform(command, host);
  } catch (error) {
    if (!isExpected(error)) throw error;
    // `inspect` and `verify` use 1 for a torn write, so an unreadable directory must exit with 2.
    throw new CommandFailure((name) => messageOf(error, name), isReadOnly ? 2 : 1, error);
  }
}

async function perform(command: OfflineCommand, host: OfflineHost): Promise<ExitCode> {
  switch (command.kind) {
    case "inspect":
      return inspect(command, host);
    case "verify":
      return verify(command, host);
    case "backup": {
      const attached = await attachedIfLive(command);
      if (isOfCluster(attached)) return backUpCluster(attached, host);
      return (command.file === STANDARD_OUTPUT ? backUpToOutput : backUp)(attached, host);
    }
    case "check":
      return (kindOf(command.file) === "directory" ? checkCluster : check)(command, host);
    case "restoreCluster":
      return restoreCluster(command, host);
    case "cancelRestore":
      return cancelRestore(command, host);
    case "restoreGroup":
      return restoreGroup(command, host);
    case "restore":
      return restore(command, host);
    case "recover":
      return recover(command, host);
    case "recoverInPlace":
      return recoverInPlace(command, host);
    case "import":
      return (await import("./migrate.js")).importSnapshot(command, host);
    case "export":
      return (await import("./migrate.js")).exportSnapshot(await attachedIfLive(command), host);
  }
}

/** The files of a running member cannot be read, so a source directory that has one is treated as with `--data`. */
async function attachedIfLive<Reading extends Source & { readonly local?: true }>(command: Reading): Promise<Reading> {
  const { source } = command;
  const isLive = !isServer(command) && ((await hasLiveSocket(source)) || (await hasLiveNode(source)));
  if (command.uncommitted && command.local !== true && (isLive || isServer(command)))
    throw usage(
      `--uncommitted is only for the directory of a stopped node, but ${source} is a running member: remove it, or use quorate backup --local`,
    );
  return isLive ? { ...command, endpoints: [source], directory: source } : command;
}

async function inspect(
  { directory, range, json, group, changes }: Command<"inspect">,
  { print, warn }: OfflineHost,
): Promise<ExitCode> {
  refuseBackupAsDirectory(directory);
  const everything = { from: 1, to: Number.MAX_SAFE_INTEGER };
  const found = someNodes(await inspectDirectory(directory, range.from > 0 ? range : everything, group));
  // By default, the last entries.
  const from = range.from > 0 ? range.from : found.last.index + range.from + 1;
  const listed = { from, to: range.to };
  const isCustom = group !== undefined || (await holdsCustomMachine(directory));
  if (json === true) print(inspectJson(found, listed, isCustom, warn));
  else for (const line of inspectLines(found, listed, isCustom, changes === true)) print(line);
  return exitCodeOf(found);
}

async function verify(command: Command<"verify">, host: OfflineHost): Promise<ExitCode> {
  refuseBackupAsDirectory(command.directory);
  const found = someNodes(await inspectDirectory(command.directory));
  report(host, command, verifyLines(found), verifyFacts(found));
  return exitCodeOf(found);
}

/** Rejects a directory without node data, so that a mistyped path is not reported as intact. */
function someNodes(found: ScannedDirectory): ScannedDirectory {
  if (found.owner === null && found.snapshots.length === 0 && found.segments.length === 0 && found.findings.length === 0)
    throw new Refusal(`${found.location} is not a node's data directory: check the path`);
  return found;
}

function summaryLine(file: string, { head, last, snapshotBytes, entries, bytes }: BackupSummary): string {
  const parts = head.snapshot.index === 0 ? "no snapshot" : `a snapshot up to ${head.snapshot.index} (${snapshotBytes} bytes)`;
  return (
    `${file}: intact, ${bytes} bytes: ${parts} and ${entries} entries, up to ${last.index} of term ${last.term}; from ` +
    `${printable(head.name)} in cluster ${hexadecimal(head.clusterId)}, taken ${head.takenAt}`
  );
}

function backUpServer(source: Command<"backup">, file: string, host: OfflineHost): Promise<BackupSummary> {
  return withProgress(host, (progress) =>
    download(
      source,
      { format: "quorate", product: "backup", local: source.local === true },
      progress,
      ({ endpoint, format, chunks }) => {
        if (format === "etcd")
          throw new CommandFailure(`${endpoint} is an etcd server: use etcdctl snapshot save, and then quorate import`);
        return writeBackupFile(file, blobsOf(chunks), progress.options);
      },
    ),
  );
}

async function backUp(command: Command<"backup">, host: OfflineHost): Promise<ExitCode> {
  const { source, keep, group } = command;
  const uncommitted = command.local ?? command.uncommitted;
  await checkBackupTarget(command.file);
  const file = keep === undefined ? command.file : await nextInSeries(command.file, group);
  // This comes first, because those files may occupy the space that the backup needs.
  const abandoned = await deleteAbandoned(file, keep !== undefined, host.warn);
  const { leftOut, warning, ...backup } = isServer(command)
    ? { ...(await backUpServer(command, file, host)), leftOut: undefined, warning: undefined }
    : await withProgress(host, ({ onProgress }) => backUpDirectory(source, file, { uncommitted, group, onProgress }));
  if (warning !== undefined && keep !== undefined) {
    rmSync(file);
    throw new CommandFailure(`${warning}. A stale backup must not displace complete ones, so remove --keep to take it anyway`);
  }
  if (warning !== undefined) host.warn(warning);
  const lines = [summaryLine(file, backup)];
  if (leftOut) lines.push(`omitted: ${entriesText(leftOut.first, leftOut.last)}, not known to be committed on this member`);
  // The new file has been synced, read back and verified by now.
  const deleted = keep === undefined ? undefined : await deleteOlder(file, backup.head, keep);
  for (const each of [...abandoned, ...(deleted ?? [])]) lines.push(`deleted: ${each}`);
  report(host, command, lines, { ...backupFacts(file, backup), leftOut, deleted, abandoned });
  return 0;
}

/** Goes through a temporary file, so that nothing is written before the whole backup has been verified. */
async function backUpToOutput(command: Command<"backup">, host: OfflineHost): Promise<ExitCode> {
  const { write } = host;
  if (write === null)
    throw usage(
      "standard output is a terminal, which would corrupt the backup: redirect it, and omit -t from docker or kubectl exec",
    );
  const file = join(temporaryFolder(), "quorate.backup");
  try {
    const lines: string[] = [];
    await backUp({ ...command, file }, { ...host, print: (line) => lines.push(line.replace(file, "standard output")) });
    await withProgress(host, async (progress) => {
      progress.aftermath = "the backup on standard output is incomplete, so discard it";
      for await (const chunk of createReadStream(file))
        if (!(await progress.unlessInterrupted(write(chunk as Buffer))))
          throw new CommandFailure("standard output did not accept the whole backup: discard what it has received");
    });
    for (const line of lines) host.inform(line);
    return 0;
  } finally {
    rmSync(join(file, ".."), { recursive: true, force: true });
  }
}

function temporaryFolder(): string {
  try {
    return mkdtempSync(join(tmpdir(), "quorate-"));
  } catch (error) {
    const reason = (error as NodeJS.ErrnoException).code;
    throw new CommandFailure(`cannot verify the backup in ${tmpdir()} (${reason}): set TMPDIR to a writable directory`, 1, error);
  }
}

async function check(command: Command<"check">, host: OfflineHost): Promise<ExitCode> {
  refuseUnlessBackup(command.file);
  const backup = await withProgress(host, (progress) => checkBackup(command.file, progress.options));
  report(host, command, [summaryLine(command.file, backup)], backupFacts(command.file, backup));
  return 0;
}

function clusterOf(cluster: NewClusterArgs): NewCluster {
  checkName("--name", cluster.name);
  return { ...cluster, token: cluster.token ?? `after-${randomBytes(6).toString("hex")}` };
}

type Rebuilding = Command<"restore" | "recover" | "recoverInPlace">;

/** Whether the data is a custom state machine's. Rejects the store's flags for such data, so call it before printing a plan. */
async function checkMachine(command: Rebuilding): Promise<boolean> {
  const source = command.kind === "restore" ? command.file : command.directory;
  const isCustom = await holdsCustomMachine(source);
  if (isCustom && (command.bumpRevision ?? 0) > 0)
    throw notTheStore(source, "it has no revisions, so omit --bump-revision and --mark-compacted");
  return isCustom;
}

function bumpOf({ bumpRevision }: Rebuilding, isCustom: boolean): RevisionBump | undefined {
  return isCustom || bumpRevision === 0 ? undefined : new RevisionBump(bumpRevision);
}

async function restore(command: Command<"restore">, host: OfflineHost): Promise<ExitCode> {
  const { file, directory } = command;
  refuseUnlessBackup(file);
  const isCustom = await checkMachine(command);
  const cluster = clusterOf(
    "name" in command.cluster ? command.cluster : { ...command.cluster, ...(await memberOf(file, isCustom)) },
  );
  const bump = bumpOf(command, isCustom);
  const made = await withProgress(host, (progress) =>
    intoNewDirectory(directory, () => restoreDirectory(file, directory, cluster, bump, progress.options)),
  );
  acceptAsIs(directory);
  if (cluster.address === NO_ADDRESS) await recordToken(directory, cluster.token);
  const lines = [
    summaryLine(file, made.backup),
    createdLine(directory, made),
    ...(bump?.lines ?? []),
    ...nextSteps(cluster, directory, isCustom),
  ];
  const backup = backupFacts(file, made.backup);
  report(host, command, lines, { ...clusterFacts(directory, cluster, made), backup, revisionBump: bump?.revisions ?? null });
  return 0;
}

/** The member to restore if the command line names none. */
async function memberOf(file: string, isCustom: boolean): Promise<Pick<NewClusterArgs, "name" | "address">> {
  if (isCustom) throw usage(`${file} holds the data of a custom state machine: specify its member with --name and --cluster`);
  // If the header is unreadable, the full check reports why.
  const { name } = (await readHead(file)) ?? (await checkBackup(file)).head;
  return { name, address: NO_ADDRESS };
}

function createdLine(directory: string, { clusterId, incarnation }: CreatedCluster): string {
  return `${directory}: the only member of the new cluster ${hexadecimal(clusterId)}, with incarnation ${incarnationText(incarnation)}`;
}

async function recover(command: Command<"recover">, host: OfflineHost): Promise<ExitCode> {
  const { directory, into, dropAfter, json = false } = command;
  refuseBackupAsDirectory(directory);
  const cluster = clusterOf(command.cluster);
  const request = { ...cluster, dropAfter };
  const plan = await planRecovery(directory, request);
  const isCustom = await checkMachine(command);
  if (!json) for (const line of planLines(plan, into)) host.print(line);
  const bump = bumpOf(command, isCustom);
  if (!command.yes && !(await agreed(json ? null : host.ask))) {
    host.print("nothing was done");
    return 1;
  }
  const made = await recoverDirectory(directory, into, request, bump);
  acceptAsIs(into);
  const marked =
    made.unmarked === null
      ? `${directory}: unchanged, but marked so that no node starts there (file do-not-start)`
      : `${directory}: could not be marked (${made.unmarked}): make sure that no node starts there again`;
  const lines = [createdLine(into, made), ...(bump?.lines ?? []), marked, ...nextSteps(cluster, into, isCustom)];
  report(host, command, lines, {
    ...clusterFacts(into, cluster, made),
    plan,
    unmarked: made.unmarked,
    revisionBump: bump?.revisions ?? null,
  });
  return 0;
}

async function recoverInPlace(command: Command<"recoverInPlace">, host: OfflineHost): Promise<ExitCode> {
  const { directory, dropAfter, json = false } = command;
  // Other members take their cluster from their options, which would no longer match after the swap. The plan refuses a directory
  // with a marker, which may lack the replica file because a swap was interrupted.
  if (!["replica", BLOCK_PATH].some((file) => existsSync(join(directory, file))))
    throw new Refusal(
      `${directory} is not the data directory of a replica that uses discovery: check the path, or stop the member and omit --in-place`,
    );
  const { request, plan, member } = await planRecoveryInPlace(directory, ({ owner }) => ({
    ...clusterOf({ name: owner?.name ?? FIRST_NAME, address: NO_ADDRESS, token: null, ...command.cluster }),
    dropAfter,
  }));
  const isCustom = await checkMachine(command);
  if (!json) for (const line of planLines(plan, directory)) host.print(line);
  const bump = bumpOf(command, isCustom);
  const failure = await refuseIfLed(command, member);
  if (failure !== null)
    host.warn(
      `could not check whether the cluster has a leader, because ${failure}. Make sure that the quorum is lost: a recovery splits a working cluster`,
    );
  if (!command.yes && !(await agreed(json ? null : host.ask))) {
    host.print("nothing was done");
    return 1;
  }
  // The quorum may have returned during the prompt.
  if (!command.yes) await refuseIfLed(command, member);
  const made = await prepareRecovery(directory, request, bump);
  const lines = [
    ...(bump?.lines ?? []),
    `${directory}: prepared; the next start makes it the only member of the new cluster ${hexadecimal(made.clusterId)}`,
    "  1. restart this replica on the same directory; in a pod, run kill 1, and do not delete the pod",
    "  2. once it is ready, move the other survivors' data aside; empty replicas join it and copy its data",
    ...(isCustom ? [ON_DISK_STEP] : []),
  ];
  report(host, command, lines, {
    ...clusterFacts(directory, request, made),
    plan: made.plan,
    revisionBump: bump?.revisions ?? null,
  });
  return 0;
}

async function agreed(ask: OfflineHost["ask"]): Promise<boolean> {
  if (ask === null)
    throw new CommandFailure(
      "nothing was done: cannot ask for confirmation without a terminal or with --json; pass --yes to proceed",
      2,
    );
  return (await ask("type yes to continue: ")).trim() === "yes";
}

function entriesText(first: number, last: number): string {
  return first === last ? `entry ${first}` : `entries ${first} to ${last}`;
}

function planLines(plan: RecoveryPlan, into: string): readonly string[] {
  const { last, snapshotIndex, knownCommitted, keptUnknown, unsure, dropped, leftBehind } = plan;
  const lines = [
    `This creates a new single-member cluster in ${into} from ${plan.from}.`,
    "",
    `kept:         everything up to entry ${last.index} of term ${last.term}${snapshotIndex === 0 ? "" : ` (up to ${snapshotIndex} as a snapshot)`}`,
    `              known to be committed here: up to ${knownCommitted}`,
  ];
  if (keptUnknown !== null)
    lines.push(
      `kept as well: ${entriesText(keptUnknown.first, keptUnknown.last)}: the lost members may have committed them, so they count as committed from now on,`,
      "              even if they were never acknowledged",
    );
  if (unsure !== null)
    lines.push(
      `CAUTION:      ${entriesText(unsure.first, unsure.last)} may have been overwritten by entries that are lost; kept because of --drop-after`,
    );
  if (dropped !== null)
    lines.push(
      `DROPPED:      ${dropped.last === null ? `whatever came after entry ${dropped.first - 1}` : entriesText(dropped.first, dropped.last)}, ${dropped.committed ? "of which some ARE KNOWN TO BE COMMITTED: acknowledged writes are lost" : "which may have been committed and acknowledged"}`,
    );
  lines.push(
    `may be lost:  any writes after entry ${last.index} that only the other members held. If another directory survives,`,
    "              compare the last entries (quorate log verify): use the one with the higher term or, for equal terms, the higher index",
  );
  if (plan.blocked !== null)
    lines.push(`CAUTION:      it was recovered before (${plan.blocked}): this creates yet another cluster`);
  if (!plan.wasVoter)
    lines.push("CAUTION:      this member did not vote in the old cluster: it may lack what the voters had committed");
  if (leftBehind.length > 0)
    lines.push(
      `left behind:  ${leftBehind.join(", ")}. If they come back, the new cluster rejects them. Do not keep them`,
      "              running: clients that reach them would see the old cluster. Add them again with empty directories",
    );
  lines.push(`cluster id:   ${plan.oldClusterId} becomes ${plan.newClusterId}`, "");
  return lines;
}
