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
import { URGENT_CALLER } from "../../api/node-call-options.js";
import type { GiveUp } from "../../group/outcomes.js";
import { submitProposal } from "../../group/requests.js";
import type { PeerHello } from "../../ports.js";
import { type Timer, Timers } from "../../timers.js";
import type { StopReport } from "../../wire/notes.js";
import { encodeNote, MAX_REPORTS } from "../../wire/payload.js";
import { electionTimeouts, groupsText, hostsOf, hostsText, listOf, ownIdOf, type Root, started } from "../host-view.js";
import type { GroupRecord } from "../lifecycle/group-files.js";
import type { DurableStops } from "../lifecycle/group-stopper.js";
import { encodeFree, type GroupList } from "./group-list.js";
import { judgeStop, type ReceivedStop, type StopVerdict } from "./removal-verdict.js";

/** All reports are sent and judged again after this many election timeouts, because the hosts may have changed. */
const REPEAT_TIMEOUTS = 10;
const MAX_FREED_AT_ONCE = 1024;
const FORCE_REMOVAL = "removeGroup with force";
const FORCE_REPLACEMENT = "restoreGroup with replace and force";

/** Why a caller has stopped waiting, or null if the group is free. */
export type Interruption = "timeout" | "aborted" | "closed" | null;

interface Waiter {
  readonly group: number;
  readonly timeout: Timer;
  readonly done: (interruption: Interruption) => void;
}

export class Removals {
  readonly #root: Root;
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
  readonly #waiters = new Set<Waiter>();
  /** The `lastRemoval` of the list at the last review. */
  #reviewedThrough: Index = 0;
  readonly #timers: Timers;
  readonly #nextVerdicts: Timer;

  constructor(root: Root, own: DurableStops) {
    this.#root = root;
    this.#own = own;
    this.#timers = new Timers(root.clock);
    this.#nextVerdicts = this.#timers.create();
    root.whenStopped.add(() => {
      for (const waiter of this.#waiters) this.#end(waiter, "closed");
      this.#timers.stop();
    });
  }

  /** This host has stopped further groups. */
  stopped(): void {
    const root = this.#root;
    this.#report([ownIdOf(root), root.running?.raft.leaderId ?? null].filter((id) => id !== null));
  }

  received(from: MemberId, reports: readonly StopReport[]): void {
    const receivedAt = this.#root.clock.now();
    for (const report of reports) {
      const stops = this.#stops.get(report.group) ?? new Map<MemberId, ReceivedStop>();
      if (!stops.has(from)) stops.set(from, { report, receivedAt });
      this.#stops.set(report.group, stops);
      this.#unjudged.add(report.group);
    }
    this.#nextVerdicts.nextTurnIfIdle(() => this.#freeStopped());
  }

  /** Call this after every turn of group 0. */
  review(): void {
    const list = listOf(this.#root);
    if (list === "notStarted" || list.lastRemoval === this.#reviewedThrough) return;
    this.#reviewedThrough = list.lastRemoval;
    for (const waiter of this.#waiters) if (list.hasFreed(waiter.group)) this.#end(waiter, null);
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
      this.#repeatAt = root.clock.now() + electionTimeouts(root, REPEAT_TIMEOUTS);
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
      if (sent < count && this.#send(id, this.#own.after(sent))) this.#sent.set(recipient, count);
    }
    root.hostProcess.flush();
  }

  /** Returns false if the connection has not taken all reports. */
  #send(to: MemberId, all: readonly StopReport[]): boolean {
    if (to === ownIdOf(this.#root)) {
      this.received(to, all);
      return true;
    }
    const { peers } = this.#root.hostProcess;
    const connection = peers.connectionTo(to, "main");
    for (let from = 0; from < all.length; from += MAX_REPORTS) {
      const reports = all.slice(from, from + MAX_REPORTS);
      if (connection === null || !peers.send(connection, encodeNote(0, { kind: "groupsStopped", reports }))) return false;
    }
    return true;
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
    while (stopped.length > 0) this.#free(stopped.splice(0, limit));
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

  /** Waits until a group that is being removed is free. `done` can be called before this returns. */
  whenFreed(group: number, expiresAt: Micros, done: Waiter["done"]): GiveUp {
    const waiter = { group, timeout: this.#timers.create(), done };
    const list = listOf(this.#root);
    this.#waiters.add(waiter);
    if (list !== "notStarted" && list.hasFreed(group)) this.#end(waiter, null);
    else if (this.#root.hasStopped) this.#end(waiter, "closed");
    else waiter.timeout.startAt(expiresAt, () => this.#end(waiter, "timeout"));
    return (code) => this.#end(waiter, code);
  }

  #end(waiter: Waiter, interruption: Interruption): void {
    if (!this.#waiters.delete(waiter)) return;
    waiter.timeout.cancel();
    waiter.done(interruption);
  }

  /** What the removal of a group is waiting for, and what to do about it. */
  obstacleTo(group: number): string {
    const list = listOf(this.#root);
    const record = list === "notStarted" ? undefined : list.removing.get(group);
    const advice = record === undefined ? null : adviceOn([this.#judge()(record)], this.#forcingCall(record));
    return advice ?? this.#root.blocker ?? "it finishes by itself, so wait, or raise timeoutMs";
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
