/**
 * Saves every group into a directory (manifest.ts), a few at a time, each through an online backup on one of its replicas.
 *
 * 1. The backup has every write that was acknowledged before it began, or names the groups that it lacks. So it reads the group list
 *    linearizably, and a repetition saves every group again.
 * 2. A complete backup is never overwritten. A repetition of an incomplete one keeps the earlier file of a group that it cannot save.
 * 3. A local backup needs no quorum. It takes each group from the replica with the most up-to-date log. Its last round settles
 *    for an older one, and then lists the group as missing too. It is incomplete if this host's list may lack groups, and never
 *    mistakes a group's absence for its removal.
 */

import { invariant } from "../../../core/invariants.js";
import type { MemberId } from "../../../core/types.js";
import { RaftError } from "../../api/errors.js";
import { Refusal } from "../../api/refusal.js";
import { hexadecimal } from "../../cluster-id.js";
import { refuseLocal } from "../../group/online-backup.js";
import { submitRead } from "../../group/requests.js";
import { GROUP } from "../../log/group-log.js";
import { publish } from "../../log/new-file.js";
import { ifThere, listFolder } from "../../log/read.js";
import { remove, renameDurably, writeSynced } from "../../log/replace-file.js";
import { memberName } from "../../member-id.js";
import { type Disk, DiskError } from "../../ports.js";
import { type Fill, writeBackup } from "../../process/backup-io.js";
import { asError, call, perform, type Task } from "../../task.js";
import type { GroupReport } from "../../wire/host-notes.js";
import { isQuorumOf, laterOf, reportOf } from "../common/group-reports.js";
import {
  type HostView,
  hostsOf,
  hostsText,
  isHostDown,
  listOf,
  ownIdOf,
  placementOf,
  type StartedRoot,
  started,
} from "../common/host-view.js";
import { GroupList } from "../list/group-list.js";
import type { GroupRecord } from "../list/group-record.js";
import type { GroupSurveys, Scope, Survey } from "../locating/group-surveys.js";
import {
  DRAFT,
  encodeManifest,
  failuresText,
  findManifest,
  GROUP_FILE,
  type GroupFailure,
  MANIFEST,
  type Manifest,
  type SavedGroup,
  type StoredManifest,
} from "./manifest.js";
import type { Run } from "./run.js";
import type { Transfers } from "./transfers.js";

const MAX_CONCURRENT = 8;
/** What a run may leave behind if it is killed. */
const TEMPORARY = /^[0-9a-f]{8}-(\d{6,}\.backup\.[0-9a-f]{8}|manifest)\.part$/;

/** The result of `host.backup`. */
export interface ClusterBackup {
  /** The number of groups in the backup. */
  readonly groups: number;
  /** The size of their files. */
  readonly bytes: number;
}

export interface BackupSubject extends HostView {
  readonly surveys: GroupSurveys;
  readonly transfers: Transfers;
  find(name: string): { readonly record: GroupRecord } | null;
}

/** The reports on one group, from the most up-to-date log to the least. */
type Replicas = readonly (readonly [MemberId, GroupReport])[];

export class BackupRun {
  readonly #host: BackupSubject;
  readonly #run: Run;
  readonly #disk: Disk;
  readonly #isLocal: boolean;
  /** Keeps the files of this run apart from those of any other. */
  readonly #prefix: string;
  #files = 0;
  #replicas = new Map<number, [MemberId, GroupReport][]>();
  readonly #saved: SavedGroup[] = [];
  /** The copies from stale replicas, by name. */
  readonly #stale = new Map<string, SavedGroup>();
  /** The hosts that have failed to send a group. They are asked last, or a stalled one would cost a timeout for every group. */
  readonly #suspects = new Set<MemberId>();
  /** Only for a local backup: the list at the end of this host's log. */
  #logged: GroupList | null = null;
  /** Why that list may lack groups. */
  #doubt: string | null = null;
  /** False if a host that is running has missed the latest survey. */
  #hasAllReports = false;
  #isLastRound = false;

  constructor(host: BackupSubject, run: Run, disk: Disk, isLocal: boolean) {
    this.#host = host;
    this.#run = run;
    this.#disk = disk;
    this.#isLocal = isLocal;
    this.#prefix = `${host.root.hostProcess.random.nextUint32().toString(16).padStart(8, "0")}-`;
  }

  /** `parent` is the directory that contains the backup's. */
  *save(parent: Disk): Task<ClusterBackup> {
    const [disk, { root }] = [this.#disk, this.#host];
    const cluster = hexadecimal(root.hostProcess.clusterId);
    const takenAt = root.clock.date?.() ?? "";
    const earlier = yield* findManifest(disk);
    if (earlier !== null && (earlier.missing.length === 0 || earlier.cluster !== cluster))
      throw new Refusal(`${disk.location} already contains a backup, which is never overwritten: choose another directory`);
    // An interrupted run can have left an empty file in the manifest's place.
    const isNameTaken = earlier !== null || (yield* listFolder(disk, "")).includes(MANIFEST);
    const names = yield* this.#readNames();
    if ((yield* ifThere(call<readonly string[]>((done) => disk.list("", done)))) === null) {
      yield* perform((done) => disk.makeDirectory("", done));
      yield* perform((done) => parent.syncDirectory("", done));
    }
    let manifest: Manifest;
    try {
      this.#run.begin("saving", names.length);
      const failures = yield* this.#run.forEach(
        names,
        MAX_CONCURRENT,
        (name) => this.#saveGroup(name),
        (isLast) => this.#findReplicas(isLast),
      );
      const missing = [...failures, ...this.#unknownGroups(), ...this.#unlistedIn(earlier, names)];
      const lacking = new Set(missing.map(({ name }) => name));
      const kept = earlier?.groups.filter(({ name }) => lacking.has(name)) ?? [];
      // A name has one file, and the last one counts.
      const files = new Map([...this.#stale.values(), ...kept, ...this.#saved].map((each) => [each.name, each]));
      manifest = { cluster, takenAt, groups: [...files.values()].sort((a, b) => (a.name < b.name ? -1 : 1)), missing };
      yield* this.#prepare(manifest, earlier);
    } catch (error) {
      yield* this.#removeFiles((file) => file.startsWith(this.#prefix));
      throw error;
    }
    invariant(earlier?.missing.length !== 0, "a complete backup is never overwritten", cluster);
    if (isNameTaken) yield* renameDurably(disk, this.#draft, MANIFEST);
    else if (!(yield* publish(disk, this.#draft, MANIFEST))) throw this.#overtaken();
    const listed = new Set(manifest.groups.map(({ file }) => file));
    yield* this.#removeFiles((file) => !listed.has(file));
    if (manifest.missing.length > 0) throw this.#incomplete(manifest.missing);
    return { groups: listed.size, bytes: manifest.groups.reduce((sum, { bytes }) => sum + bytes, 0) };
  }

  /** A group that is being replaced has no entry for a moment, and after a restart, one can be open before the list has it. */
  *#readNames(): Task<readonly string[]> {
    const { root, groups } = this.#host;
    const consistency = this.#isLocal ? "stale" : "linearizable";
    try {
      yield* this.#run.wait((done) => submitRead(root, consistency, undefined, done));
    } catch (error) {
      if (!(error instanceof RaftError) || error.code !== "timeout") throw error;
      const message = `the list of groups cannot be read: ${error.message} If a majority of the hosts is permanently lost, take a backup with local (--local)`;
      throw new RaftError(error.code, message, error);
    }
    if (this.#isLocal) this.#doubt = doubtOfList(started(root), yield* this.#survey([GROUP]));
    const list = listOf(started(root));
    if (list.reservations.restore !== null && !this.#isLocal)
      throw new Refusal("a restore has not finished, so the backup would lack groups: finish the restore, or cancel it");
    if (this.#isLocal) this.#logged = listAtEndOfLog(started(root));
    const listed = [list, this.#logged ?? list].flatMap((each) => [...each.groups, ...each.reservations.replacements]);
    const records = [...listed, ...Array.from(groups, ({ node }) => node)];
    return [...new Set(records.flatMap(({ name }) => name ?? []))];
  }

  #survey(groups: Scope): Task<Survey> {
    return this.#run.wait((done) => this.#host.surveys.run({ groups, onEnd: (ended) => done(null, ended) }));
  }

  *#findReplicas(isLastRound: boolean): Task<void> {
    const { root } = this.#host;
    const survey = yield* this.#survey("all");
    this.#isLastRound = isLastRound;
    this.#hasAllReports = hostsOf(root).every((id) => survey.has(id) || isHostDown(root, id));
    this.#replicas = new Map();
    for (const [host, reports] of survey)
      for (const report of reports) this.#replicas.getOrInsert(report.group, []).push([host, report]);
    for (const replicas of this.#replicas.values())
      replicas.sort(([, a], [, b]) => b.lastTerm - a.lastTerm || b.lastIndex - a.lastIndex);
  }

  /** Without a quorum, this host's list can lack groups. */
  #unknownGroups(): readonly GroupFailure[] {
    const list = this.#logged;
    if (list === null) return [];
    const isUnknown = (group: number): boolean =>
      !list.has(group) && !list.hasRemoved(group) && this.#host.nodeOf(group) === undefined;
    const unknown = [...this.#replicas].filter(([group]) => isUnknown(group));
    const failures = unknown.map(([group, replicas]) => ({
      name: `#${group}`,
      reason: `this host does not know its name: take the backup on ${hostsText(replicas.map(([host]) => host))}`,
    }));
    if (this.#doubt !== null) failures.push({ name: "#list", reason: this.#doubt });
    const unrestored = { name: "#restore", reason: "a restore has not finished: take its other groups from its own backup" };
    return list.reservations.restore === null ? failures : [...failures, unrestored];
  }

  #unlistedIn(earlier: Manifest | null, names: readonly string[]): readonly GroupFailure[] {
    if (earlier === null || !this.#isLocal) return [];
    const listed = new Set(names);
    const reason = "this host does not list it: take the backup on another host, or use a new directory if it was removed";
    return earlier.groups.filter(({ name }) => !listed.has(name)).map(({ name }) => ({ name, reason }));
  }

  /** Looks the name up for every attempt, because a replacement has another number. A group that has been removed is skipped. */
  *#saveGroup(name: string): Task<void> {
    const list = listOf(started(this.#host.root));
    const latest = this.#logged ?? list;
    const known = [this.#host.find(name)?.record, list.find(name), latest.find(name)].flatMap((each) => each ?? []);
    const isRunning = ({ group }: GroupRecord): boolean =>
      this.#replicas.get(group)?.some(([, report]) => report.isRunning) === true;
    const record = known.sort((a, b) => b.group - a.group).find(isRunning) ?? latest.find(name);
    if (record === null && latest.reservations.find(name)?.isFilled === true) throw new Error("it is being replaced");
    if (record === null) return;
    const replicas = this.#replicas.get(record.group) ?? [];
    let failure = null as Error | null;
    for (const host of this.#sourcesAmong(replicas))
      try {
        const saved = { ...(yield* this.#fetch(record, host)), members: this.#membersAmong(replicas) };
        const ahead = this.#isLocal ? hostsAheadOf(host, replicas) : [];
        if (ahead.length === 0) return void this.#saved.push(saved);
        this.#stale.set(name, saved);
        const why = failure?.message ?? "it is not running";
        failure = new Error(
          `the replica on ${hostsText(ahead)} has a newer log than the one on ${memberName(host)}, but cannot be saved (${why}): restart its host`,
        );
        break;
      } catch (error) {
        // The directory would fail for every other group too.
        if (error instanceof DiskError) this.#run.abort(error);
        failure ??= asError(error);
        this.#suspects.add(host);
        this.#run.check();
      }
    throw failure ?? new Error("none of its replicas is running: start its hosts");
  }

  /** A group without a quorum fails at once, or thousands of them would each wait for a timeout. */
  #sourcesAmong(replicas: Replicas): readonly MemberId[] {
    const running = replicas.filter(([, { isRunning }]) => isRunning).map(([host]) => host);
    const latest = replicas[0]?.[1];
    if (this.#isLocal && !this.#isLastRound)
      return running.filter((host) => this.#hasAllReports && hostsAheadOf(host, replicas).length === 0);
    if (this.#isLocal || latest === undefined) return running;
    if (!isQuorumOf(latest, (host) => running.includes(host))) {
      const absent = hostsText([...latest.voters, ...latest.votersOutgoing].filter((host) => !running.includes(host)));
      throw new Error(
        `it has no quorum without its replicas on ${absent}: start them. If they are permanently lost, take a backup with local (--local)`,
      );
    }
    // This host writes every file, so the other voters take turns at the snapshots.
    const own = ownIdOf(this.#host.root);
    const voters = running.filter((host) => latest.voters.includes(host));
    const others = voters.filter((host) => host !== own);
    const first = latest.group % Math.max(1, others.length);
    const order = [...others.slice(first), ...others.slice(0, first), ...voters.filter((host) => host === own)];
    return order.sort((a, b) => Number(this.#suspects.has(a)) - Number(this.#suspects.has(b)));
  }

  #membersAmong(replicas: Replicas): readonly string[] | null {
    const root = started(this.#host.root);
    const voters = replicas[0]?.[1].voters ?? [];
    const isDefault = placementOf(root) !== null || root.running.raft.configuration.voters.every((id) => voters.includes(id));
    return isDefault ? null : voters.map(memberName);
  }

  *#fetch({ group, name, kind }: GroupRecord, host: MemberId): Task<Omit<SavedGroup, "members">> {
    const run = this.#run;
    const transfer = this.#host.transfers.open(host, this.#isLocal ? "localBackup" : "backup", group, run);
    const fill: Fill = function* (put) {
      for (let isLast = false; !isLast;) {
        const reply = yield* transfer.roundTrip();
        yield* put(reply.data);
        run.advance({ bytes: reply.data.length });
        isLast = reply.isLast;
      }
    };
    this.#files += 1;
    const file = `${this.#prefix}${String(this.#files).padStart(6, "0")}.backup`;
    try {
      const { bytes, checksum } = yield* writeBackup(this.#disk, file, fill);
      return { name, kind: kind ?? null, file, bytes, checksum };
    } finally {
      transfer.close();
    }
  }

  get #draft(): string {
    return `${this.#prefix}${DRAFT}`;
  }

  /** No lock protects the directory, so another run may have finished meanwhile, and removed this one's files. */
  *#prepare(manifest: Manifest, earlier: StoredManifest | null): Task<void> {
    yield* writeSynced(this.#disk, this.#draft, encodeManifest(manifest));
    const present = new Set(yield* listFolder(this.#disk, ""));
    const isUnchanged = (yield* findManifest(this.#disk))?.checksum === earlier?.checksum;
    if (!isUnchanged || !this.#saved.every(({ file }) => present.has(file))) throw this.#overtaken();
    this.#run.check();
  }

  #overtaken(): Refusal {
    return new Refusal(`${this.#disk.location} was changed during the backup: give each backup a directory of its own`);
  }

  /** Never touches a file that no backup has created. One that remains only takes space, so errors are ignored. */
  *#removeFiles(isMeant: (file: string) => boolean): Task<void> {
    try {
      for (const file of yield* listFolder(this.#disk, ""))
        if ((GROUP_FILE.test(file) || TEMPORARY.test(file)) && isMeant(file)) yield* remove(this.#disk, file);
    } catch {
      // See above.
    }
  }

  #incomplete(missing: readonly GroupFailure[]): RaftError {
    const message = `the backup in ${this.#disk.location} lacks ${failuresText(missing)}. Fix the cause, and repeat the backup`;
    return new RaftError("failed", message, { outcome: "executed", retry: "now", reason: "groupsFailed", value: missing });
  }
}

function hostsAheadOf(host: MemberId, replicas: Replicas): readonly MemberId[] {
  const own = replicas.find(([id]) => id === host)?.[1];
  return replicas.filter(([, report]) => own === undefined || laterOf(report, own) !== own).map(([id]) => id);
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
