/**
 * Detects members whose state machines have diverged although their logs are equal (docs/guides/state-machine-interface.md). It
 * only reports: no member can tell which state is the right one.
 *
 * Followers send the leader the checksums of their results, and the leader compares them with its own. It records a mismatch
 * together with every member's checksum at that index, and sends its mismatches to all members. Each can then warn, and the next
 * leader carries on with the same list. A mismatch ends when the checksums of the remaining members are equal, because those that
 * differed were removed, replayed the command with a fixed program, or installed a snapshot. Later results that agree do not end
 * it, because the states may still differ.
 */

import type { Raft } from "../../../core/raft.js";
import type { Index, MemberId } from "../../../core/types.js";
import type { Divergence, NodeEvent } from "../../api/node.js";
import type { CommittedEntry, Results } from "../../api/state-machine.js";
import { memberName } from "../../member-id.js";
import type { DivergenceNote, Mismatch, ResultRun } from "../../wire/notes.js";
import { MAX_MISMATCHES } from "../../wire/notes.js";
import { encodeNote } from "../../wire/payload.js";
import type { GroupContext } from "../context.js";
import { BLOCK_ENTRIES, REMEMBERED_BLOCKS } from "./applied-checksums.js";
import { areComparable, ResultChecksums, UNKNOWN } from "./result-checksums.js";

/** How many runs a leader holds until it has applied their entries itself. Further runs are not compared. */
const MAX_EARLY_RUNS = 4096;

type Context = Pick<GroupContext, "hostProcess" | "number" | "publish">;

export class DivergenceDetection {
  readonly #group: Context;
  readonly #raft: Raft;
  readonly #checksums = new ResultChecksums();
  /** The index up to which the current leader has been sent this node's checksums. */
  #sentThrough: Index = 0;
  #early: { readonly from: MemberId; readonly run: ResultRun }[] = [];
  #mismatches: readonly Mismatch[] = [];

  constructor(group: Context, raft: Raft) {
    this.#group = group;
    this.#raft = raft;
  }

  get divergences(): readonly Divergence[] {
    return this.#mismatches.map(divergenceOf);
  }

  /** Called with the results of every batch, before callers can modify them. */
  applied(commands: readonly CommittedEntry[], results: Results): void {
    this.#checksums.add(commands, results, this.#raft.logStart.index);
    if (this.#early.length > 0) for (const { from, run } of this.#early.splice(0)) this.#compare(from, run);
  }

  /**
   * Sends the leader the checksums that it lacks. They accompany another message, so that they never wake the leader. Unless
   * `evenFew` is set, they wait until there is a block's worth.
   */
  sendChecksums(leader: MemberId, evenFew: boolean): void {
    for (let count = 0; count < REMEMBERED_BLOCKS; count += 1) {
      if (!evenFew && this.#checksums.last - this.#sentThrough < BLOCK_ENTRIES) return;
      const run = this.#checksums.runAfter(this.#sentThrough);
      if (run === null || !this.#send(leader, { kind: "results", run })) return;
      this.#sentThrough = run.first + run.checksums.length - 1;
    }
  }

  received(from: MemberId, note: DivergenceNote): void {
    const raft = this.#raft;
    if (note.kind === "results") return this.#compare(from, note.run);
    if (raft.role === "leader" || note.term < raft.currentTerm) return;
    this.#adopt(note.mismatches);
    // The leader does not remember checksums that matched, so it needs this one again in order to say who agrees with whom.
    for (const mismatch of note.mismatches) this.#report(from, mismatch, this.#checksums.at(mismatch.index));
  }

  /** Notes may have been lost with an earlier connection to this member. */
  connected(member: MemberId): void {
    const raft = this.#raft;
    if (raft.role === "leader") this.#announce(member);
    else if (member === raft.leaderId) this.#sentThrough = 0;
  }

  happened(event: NodeEvent): void {
    const raft = this.#raft;
    if (event.type === "leaderChanged") {
      // The new leader may have restarted with another program, so everything is compared again.
      this.#sentThrough = 0;
      this.#early = [];
      if (raft.role === "leader" && !this.#review(this.#mismatches)) this.#announceToAll();
    } else if (event.type === "configurationCommitted" && raft.role === "leader") {
      if (!this.#review(this.#mismatches) && this.#mismatches.length > 0) this.#announceToAll();
    } else if (event.type === "snapshotRestored") {
      this.#checksums.clear();
      // This node now has the leader's state, and so it is on the leader's side of every mismatch that the snapshot covers.
      const { leaderId } = raft;
      for (const mismatch of this.#mismatches)
        if (leaderId !== null && mismatch.index <= event.lastIncludedIndex)
          this.#report(leaderId, mismatch, checksumOf(mismatch, leaderId));
    }
  }

  #report(leader: MemberId, mismatch: Mismatch, checksum: number): void {
    if (checksum === UNKNOWN || checksum === checksumOf(mismatch, this.#raft.id)) return;
    this.#send(leader, { kind: "results", run: { first: mismatch.index, checksums: [checksum] } });
  }

  // ---- The leader ----

  #compare(from: MemberId, run: ResultRun): void {
    const raft = this.#raft;
    if (raft.role !== "leader") return;
    if (run.first + run.checksums.length - 1 > Math.max(raft.lastApplied, this.#checksums.last)) {
      if (this.#early.length < MAX_EARLY_RUNS) this.#early.push({ from, run });
      return;
    }
    const index = this.#checksums.firstDifference(run);
    if (index === null && this.#mismatches.length === 0) return;
    const reported = (at: Index): number => run.checksums[at - run.first] ?? UNKNOWN;
    const mismatches = this.#mismatches.map((each) => withReport(each, from, reported(each.index)));
    const isKnown = mismatches.some((each) => each.index === index || separates(each, from, raft.id));
    if (index !== null && !isKnown && mismatches.length < MAX_MISMATCHES)
      mismatches.push({ index, reports: [{ member: from, checksum: reported(index) }] });
    this.#review(mismatches);
  }

  /**
   * Adds this node's own checksums, and drops former members and resolved mismatches. If the outcome is new, announces it and
   * returns true.
   */
  #review(mismatches: readonly Mismatch[]): boolean {
    const { id, configuration } = this.#raft;
    const isMember = (member: MemberId): boolean => configuration.members.some((each) => each.id === member);
    const remaining = mismatches
      .map((each) => withReport(each, id, this.#checksums.at(each.index)))
      .map(({ index, reports }) => ({ index, reports: reports.filter(({ member }) => isMember(member)) }))
      .filter(({ reports }) => new Set(reports.map(({ checksum }) => checksum)).size > 1);
    if (isSame(remaining, this.#mismatches)) return false;
    this.#adopt(remaining);
    this.#announceToAll();
    return true;
  }

  #announceToAll(): void {
    const { configuration, id } = this.#raft;
    for (const member of configuration.members) if (member.id !== id) this.#announce(member.id);
  }

  #announce(to: MemberId): void {
    this.#send(to, { kind: "mismatches", term: this.#raft.currentTerm, mismatches: this.#mismatches });
  }

  // ---- Every member ----

  /** Returns false if the note was not sent. */
  #send(to: MemberId, note: DivergenceNote): boolean {
    const { hostProcess, number } = this.#group;
    const { peers } = hostProcess;
    const connection = peers.connectionTo(to, "main");
    return connection !== null && peers.send(connection, encodeNote(number, note));
  }

  #adopt(mismatches: readonly Mismatch[]): void {
    const before = this.divergences;
    this.#mismatches = mismatches;
    const after = this.divergences;
    for (const { index } of before)
      if (after.every((each) => each.index !== index)) this.#group.publish({ type: "divergenceResolved", index });
    for (const divergence of after)
      if (!before.some((each) => isSame(each, divergence))) this.#group.publish({ type: "diverged", ...divergence });
  }
}

function checksumOf({ reports }: Mismatch, id: MemberId): number {
  return reports.find(({ member }) => member === id)?.checksum ?? UNKNOWN;
}

function separates(mismatch: Mismatch, one: MemberId, other: MemberId): boolean {
  const [first, second] = [checksumOf(mismatch, one), checksumOf(mismatch, other)];
  return first !== second && areComparable(first, second);
}

/** Replaces a member's report. A member whose checksum can no longer be compared with the others leaves the mismatch. */
function withReport(mismatch: Mismatch, member: MemberId, checksum: number): Mismatch {
  if (checksum === UNKNOWN || checksum === checksumOf(mismatch, member)) return mismatch;
  const others = mismatch.reports.filter((each) => each.member !== member);
  const isComparable = others.every((each) => areComparable(each.checksum, checksum));
  return { index: mismatch.index, reports: isComparable ? [...others, { member, checksum }] : others };
}

function divergenceOf({ index, reports }: Mismatch): Divergence {
  const sides = new Map<number, string[]>();
  for (const { member, checksum } of reports.toSorted((a, b) => (a.member < b.member ? -1 : 1)))
    sides.getOrInsert(checksum, []).push(memberName(member));
  return { index, sides: [...sides.values()].sort((a, b) => b.length - a.length) };
}

function isSame<Plain>(one: Plain, other: Plain): boolean {
  return JSON.stringify(one) === JSON.stringify(other);
}

/** The warning for a divergence. */
export function describeDivergence({ index, sides }: Divergence): string {
  const names = sides.map((side) => `[${side.join(", ")}]`).join(" and ");
  return `the state machines have diverged: the command at index ${index} had different effects on ${names}, so reads and results now depend on the member. Make the program deterministic and identical on all members, then replace the members that are wrong (see docs/guides/state-machine-interface.md)`;
}
