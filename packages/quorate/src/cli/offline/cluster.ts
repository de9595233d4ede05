/**
 * The commands that back up and restore the groups of running hosts. The host that they connect to does the work, and reads or writes
 * the files itself. It stops when the command is interrupted.
 */
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import type { BackupProgress, GroupFailure } from "@quorate/raft";
import { type ControlReply, type ControlRequest, type GroupsFailed, printable, type SocketMethods } from "@quorate/raft/internal";
import { checkClusterBackup, isConsistentBackup } from "@quorate/raft/internal/node";
import { hasLiveNode } from "../../embedded/attach.js";
import { failureOf } from "../calls/call-failure.js";
import { NodeClient } from "../calls/node-client.js";
import { CommandFailure, type ExitCode, usage } from "../failure.js";
import { type OfflineCommand, STANDARD_OUTPUT } from "./commands.js";
import { type OfflineHost, report } from "./host.js";
import { megabytes, type ProgressDisplay, withProgress } from "./progress.js";

type Command<Kind extends OfflineCommand["kind"]> = Extract<OfflineCommand, { readonly kind: Kind }>;

const NO_CUT =
  "is not a consistent cut: each group was saved at its own moment, so a restore can lose or repeat messages between groups";

/** Whether a backup is meant for all groups of a running host. */
export function isOfCluster({ directory, group }: Command<"backup">): boolean {
  return directory !== undefined && group === undefined && existsSync(join(directory, "groups"));
}

export async function backUpCluster(command: Command<"backup">, host: OfflineHost): Promise<ExitCode> {
  const { file, keep, local = false, directory = "" } = command;
  if (file === STANDARD_OUTPUT || keep !== undefined)
    throw usage(
      `the backup of all groups is a directory, so it cannot use ${keep === undefined ? "standard output" : "--keep"}: name a new directory, or add --group`,
    );
  const request = { method: "backupCluster", args: [resolve(file)], options: { local } } as const;
  const result = await callHost(directory, request, "repeat the command", host);
  if ("failures" in result) return fail(command, result, host);
  const facts = { directory: file, ...result, consistent: await noteIfNoCut(file, host) };
  report(host, command, [`${file}: saved ${countOf(result.groups)}, ${megabytes(result.bytes)}`], facts);
  return 0;
}

export async function checkCluster(command: Command<"check">, host: OfflineHost): Promise<ExitCode> {
  const { file } = command;
  const { failures, ...facts } = await withProgress(host, (progress) => checkClusterBackup(file, shownOn(progress)));
  if (failures.length > 0) return fail(command, { message: `${file} is incomplete`, failures }, host);
  await noteIfNoCut(file, host);
  const { groups, bytes, clusterId, takenAt } = facts;
  const line = `${file}: intact, ${countOf(groups)}, ${megabytes(bytes)}; from cluster ${clusterId}, taken ${takenAt}`;
  report(host, command, [printable(line)], { directory: file, ...facts });
  return 0;
}

export async function restoreCluster(command: Command<"restoreCluster">, host: OfflineHost): Promise<ExitCode> {
  const { file, directory, force } = command;
  const request = { method: "restoreCluster", args: [resolve(file)], options: { force } } as const;
  const result = await callHost(directory, request, "repeat the command, through any host", host);
  if ("failures" in result) return fail(command, result, host);
  await noteIfNoCut(file, host);
  const { groups, restored, removed, skipped } = result;
  const earlier = restored < groups ? `, of which an earlier run had restored ${groups - restored}` : "";
  const lines = [
    ...skipped.map((failure) => `skipped ${lineOf(failure)}`),
    ...removed.map((name) => `${printable(JSON.stringify(name))} has been removed since: quorate group restore brings it back`),
    `${file}: restored ${countOf(groups)}${earlier}`,
  ];
  report(host, command, lines, { directory: file, ...result });
  return 0;
}

export async function cancelRestore(command: Command<"cancelRestore">, host: OfflineHost): Promise<ExitCode> {
  await callHost(command.directory, { method: "cancelRestore" }, "repeat the command", host);
  report(host, command, ["no restore is in progress, and groups can be created; restored groups remain"], { cancelled: true });
  return 0;
}

export async function restoreGroup(command: Command<"restoreGroup">, host: OfflineHost): Promise<ExitCode> {
  const { group, file, directory, replace, force } = command;
  if (!existsSync(file)) throw new CommandFailure(`${file}: there is no such file or directory: check the path`);
  const request = { method: "restoreGroup", args: [group, resolve(file)], options: { replace, force } } as const;
  const result = await callHost(directory, request, "the group is either unchanged or restored", host);
  host.inform("the other groups were not rolled back, so messages to and from this one since the backup may be lost or repeated");
  report(host, command, [printable(`${group} has been restored, and runs on ${result.voters.join(", ")}`)], { group, ...result });
  return 0;
}

/** Resolves with whether the backup is a consistent cut, or with null if only the host can read it. */
async function noteIfNoCut(directory: string, host: OfflineHost): Promise<boolean | null> {
  const isCut = await isConsistentBackup(directory);
  if (isCut === false) host.inform(printable(`${directory} ${NO_CUT}`));
  return isCut;
}

async function callHost<Method extends keyof SocketMethods>(
  directory: string,
  request: ControlRequest<Method>,
  aftermath: string,
  host: OfflineHost,
): Promise<SocketMethods[Method]> {
  if (!(await hasLiveNode(directory)))
    throw new CommandFailure(
      `no host is running in ${directory}: start the hosts, and pass the data directory of one with --data (docs/guides/disaster.md)`,
    );
  return await withProgress(host, async (progress) => {
    progress.aftermath = aftermath;
    const show = shownOn(progress);
    let hasOpened = false;
    const onItem = ({ item }: ControlReply): void => {
      if (!hasOpened && (item as BackupProgress).activity === "restoring") {
        hasOpened = true;
        progress.clear();
        host.inform("the restore has opened, so clients may connect: until it has finished, nobody else can create groups");
      }
      show(item as BackupProgress);
    };
    try {
      // An interruption throws in the callback, or else ends the process. Either closes the socket, which stops the host's call.
      return await progress.unlessInterrupted(new NodeClient(directory).run(request, onItem));
    } catch (error) {
      throw failureOf(error, directory);
    }
  });
}

function shownOn(display: ProgressDisplay): (progress: BackupProgress) => void {
  return ({ activity, done, groups, bytes }) =>
    display.show(() => `${activity}: ${done} of ${countOf(groups)}${bytes > 0 ? `, ${megabytes(bytes)}` : ""}`);
}

/** Names every group, although the message has only a few. */
function fail(command: { readonly json?: boolean }, { message, failures }: GroupsFailed, host: OfflineHost): never {
  report(host, command, failures.map(lineOf), { failures });
  throw new CommandFailure(message);
}

function lineOf({ name, reason }: GroupFailure): string {
  return printable(`${JSON.stringify(name)}: ${reason}`);
}

function countOf(groups: number): string {
  return groups === 1 ? "1 group" : `${groups} groups`;
}
