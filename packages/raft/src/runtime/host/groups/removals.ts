/**
 * Finishes the removals that the group list has begun. The promise: a group's name is freed, and its data deleted, only once the group
 * can no longer acknowledge a write or serve a lease read.
 *
 * Each host stops the group for good (../lifecycle/group-stopper.ts), and reports that. The leader of group 0 judges the reports
 * (removal-verdict.ts), and frees the group. The caller only waits, because it may crash, or be a part of the group itself.
 *
 * Reports go to the leader at once. If the group is not free by the next heartbeat, they go to all hosts, so that any of them can take
 * over as the leader, or say what the removal is waiting for.
 */

import { isPlaceholder } from "../../../core/membership/configuration.js";
import type { Index, MemberId, Micros } from "../../../core/types.js";
import type { RaftError } from "../../api/errors.js";
import { URGENT_CALLER } from "../../api/node-call-options.js";
import { submitProposal } from "../../group/requests.js";
import type { PeerHello } from "../../ports.js";
import type { AbortableCall, Interruption, Listeners } from "../../process/abortable-call.js";
import { notify } from "../../process/abortable-call.js";
import type { Exchange } from "../../process/exchange.js";
import type { Task } from "../../task.js";
import type { Timer } from "../../timers.js";
import type { StopReport } from "../../wire/host-notes.js";
import { MAX_REPORTS } from "../../wire/host-notes.js";
import {
  chunksOf,
  electionTimeouts,
  groupsText,
  hostsOf,
  hostsText,
  listOf,
  ownIdOf,
  type Root,
  started,
} from "../common/host-view.js";
import { TIMEOUTS } from "../common/timeouts.js";
import type { DurableStops } from "../lifecycle/group-stopper.js";
import { encodeFree, type GroupList } from "../list/group-list.js";
import type { GroupRecord } from "../list/group-record.js";
import { judgeStop, type ReceivedStop, type StopVerdict } from "./removal-verdict.js";

const MAX_FREED_AT_ONCE = 1024;
const FORCE_REMOVAL = "removeGroup with force";
const FORCE_REPLACEMENT = "restoreGroup with replace and force";

export class Removals {
  readonly #root: Root;
  readonly #exchange: Exchange;
  readonly #own: DurableStops;
  /** The reports on each group, by host. */
  readonly #stops = new Map<number, Map<MemberId, ReceivedStop>>();
  /** The groups that this host has to judge whenever it leads. */
  readonly #unjudged = new Set<number>();
  /** The groups for which a command is in flight. */
  readonly #freeing = new Set<number>();
  /** How many of this host's reports were sent on each connection. This host is its own recipient, under the key `#root`. */
  #sent = new WeakMap<PeerHello | Root, number>();
  #repeatAt: Micros = 0;
  readonly #onFreed: Listeners = new Set();
  /** The `lastRemoval` of the list at the last review. */
  #reviewedThrough: Index = 0;
  readonly #nextVerdicts: Timer;

  constructor(root: Root, exchange: Exchange, own: DurableStops) {
    this.#exchange = exchange;
    this.#root = root;
    this.#own = own;
    this.#nextVerdicts = root.timers.create();
    exchange.on("groupsStopped", ({ reports }, from) => this.#received(from, reports));
  }

  /** This host has stopped further groups. */
  stopped(): void {
    const root = this.#root;
    this.#report([ownIdOf(root), root.running?.raft.leaderId ?? null].filter((id) => id !== null));
  }

  #received(from: MemberId, reports: readonly StopReport[]): void {
    const receivedAt = this.#root.clock.now();
    for (const report of reports) {
      this.#stops.getOrInsertComputed(report.group, () => new Map()).getOrInsert(from, { report, receivedAt });
      this.#unjudged.add(report.group);
    }
    this.#nextVerdicts.nextTurnIfIdle(() => this.#freeStopped());
  }

  /** Call this after every turn of group 0. */
  review(): void {
    const list = listOf(this.#root);
    if (list === "notStarted" || list.lastRemoval === this.#reviewedThrough) return;
    this.#reviewedThrough = list.lastRemoval;
    notify(this.#onFreed);
  }

  /** Called once per heartbeat interval. */
  tick(): void {
    const root = this.#root;
    const list = listOf(root);
    if (list === "notStarted") return;
    for (const group of this.#stops.keys()) {
      if (!list.hasFreed(group)) continue;
      this.#stops.delete(group);
      this.#unjudged.delete(group);
    }
    if (list.removing.size === 0) return;
    if (root.clock.now() >= this.#repeatAt) {
      this.#repeatAt = root.clock.now() + electionTimeouts(root, TIMEOUTS.stopReportRepeat);
      this.#sent = new WeakMap();
    }
    this.#report(hostsOf(root));
    this.#freeStopped();
  }

  #report(hosts: readonly MemberId[]): void {
    const root = this.#root;
    const { count } = this.#own;
    for (const id of hosts) {
      const recipient = id === ownIdOf(root) ? root : root.hostProcess.peers.helloOf(id);
      if (recipient === null) continue;
      const sent = this.#sent.get(recipient) ?? 0;
      if (sent >= count) continue;
      const notes = chunksOf(this.#own.after(sent), MAX_REPORTS).map((reports) => ({ kind: "groupsStopped", reports }) as const);
      if (this.#exchange.send(id, ...notes)) this.#sent.set(recipient, count);
    }
  }

  #freeStopped(): void {
    const root = this.#root;
    const list = listOf(root);
    if (list === "notStarted" || root.running?.raft.role !== "leader") return;
    const judge = this.#judge();
    const stopped: number[] = [];
    for (const group of this.#unjudged) {
      const record = list.removing.get(group);
      if (record === undefined || this.#freeing.has(group)) continue;
      const { is } = judge(record);
      if (is === "stopped") stopped.push(group);
      // Any other verdict changes only with a further report.
      else if (is !== "leased") this.#unjudged.delete(group);
    }
    const limit = Math.min(MAX_FREED_AT_ONCE, Math.ceil(root.options.maxEntryBytes / 8));
    for (const groups of chunksOf(stopped, limit)) this.#free(groups);
  }

  /** After a failure, the groups are still `#unjudged`, so the next tick repeats it. */
  #free(groups: readonly number[]): void {
    for (const group of groups) this.#freeing.add(group);
    const settle = (): void => {
      for (const group of groups) this.#freeing.delete(group);
    };
    submitProposal(this.#root, encodeFree(groups), undefined, settle, URGENT_CALLER);
  }

  #judge(): (record: GroupRecord) => StopVerdict {
    const root = this.#root;
    const hosts = hostsOf(root).filter((id) => !isPlaceholder(id));
    const promisesExpiredBy = root.clock.now() - electionTimeouts(root, 1);
    return (record) => judgeStop({ record, stops: this.#stops.get(record.group) ?? new Map(), hosts, promisesExpiredBy });
  }

  /** Waits until a group that is being removed is free. `failure` turns the reason for giving up into the caller's error. */
  *whenFreed(call: AbortableCall, group: number, failure: (code: Interruption | "closed", why: string) => RaftError): Task<void> {
    const root = started(this.#root);
    const isFree = (): boolean => listOf(root).hasFreed(group);
    const explain = (cause: Interruption): RaftError =>
      failure(cause, cause === "timeout" ? this.#obstacleTo(group) : "the signal was aborted, but the removal continues");
    yield* call.until(() => isFree() || root.hasStopped, [this.#onFreed, root.whenStopped], { explain });
    if (!isFree()) throw failure("closed", "this host has stopped, but the removal continues");
  }

  /** What the removal of a group is waiting for, and what to do about it. */
  #obstacleTo(group: number): string {
    const list = listOf(this.#root);
    const record = list === "notStarted" ? undefined : list.removing.get(group);
    const advice = record === undefined ? null : adviceOn([this.#judge()(record)], this.#forcingCall(record));
    return advice ?? this.#root.obstacle ?? "it finishes by itself, so wait, or raise timeoutMs";
  }

  /** `removeGroup` would also remove the replacement. */
  #forcingCall({ name }: GroupRecord): string {
    return listOf(started(this.#root)).reservations.find(name)?.isFilled === true ? FORCE_REPLACEMENT : FORCE_REMOVAL;
  }

  /** The warnings about the removals that have waited for an election timeout. */
  get warnings(): readonly string[] {
    const list = listOf(this.#root);
    if (list === "notStarted") return [];
    const judge = this.#judge();
    const overdue = this.#overdueIn(list).map((record) => ({
      name: record.name,
      verdict: judge(record),
      call: this.#forcingCall(record),
    }));
    return ["waiting", "lost"].flatMap((kind) =>
      [FORCE_REMOVAL, FORCE_REPLACEMENT].flatMap((forcing) => {
        const some = overdue.filter(({ verdict, call }) => verdict.is === kind && call === forcing);
        const advice = adviceOn(
          some.map(({ verdict }) => verdict),
          forcing,
        );
        return advice === null ? [] : `the removal of ${groupsText(some.map(({ name }) => name))} has not finished: ${advice}`;
      }),
    );
  }

  #overdueIn(list: GroupList): readonly GroupRecord[] {
    const root = this.#root;
    const before = root.clock.now() - electionTimeouts(root, 1);
    const isOverdue = (group: number): boolean =>
      [...(this.#stops.get(group)?.values() ?? [])].some(({ receivedAt }) => receivedAt <= before);
    return [...list.removing.values()].filter(({ group }) => isOverdue(group));
  }
}

/** The harmless remedy comes first. Null if the verdicts need none. */
function adviceOn(verdicts: readonly StopVerdict[], forcing: string): string | null {
  const hosts = new Set(verdicts.flatMap((verdict) => (verdict.is === "waiting" ? verdict.hosts : [])));
  if (hosts.size > 0)
    return `it is waiting for ${hostsText(hosts)}. Start these hosts, or check their connections and disks, and it finishes by itself. Only if they are permanently lost, call ${forcing}`;
  if (!verdicts.some(({ is }) => is === "lost")) return null;
  const voters = new Set(verdicts.flatMap((verdict) => (verdict.is === "lost" ? verdict.voters : [])));
  // A stand-in has no name.
  const names = hostsText(voters).replace(/^, /, "") || "the host that was restoring it";
  return `voters that were removed from the cluster (${names}) may still be serving. Shut them down, and then call ${forcing}`;
}
