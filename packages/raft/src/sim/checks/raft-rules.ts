/**
 * Checks the rules of Raft's Figure 3, and what follows from them, over all nodes after every event (docs/internals/invariants.md).
 *
 * - Election Safety: at most one leader is elected in a term.
 * - Log Matching: an entry with the same index and term is the same entry, after the same entry, in every log.
 * - Leader Completeness: a new leader's log holds every entry that was committed in an earlier term.
 * - State Machine Safety: what is committed at an index is the same on every node, and never changes.
 * - Durable commitment: when a leader commits, the entry is of its own term, and durable on a quorum of its configuration.
 * - Nothing goes back: terms never do. Until a restart, neither do commitIndex, lastApplied and the durable log up to
 *   commitIndex. matchIndex never does while the leader leads and the follower does not restart.
 * - Order of indexes: purged ≤ snapshot ≤ applied ≤ commit ≤ last, match < next.
 * - No vote during repair: a node that has lost part of its log neither votes nor campaigns nor leads until it is repaired.
 * - Quorum intersection: each quorum of a configuration intersects each quorum of the previous one.
 * - One change at a time: a leader appends a configuration only when the one before is committed.
 */
import type { Configuration } from "../../core/membership/configuration.js";
import { majority, quorumValue } from "../../core/membership/quorum.js";
import type { Raft } from "../../core/raft.js";
import type { ConfigurationAt } from "../../core/state.js";
import type { Entry, Index, MemberId, Term } from "../../core/types.js";
import { crc32c } from "../../runtime/crc32c.js";
import type { NodeEvent } from "../../runtime/index.js";
import { memberName } from "../../runtime/member-id.js";

interface KnownEntry {
  readonly digest: number;
  readonly previousTerm: Term;
}

interface Committed {
  readonly term: Term;
  readonly digest: number;
}

/** The state of a node at the last check, since its process started. */
interface NodeView {
  readonly raft: Raft;
  /**
   * The cores of earlier processes whose disk has since lost entries. Until the log is repaired, leaders may still count their
   * acknowledgements.
   */
  lost: readonly Raft[];
  /** After a repair, `lost` still applies until the log is durable up to this index. */
  wholeFrom: Index | null;
  /** The process started with less than the node had acknowledged. Leaders learn of it later. */
  readonly fellBack: boolean;
  term: Term;
  commitIndex: Index;
  lastApplied: Index;
  snapshotIndex: Index;
  /** The newest vote and its term. */
  votedIn: Term;
  votedFor: MemberId | null;
  leaderTerm: Term;
  /** matchIndex of each follower, since this node became leader. */
  readonly matchIndex: Map<MemberId, Index>;
  /** Committed entries up to here have been compared. */
  checkedUpTo: Index;
  /**
   * The configuration as of the latest event. Within one step a node may commit under one configuration and end with the next.
   */
  inForce: ConfigurationAt;
}

const NO_DIGEST = -1;

export class RaftRules {
  readonly #complain: (text: string) => never;
  readonly #leaders = new Map<Term, string>();
  readonly #entries = new Map<number, KnownEntry>();
  /** Indexed by log index minus one. */
  readonly #committed: (Committed | null)[] = [];
  #highestCommitted: Index = 0;
  /** For each term that advanced the highest commit index, how far. */
  readonly #committedIn = new Map<Term, Index>();
  /**
   * The latest process of each node. A dead process is kept because its disk still holds its log, and a wiped one because a
   * leader may still count its acknowledgements.
   */
  readonly #nodes = new Map<string, NodeView>();
  /** The same by member id: a node that was wiped and joined again has a new one. */
  readonly #byId = new Map<MemberId, NodeView>();

  constructor(complain: (text: string) => never) {
    this.#complain = complain;
  }

  get highestCommitted(): Index {
    return this.#highestCommitted;
  }

  /** How many nodes lead now, in whatever term. */
  leadersNow(isAlive: (name: string) => boolean): number {
    let count = 0;
    for (const [name, { raft }] of this.#nodes) if (raft.role === "leader" && isAlive(name)) count += 1;
    return count;
  }

  /** A node's core starts with this log. */
  started(name: string, raft: Raft): void {
    const before = this.#nodes.get(name);
    const view: NodeView = {
      raft,
      lost: raft.recovering === null || before === undefined ? [] : [...before.lost, before.raft],
      wholeFrom: null,
      fellBack: raft.recovering !== null,
      term: raft.currentTerm,
      commitIndex: raft.commitIndex,
      lastApplied: raft.lastApplied,
      snapshotIndex: raft.snapshot.lastIncludedIndex,
      votedIn: raft.currentTerm,
      votedFor: raft.votedFor,
      leaderTerm: 0,
      matchIndex: new Map(),
      checkedUpTo: 0,
      inForce: { index: raft.configurationIndex, configuration: raft.configuration },
    };
    this.#nodes.set(name, view);
    this.#byId.set(raft.id, view);
    this.#appended(name, raft, raft.logStart.index + 1, raft.lastLogIndex);
    this.#committedUpTo(name, view, raft.commitIndex, raft.currentTerm);
  }

  event(name: string, event: NodeEvent): void {
    const view = this.#nodes.get(name);
    if (view === undefined) return;
    const { raft } = view;
    switch (event.type) {
      case "roleChanged":
        if (event.role !== "follower" && raft.recovering !== null)
          this.#complain(`${name} is ${event.role} in term ${event.term}, although part of its log is lost`);
        if (event.role === "leader") this.#elected(name, raft, event.term);
        break;
      case "entriesAppended":
      case "entriesRestored":
        this.#appended(name, raft, event.first, event.last);
        break;
      case "recovered":
        view.wholeFrom = event.lastIndex;
        break;
      case "voteCast":
        if (raft.recovering !== null) this.#complain(`${name} votes in term ${event.term}, although part of its log is lost`);
        if (view.votedIn === event.term && view.votedFor !== null && view.votedFor !== event.candidate)
          this.#complain(`${name} voted for ${view.votedFor} and for ${event.candidate} in term ${event.term}`);
        view.votedIn = event.term;
        view.votedFor = event.candidate;
        break;
      case "commitAdvanced":
        if (raft.role === "leader" && raft.currentTerm === event.term)
          this.#leaderCommitted(name, raft, view.inForce.configuration, event.commitIndex);
        this.#committedUpTo(name, view, event.commitIndex, event.term);
        break;
      case "configurationChanged":
        this.#configurationChanged(name, view, event.index);
        break;
      case "durableRegressed":
        return this.#complain(
          `${event.peer} acknowledged index ${event.matchIndex} to ${name}, but its log now ends at ${event.durableIndex}`,
        );
      case "diskWentBack":
        return this.#complain(
          `${name} has forgotten what it acknowledged up to ${event.acknowledged}; its log ends at ${event.lastIndex}`,
        );
      case "appliedDiffers":
        return this.#complain(`${name} finds that ${event.name} applied different entries from ${event.first} to ${event.last}`);
      case "diverged":
        return this.#complain(`${name} finds that the results at ${event.index} differ between ${event.sides.join(" and ")}`);
      case "invariantViolated":
        return this.#complain(`${name} found an invariant violation (${event.invariant}): ${event.detail}`);
      default:
        break;
    }
  }

  /** Called after every step of the node. */
  stepped(name: string): void {
    const view = this.#nodes.get(name);
    if (view === undefined || view.raft.failed) return;
    const { raft } = view;
    if (view.wholeFrom !== null && raft.durableIndex >= view.wholeFrom) view.lost = [];
    if (raft.currentTerm < view.term) this.#complain(`the term of ${name} went back from ${view.term} to ${raft.currentTerm}`);
    if (raft.commitIndex < view.commitIndex)
      this.#complain(`commitIndex of ${name} went back from ${view.commitIndex} to ${raft.commitIndex}`);
    if (raft.lastApplied < view.lastApplied)
      this.#complain(`lastApplied of ${name} went back from ${view.lastApplied} to ${raft.lastApplied}`);
    if (raft.snapshot.lastIncludedIndex < view.snapshotIndex)
      this.#complain(`the snapshot of ${name} went back from ${view.snapshotIndex} to ${raft.snapshot.lastIncludedIndex}`);
    view.term = raft.currentTerm;
    view.commitIndex = raft.commitIndex;
    view.lastApplied = raft.lastApplied;
    view.snapshotIndex = raft.snapshot.lastIncludedIndex;
    if (
      raft.logStart.index > raft.snapshot.lastIncludedIndex ||
      raft.snapshot.lastIncludedIndex > raft.lastApplied ||
      raft.lastApplied > raft.commitIndex ||
      raft.commitIndex > raft.lastLogIndex
    ) {
      this.#complain(
        `${name} has purged ${raft.logStart.index}, snapshot ${raft.snapshot.lastIncludedIndex}, applied ${raft.lastApplied}, commit ${raft.commitIndex}, last ${raft.lastLogIndex}: not in order`,
      );
    }
    if (raft.role === "leader") this.#checkProgress(name, view);
  }

  /** A follower may have restarted: forget what it acknowledged before. */
  peerRestarted(name: string, peer: string): void {
    const view = this.#nodes.get(name);
    for (const id of view?.matchIndex.keys() ?? []) if (memberName(id) === peer) view?.matchIndex.delete(id);
  }

  #checkProgress(name: string, view: NodeView): void {
    const { raft, matchIndex } = view;
    if (view.leaderTerm !== raft.currentTerm) {
      view.leaderTerm = raft.currentTerm;
      matchIndex.clear();
    }
    for (const [peer, progress] of raft.progress) {
      if (progress.matchIndex >= progress.nextIndex)
        this.#complain(`${name} has match ${progress.matchIndex} and next ${progress.nextIndex} for ${memberName(peer)}`);
      const fellBack = this.#nodes.get(memberName(peer))?.fellBack ?? false;
      if (progress.matchIndex < (matchIndex.get(peer) ?? 0) && !fellBack)
        this.#complain(
          `matchIndex of ${memberName(peer)} went back from ${matchIndex.get(peer)} to ${progress.matchIndex} at ${name}`,
        );
      // A removed member that is still being notified starts with no progress if it is added again.
      if (progress.removalNotice !== null) matchIndex.delete(peer);
      else if (progress.matchIndex > 0) matchIndex.set(peer, progress.matchIndex);
    }
  }

  #elected(name: string, raft: Raft, term: Term): void {
    const other = this.#leaders.get(term);
    if (other !== undefined) this.#complain(`${name} and ${other} were both elected in term ${term}`);
    this.#leaders.set(term, name);
    // Check only earlier terms. A candidate may receive its votes late, and become leader of a term after a later leader has
    // already committed entries.
    let index = 0;
    for (const [committedIn, upTo] of this.#committedIn) if (committedIn < term) index = Math.max(index, upTo);
    const committed = this.#committed[index - 1];
    if (committed === undefined || committed === null || index <= raft.snapshot.lastIncludedIndex) return;
    const there = raft.termAt(index);
    if (there !== committed.term)
      this.#complain(
        `${name} was elected in term ${term}, but has ${there === null ? "nothing" : `term ${there}`} at index ${index}, where an entry of term ${committed.term} is committed`,
      );
  }

  #appended(name: string, raft: Raft, first: Index, last: Index): void {
    for (let index = first; index <= last; index += 1) {
      const entry = raft.entryAt(index);
      // Replaced or compacted within the same step.
      if (entry === null) continue;
      const previousTerm = raft.termAt(index - 1);
      const key = entry.term * 2 ** 32 + index;
      const known = this.#entries.get(key);
      const digest = digestOf(entry);
      if (known === undefined) {
        if (previousTerm !== null) this.#entries.set(key, { digest, previousTerm });
      } else if (known.digest !== digest || (previousTerm !== null && known.previousTerm !== previousTerm)) {
        this.#complain(`${name} has a different entry than other nodes at index ${index} of term ${entry.term}`);
      }
    }
  }

  #leaderCommitted(name: string, raft: Raft, configuration: Configuration, index: Index): void {
    const term = raft.termAt(index);
    if (term !== null && term !== raft.currentTerm)
      this.#complain(
        `${name} is the leader in term ${raft.currentTerm} and committed index ${index} of term ${term} by counting replicas`,
      );
    const durable = quorumValue(configuration, (id) => this.#durableAt(id, index, term) ?? 0);
    if (durable < index)
      this.#complain(
        `${name} committed index ${index} of term ${term}, which is durable on only ${configuration.voters.filter((id) => this.#durableAt(id, index, term) !== null).length} of ${configuration.voters.length} voters`,
      );
  }

  /** `index` if the entry is durable on the member's disk, as far as the member has reported; otherwise null. */
  #durableAt(id: MemberId, index: Index, term: Term | null): Index | null {
    const view = this.#byId.get(id);
    return [view?.raft, ...(view?.lost ?? [])].some((raft) => raft?.id === id && holds(raft, index, term)) ? index : null;
  }

  #committedUpTo(name: string, view: NodeView, commitIndex: Index, term: Term): void {
    const { raft } = view;
    const from = Math.max(view.checkedUpTo, raft.logStart.index) + 1;
    view.checkedUpTo = Math.max(view.checkedUpTo, commitIndex);
    for (let index = from; index <= commitIndex; index += 1) {
      const entry = raft.entryAt(index);
      const entryTerm = raft.termAt(index);
      if (entryTerm === null) continue;
      const digest = entry === null ? NO_DIGEST : digestOf(entry);
      const known = this.#committed[index - 1] ?? null;
      if (known === null) this.#committed[index - 1] = { term: entryTerm, digest };
      else if (known.term !== entryTerm || (digest !== NO_DIGEST && known.digest !== NO_DIGEST && known.digest !== digest))
        this.#complain(
          `${name} has term ${entryTerm} committed at index ${index}, where term ${known.term} was committed before`,
        );
      else if (known.digest === NO_DIGEST && digest !== NO_DIGEST) this.#committed[index - 1] = { term: entryTerm, digest };
    }
    if (commitIndex > this.#highestCommitted) {
      for (let index = this.#committed.length; index < commitIndex; index += 1) this.#committed[index] = null;
      this.#highestCommitted = commitIndex;
      this.#committedIn.set(term, commitIndex);
    }
  }

  #configurationChanged(name: string, view: NodeView, index: Index): void {
    const { raft, matchIndex } = view;
    const now = raft.configurationAt(index);
    const before = view.inForce;
    if (now.index !== index) return;
    view.inForce = now;
    // A member that is removed and added again starts with no progress.
    for (const id of matchIndex.keys()) if (!now.configuration.members.some((member) => member.id === id)) matchIndex.delete(id);
    // Truncated, or replaced by a snapshot: no configuration was appended after the one before.
    if (index <= before.index || index <= raft.logStart.index) return;
    if (before.configuration.voters.length > 0 && !quorumsMeet(before.configuration, now.configuration))
      this.#complain(`${name} has a configuration at ${index} whose quorums may not overlap with those of the previous one`);
    if (raft.role === "leader" && raft.termAt(index) === raft.currentTerm && before.index > raft.commitIndex)
      this.#complain(`${name} has appended a configuration at ${index} while the one at ${before.index} is not committed`);
  }
}

function holds(raft: Raft, index: Index, term: Term | null): boolean {
  return index <= raft.snapshot.lastIncludedIndex || (raft.durableIndex >= index && raft.termAt(index) === term);
}

function digestOf(entry: Entry): number {
  return (crc32c(entry.data) ^ entry.type.length) >>> 0;
}

/**
 * Whether every quorum of one configuration intersects every quorum of the other: they share a voter set, or differ by one voter.
 */
function quorumsMeet(one: Configuration, other: Configuration): boolean {
  const sets = (configuration: Configuration): readonly (readonly MemberId[])[] =>
    configuration.votersOutgoing.length === 0 ? [configuration.voters] : [configuration.voters, configuration.votersOutgoing];
  return sets(one).some((left) =>
    sets(other).some((right) => {
      const union = new Set([...left, ...right]);
      return majority(left.length) + majority(right.length) > union.size;
    }),
  );
}
