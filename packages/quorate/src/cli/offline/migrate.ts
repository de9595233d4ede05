/** Runs `import` and `export`. */

import { rm } from "node:fs/promises";
import { importDirectory, loadBackup, loadDirectory, writeBackupFile } from "@quorate/raft";
import { checkName, hexadecimal, incarnationText } from "@quorate/raft/internal";
import { checkBackupTarget } from "@quorate/raft/internal/node";
import { etcdSnapshotChunks } from "../../api/maintenance/etcd-snapshot.js";
import { availableMemory, type MemoryPlan, planMemory } from "../../server/memory/plan.js";
import { contentsOf, exportingToEtcd, type StoreContents } from "../../store/etcd-snapshot/index.js";
import { KvMachine } from "../../store/index.js";
import { shortened } from "../etcd/peers.js";
import { CommandFailure, type ExitCode } from "../failure.js";
import { shellWord } from "../output/advice.js";
import { blobsOf, type Download, download } from "./download.js";
import { readEtcdSnapshot, refuseExisting, refuseUnlessEtcdSnapshot, temporaryName, writeEtcdSnapshot } from "./etcd-file.js";
import { kindOf, refuseUnlessBackup } from "./file-kind.js";
import { type OfflineHost, report } from "./host.js";
import { holdsCustomMachine, notTheStore } from "./machine-kind.js";
import type { ExportCommand, ImportCommand } from "./migrate-commands.js";
import { intoNewDirectory } from "./new-directory.js";
import { megabytes, type ProgressDisplay, withProgress } from "./progress.js";
import { RevisionBump } from "./revision-bump.js";
import { isServer } from "./shared-options.js";

function memoryPlan(limit = Number.POSITIVE_INFINITY): MemoryPlan {
  return planMemory(Math.min(limit, availableMemory()));
}

export async function importSnapshot(given: ImportCommand, host: OfflineHost): Promise<ExitCode> {
  const command = withNodeNames(given);
  const { file, directory, name, cluster, token, skipHashCheck, bumpRevision } = command;
  checkName("--name", name);
  refuseUnlessEtcdSnapshot(file);
  const { maxDataBytes: maxMemoryBytes, quotaBytes } = memoryPlan(command.memoryBytes);
  const bump = bumpRevision === 0 ? null : new RevisionBump(bumpRevision);
  let machine = new KvMachine();
  let warnings: readonly string[] = [];
  const made = await withProgress(host, (progress) => {
    const load = async (): Promise<KvMachine> => {
      ({ machine, warnings } = await readEtcdSnapshot(file, { skipHashCheck, maxMemoryBytes }, progress));
      bump?.change(machine);
      return machine;
    };
    return intoNewDirectory(directory, () => importDirectory(directory, { name, cluster, token }, load, progress.options));
  });
  for (const warning of warnings) host.warn(`${file} ${warning}`);
  if (machine.sizeInBytes > quotaBytes)
    host.warn(
      `the data takes ${megabytes(machine.sizeInBytes)} of memory, more than the default quota here (${megabytes(quotaBytes)}): ` +
        "the cluster may reject writes unless you raise --quota-bytes (quorate etcd: --quota-backend-bytes)",
    );
  const contents = contentsOf(machine);
  const [clusterId, incarnation] = [hexadecimal(made.clusterId), incarnationText(made.incarnation)];
  const lines = [
    `${file}: ${contentsText(contents)}`,
    ...(bump?.lines ?? []),
    `${directory}: member ${name} (${incarnation}) of the new cluster ${clusterId}`,
    ...nextSteps(command),
  ];
  const revisionBump = bump?.revisions ?? null;
  report(host, command, lines, {
    file,
    ...contents,
    directory,
    name,
    cluster,
    clusterToken: token,
    clusterId,
    incarnation,
    revisionBump,
  });
  return 0;
}

/** etcd allows longer names than a Raft node does. `quorate etcd` shortens them in the same way. */
function withNodeNames(command: ImportCommand): ImportCommand {
  const cluster = command.cluster.map(({ name, address }) => ({ name: shortened(name), address }));
  return { ...command, name: shortened(command.name), cluster };
}

function nextSteps({ name, cluster, token, directory }: ImportCommand): readonly string[] {
  const others = cluster.filter((member) => member.name !== name).map((member) => member.name);
  const members = cluster.map((member) => `${member.name}=${member.address}`).join(",");
  const line = (...words: readonly string[]): string => `  quorate ${words.map(shellWord).join(" ")}`;
  return [
    ...(others.length === 0
      ? []
      : [
          `import the same file for ${others.join(", ")}, with the same members and token; the cluster forms once all of them run`,
        ]),
    "start this member with one of these commands, adding your listen addresses and TLS flags; beyond loopback, serve needs peer certificates or --secret-file:",
    line("etcd", "--name", name, "--initial-cluster-state", "existing", "--data-dir", directory),
    line("serve", "--name", name, "--cluster", members, "--join", "--cluster-token", token, "--data", directory),
  ];
}

function contentsText({ revision, compactedRevision, keys, leases, users, roles, authEnabled }: StoreContents): string {
  const history = compactedRevision > 0 ? `history from ${compactedRevision}` : "full history";
  const counts = Object.entries({ key: keys, lease: leases, user: users, role: roles }).map(
    ([noun, count]) => `${count} ${noun}${count === 1 ? "" : "s"}`,
  );
  return `revision ${revision}, ${history}, ${counts.join(", ")}, authentication ${authEnabled ? "enabled" : "disabled"}`;
}

interface Exported {
  readonly bytes: number;
  /** Null if a server did the conversion. */
  readonly contents: StoreContents | null;
}

export async function exportSnapshot(command: ExportCommand, host: OfflineHost): Promise<ExitCode> {
  const { file } = command;
  refuseExisting(file);
  await checkBackupTarget(file);
  const { bytes, contents } = await withProgress(host, (progress) => exportFrom(command, progress));
  const lines = [
    `${file}: an etcd snapshot of ${bytes} bytes${contents === null ? "" : `: ${contentsText(contents)}`}`,
    "restore it for each member of the etcd cluster with etcdutl snapshot restore (etcd 3.4: etcdctl snapshot restore)",
  ];
  report(host, command, lines, { file, bytes, ...contents });
  return 0;
}

async function exportFrom(command: ExportCommand, progress: ProgressDisplay): Promise<Exported> {
  const { source, file, uncommitted } = command;
  if (isServer(command))
    return await download(command, { format: "etcd", product: "snapshot" }, progress, (from) => save(from, file, progress));
  const kind = kindOf(source);
  if (kind === "etcd")
    throw new CommandFailure(`${source} is an etcd snapshot already: restore it with etcdutl snapshot restore`);
  if (kind !== "directory") refuseUnlessBackup(source);
  if (await holdsCustomMachine(source)) throw notTheStore(source, "etcd cannot read it; use quorate backup to copy it");
  if (kind === "directory") {
    const { machine } = await loadDirectory(source, newMachine, { uncommitted, onProgress: progress.onProgress });
    return await convert(machine, file, progress);
  }
  return await convert(await loadBackup(source, newMachine, progress.options), file, progress);
}

/** A server that is too old to convert its data sends a backup, which is converted here. */
async function save({ format, chunks }: Download, file: string, progress: ProgressDisplay): Promise<Exported> {
  if (format === "etcd") return { bytes: await writeEtcdSnapshot(file, chunks, progress), contents: null };
  const backup = temporaryName(file);
  try {
    await writeBackupFile(backup, blobsOf(chunks), progress.options);
    return await convert(await loadBackup(backup, newMachine, progress.options), file, progress);
  } finally {
    await rm(backup, { force: true });
  }
}

function newMachine(): KvMachine {
  return new KvMachine({ maxMemoryBytes: memoryPlan().maxDataBytes });
}

async function convert(machine: KvMachine, file: string, progress: ProgressDisplay): Promise<Exported> {
  const bytes = await writeEtcdSnapshot(file, etcdSnapshotChunks(exportingToEtcd(machine)), progress);
  return { bytes, contents: contentsOf(machine) };
}
