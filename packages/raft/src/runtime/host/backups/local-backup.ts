/**
 * Saves what the running hosts have, without a quorum. It takes each group from the replica with the most up-to-date log. Its last round
 * settles for an older one, and then lists the group as missing too. It is incomplete if this host's list may lack groups, and never
 * mistakes a group's absence for its removal.
 */
import type { MemberId } from "../../../core/types.js";
import { refuseLocal } from "../../group/online-backup.js";
import { submitRead } from "../../group/requests.js";
import { GROUP } from "../../log/group-log.js";
import { memberName } from "../../member-id.js";
import type { Task } from "../../task.js";
import { laterOf, reportOf } from "../common/group-reports.js";
import { hostsText, listOf, type StartedRoot, started } from "../common/host-view.js";
import { GroupList } from "../list/group-list.js";
import type { Survey } from "../locating/group-surveys.js";
import type { GroupFailure, Manifest, SavedGroup } from "./manifest.js";
import type { Reports } from "./replicas.js";
import { MAX_CONCURRENT, namesIn, recordOf, type Saved, type Saving, saveFromAny } from "./saving.js";

/** Waits until this host has replayed its list. */
export function readOwnList({ host, run }: Pick<Saving, "host" | "run">): Task<GroupList> {
  return run.wait((done) => submitRead(host.root, "stale", undefined, done));
}

/** Call `readOwnList` first. */
export function* saveLocally(saving: Saving): Task<Saved> {
  const { host, run, replicas, directory } = saving;
  const root = started(host.root);
  const doubt = doubtOfList(root, yield* replicas.ask([GROUP]));
  const logged = listAtEndOfLog(root);
  const names = namesIn(host, [listOf(root), logged]);
  const [groups, stale] = [[] as SavedGroup[], new Map<string, SavedGroup>()];
  let isLastRound = false;

  function* save(name: string): Task<void> {
    const record = recordOf(saving, name, logged);
    if (record === null) return;
    const reports = replicas.of(record.group);
    const isNewest = (id: MemberId): boolean => replicas.hasAllReports && hostsAheadOf(id, reports).length === 0;
    const sources = replicas.runningOf(record.group).filter((id) => isLastRound || isNewest(id));
    const { saved, host: source, failure } = yield* saveFromAny(saving, record, sources, "localBackup");
    const ahead = hostsAheadOf(source, reports);
    if (ahead.length === 0) return void groups.push(saved);
    stale.set(name, saved);
    throw new Error(
      `the replica on ${hostsText(ahead)} has a newer log than the one on ${memberName(source)}, but cannot be saved (${failure?.message ?? "it is not running"}): restart its host`,
    );
  }

  run.begin("saving", names.length);
  const failures = yield* run.forEach(names, MAX_CONCURRENT, save, (isLast) => {
    isLastRound = isLast;
    return replicas.survey();
  });
  const missing = [...failures, ...unknownGroups(saving, logged, doubt), ...unlistedIn(directory.earlier, names)];
  return { groups, stale: [...stale.values()], missing, isCut: false };
}

/** Without a quorum, this host's list can lack groups. */
function unknownGroups({ host, replicas }: Saving, list: GroupList, doubt: string | null): readonly GroupFailure[] {
  const isUnknown = (group: number): boolean => !list.has(group) && !list.hasRemoved(group) && host.nodeOf(group) === undefined;
  const failures = [...replicas.groups].filter(isUnknown).map((group) => ({
    name: `#${group}`,
    reason: `this host does not know its name: take the backup on ${hostsText(replicas.of(group).map(([id]) => id))}`,
  }));
  if (doubt !== null) failures.push({ name: "#list", reason: doubt });
  const unrestored = { name: "#restore", reason: "a restore has not finished: take its other groups from its own backup" };
  return list.reservations.restore === null ? failures : [...failures, unrestored];
}

function unlistedIn(earlier: Manifest | null, names: readonly string[]): readonly GroupFailure[] {
  const listed = new Set(names);
  const reason = "this host does not list it: take the backup on another host, or use a new directory if it was removed";
  return earlier?.groups.filter(({ name }) => !listed.has(name)).map(({ name }) => ({ name, reason })) ?? [];
}

function hostsAheadOf(host: MemberId, reports: Reports): readonly MemberId[] {
  const own = reports.find(([id]) => id === host)?.[1];
  return reports.filter(([, report]) => own === undefined || laterOf(report, own) !== own).map(([id]) => id);
}

/** `survey` has the other hosts' reports on group 0. */
function doubtOfList(root: StartedRoot, survey: Survey): string | null {
  const own = reportOf(root);
  const ahead = [...survey].filter(([, [report]]) => laterOf(report, own) !== own).map(([host]) => host);
  if (ahead.length === 0) return refuseLocal(root)?.message ?? null;
  return `this host's list of groups is out of date: take the backup on ${hostsText(ahead)}`;
}

/** Without a leader, a host does not know which of its entries are committed, least of all after a restart. */
function listAtEndOfLog(root: StartedRoot): GroupList {
  const { raft } = root.running;
  const list = new GroupList();
  for (const chunk of listOf(root).snapshot()) list.restore(chunk);
  for (let index = raft.lastApplied + 1; index <= raft.lastLogIndex; index += 1) {
    const entry = raft.entryAt(index);
    if (entry?.type === "command") list.apply([entry]);
  }
  return list;
}
