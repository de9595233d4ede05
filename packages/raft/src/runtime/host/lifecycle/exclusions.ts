/**
 * Decides when a former member may delete its data (group-eraser.ts). Its own log cannot tell, because it may have missed or lost the
 * entry that added it again. Only the group's leader can:
 *
 * 1. A replica asks only once it acknowledges nothing more: it is closed, has stopped, or cannot be started.
 * 2. A leader responds only if a quorum has confirmed it since the request arrived, and its latest configuration is committed and
 *    excludes the replica. Its log then has every entry that the replica may have helped to commit, and its end becomes the tombstone
 *    (core/membership/tombstone.ts).
 * 3. The replica discards the response if it has been started since it asked, because it may have acknowledged later entries.
 *
 * Requests are repeated until a leader responds, so a group without one keeps all its copies.
 */

import { isBehind } from "../../../core/membership/tombstone.js";
import type { MemberId, Micros } from "../../../core/types.js";
import type { StateMachine } from "../../api/state-machine.js";
import type { Group } from "../../group/group.js";
import { submitRead } from "../../group/requests.js";
import { nextRequestIdOf } from "../../group/unloading.js";
import type { Exchange, Respond } from "../../process/exchange.js";
import { perform, type Task } from "../../task.js";
import type { ResponseTo } from "../../wire/host-notes.js";
import type { Tombstone } from "../../wire/notes.js";
import { reportOf, reportOfTombstone } from "../common/group-reports.js";
import { electionTimeouts, hostsOf, listOf, ownIdOf, type Root } from "../common/host-view.js";
import { TIMEOUTS } from "../common/timeouts.js";
import type { GroupRecord } from "../list/group-record.js";
import { type EraserParts, eraseGroups } from "./group-eraser.js";
import type { GroupPhases } from "./group-phases.js";
import type { GroupStarter } from "./group-starter.js";
import type { Reopenings } from "./reopenings.js";

/** Each request can wake an idle group. */
const MAX_PER_ROUND = 256;
const MAX_BATCH = 64;

interface Parts<Machine extends StateMachine> extends EraserParts<Machine> {
  readonly root: Root;
  readonly exchange: Exchange;
  readonly phases: GroupPhases;
  readonly reopenings: Reopenings;
  readonly starter: GroupStarter<Machine>;
}

/** A replica that has been silent since the request `firstRequestId`, and still has data. */
interface Candidate {
  readonly firstRequestId: number;
  /** The latest round that included it, or 0. */
  lastRequestId: number;
  /** A leader's response, until a batch takes it. */
  tombstone: Tombstone | null;
  /** Why its last deletion failed. */
  failure: string | null;
}

export class Exclusions<Machine extends StateMachine> {
  readonly #parts: Parts<Machine>;
  #candidates = new Map<number, Candidate>();
  /** The candidates whose deletion can begin, or must be repeated. */
  readonly #due = new Set<number>();
  #nextRoundAt: Micros = 0;
  #isErasing = false;

  constructor(parts: Parts<Machine>) {
    this.#parts = parts;
    parts.exchange.on("excluded", (note, from) => this.#excluded(note, from));
    parts.exchange.serve("exclusionQuery", ({ groups }, respond, from) => {
      for (const group of groups) this.#respond(group, respond, from);
    });
  }

  /** Rule 3. Call this before the group's core starts. */
  resuming(group: number): void {
    this.#candidates.delete(group);
  }

  /** Why the group's data could not be deleted, or null. */
  failureOf(group: number): string | null {
    return this.#candidates.get(group)?.failure ?? null;
  }

  /** Called once per heartbeat interval. */
  tick(): void {
    const { root, clock, local } = this.#parts;
    if (this.#isErasing || local.isStopped) return;
    if (this.#due.size > 0) return this.#startBatch();
    if (clock.now() < this.#nextRoundAt || root.running === null) return;
    this.#nextRoundAt = clock.now() + electionTimeouts(root, TIMEOUTS.exclusionRound);
    const groups = this.#silentGroups();
    if (groups.length === 0) this.#candidates.clear();
    else this.#ask(groups, this.#parts.exchange.newRequestId());
  }

  #excluded(note: ResponseTo<"exclusionQuery">, from: MemberId): void {
    const candidate = this.#candidates.get(note.subject);
    if (candidate === undefined || note.requestId < candidate.firstRequestId || !hostsOf(this.#parts.root).includes(from)) return;
    candidate.tombstone = note.tombstone;
    this.#due.add(note.subject);
  }

  #silentGroups(): readonly number[] {
    const { phases, local } = this.#parts;
    const stopped = [...local.all].filter(({ node }) => node.hasStopped).map(({ record }) => record.group);
    return [...phases.groupsIn("closed", "retrying", "lacksDescriptors", "lacksKind"), ...stopped].filter((group) =>
      this.#isSilent(group),
    );
  }

  /** Rule 1. A group that has nothing left to delete does not count. */
  #isSilent(group: number): boolean {
    const { phases, local } = this.#parts;
    if (local.tombstones.get(group)?.data === "deleted") return false;
    const { is } = phases.of(group);
    if (is === "closed" || is === "retrying" || is === "lacksDescriptors" || is === "lacksKind") return true;
    const hosted = local.get(group);
    return (is === "open" || is === "reopening") && hosted?.state === "open" && hosted.node.hasStopped;
  }

  /** Those that have waited longest come first. */
  #ask(silent: readonly number[], requestId: number): void {
    const { root, exchange, local } = this.#parts;
    const fresh = { firstRequestId: requestId, lastRequestId: 0, tombstone: null, failure: null };
    this.#candidates = new Map(silent.map((group) => [group, this.#candidates.get(group) ?? { ...fresh }]));
    const round = [...this.#candidates].sort(([, a], [, b]) => a.lastRequestId - b.lastRequestId).slice(0, MAX_PER_ROUND);
    const groups: number[] = [];
    for (const [group, candidate] of round) {
      candidate.lastRequestId = requestId;
      if (local.tombstones.get(group)?.data === "obsolete") this.#due.add(group);
      else groups.push(group);
    }
    if (groups.length === 0) return;
    for (const id of hostsOf(root)) if (id !== ownIdOf(root)) exchange.send(id, { kind: "exclusionQuery", requestId, groups });
  }

  /** Rule 2. */
  #respond(group: number, respond: Respond<"exclusionQuery">, to: MemberId): void {
    const node = this.#parts.local.get(group)?.node;
    if (node === undefined || tombstoneFor(to, node) === null) return;
    const term = node.running?.raft.currentTerm;
    submitRead(node, "linearizable", undefined, (error) => {
      // After an election, another leader may have confirmed the read.
      const tombstone = error === null && node.running?.raft.currentTerm === term ? tombstoneFor(to, node) : null;
      if (tombstone !== null) respond({ subject: group, tombstone });
    });
  }

  #startBatch(): void {
    const { root, starter, local } = this.#parts;
    const list = listOf(root);
    const groups = [...this.#due].slice(0, MAX_BATCH);
    for (const group of groups) this.#due.delete(group);
    const records = groups.flatMap((group) => (list === "notStarted" ? undefined : list.get(group)) ?? []);
    this.#isErasing = true;
    const ended = (error: Error | null): void => {
      this.#isErasing = false;
      if (error !== null && !local.isStopped) for (const record of records) this.#failed(record, error);
    };
    starter.runBatch(records, () => this.#eraseBatch(records), ended);
  }

  *#eraseBatch(records: readonly GroupRecord[]): Task<void> {
    const { phases } = this.#parts;
    for (const record of records) yield* this.#accept(record);
    const closed = records.filter(({ group }) => phases.of(group).is === "closed");
    const failures = yield* eraseGroups(this.#parts, closed, "staysClosed");
    for (const record of closed) {
      const failure = failures.get(record.group);
      if (failure !== undefined) this.#failed(record, failure);
    }
  }

  /** Closes the group for good. If a leader adds this host again from now on, the start of the group finishes the deletion first. */
  *#accept({ group }: GroupRecord): Task<void> {
    const { phases, local, reopenings, hostProcess } = this.#parts;
    const candidate = this.#candidates.get(group);
    const tombstone = candidate?.tombstone ?? null;
    if (candidate === undefined || tombstone === null || local.isStopped || !this.#isSilent(group)) return;
    candidate.tombstone = null;
    const hosted = local.get(group);
    const own = phases.closedReportOf(group) ?? (hosted === undefined ? null : reportOf(hosted.node));
    // Only a leader whose disk was rolled back can lack what this replica has. Its copy may then be the better one.
    if (own !== null && isBehind(tombstone.last, { index: own.lastIndex, term: own.lastTerm })) return;
    local.tombstones.set(group, { ...tombstone, data: "obsolete" });
    phases.enter(group, { is: "closed", report: reportOfTombstone(group, tombstone) });
    reopenings.forget(group);
    if (hosted === undefined) return;
    local.forget(hosted);
    yield* perform((done) => hosted.node.close(() => done(null)));
    hostProcess.directory?.closeGroup(group, nextRequestIdOf(hosted.node));
  }

  #failed({ group, name }: GroupRecord, { message }: Error): void {
    const candidate = this.#candidates.get(group);
    if (candidate === undefined || candidate.failure === message) return;
    candidate.failure = message;
    this.#parts.root.warning(`the data of group "${name}", which has left this host, cannot be deleted: ${message}; retrying`);
  }
}

/**
 * Null unless this node leads, and has committed the member's removal. A leader keeps a member's progress while it is listed, and
 * while it is being told of its removal, when further messages would only reopen its replica.
 */
function tombstoneFor(member: MemberId, { isUp, running }: Group): Tombstone | null {
  if (!isUp || running?.raft.role !== "leader") return null;
  const { configuration, configurationIndex, commitIndex, progress, lastLogIndex, lastLogTerm } = running.raft;
  if (configurationIndex > commitIndex || progress.has(member)) return null;
  return { configuration, last: { index: lastLogIndex, term: lastLogTerm } };
}
