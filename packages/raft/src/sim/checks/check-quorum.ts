/**
 * Checks Check-quorum from the outside: a leader that has not heard from a majority of the voters for three election timeouts
 * must have stepped down (dissertation section 6.2; docs/internals/invariants.md). Every delivered message counts, whatever the
 * core does with it. Part of a message counts too, but only for a limited time after a complete one.
 */
import { quorumValue } from "../../core/membership/quorum.js";
import type { Raft } from "../../core/raft.js";
import type { Micros } from "../../core/types.js";
import { memberName } from "../../runtime/member-id.js";
import { nameAt, type Observer } from "../cluster.js";
import type { Coverage } from "../reports/coverage.js";

/** A leader steps down after one election timeout. The margin allows for simulated clocks, which run up to 1.7 times slower. */
const MAX_SILENT_TIMEOUTS = 3;
/** The core allows ten, and this margin is for clocks that are up to a tenth slower. */
const MAX_PARTIAL_TIMEOUTS = 11;

export interface CheckQuorumOptions {
  readonly coverage: Coverage;
  readonly complain: (text: string) => never;
  readonly now: () => Micros;
  /** The election timeout of the node with this name. */
  readonly electionMicros: (name: string) => Micros;
}

interface Leading {
  readonly raft: Raft;
  readonly term: number;
  /** When the leader last heard from each member, by name. Never before `since`. */
  readonly contacts: Map<string, Micros>;
  readonly partial: Map<string, Micros>;
  since: Micros;
  steppedAt: Micros;
}

export function watchCheckQuorum({ coverage, complain, now, electionMicros }: CheckQuorumOptions): Observer {
  const cores = new Map<string, Raft>();
  const leading = new Map<string, Leading>();

  function leadingOf(name: string): Leading | null {
    const raft = cores.get(name);
    if (raft === undefined || raft.failed || raft.role !== "leader") {
      leading.delete(name);
      return null;
    }
    const known = leading.get(name);
    if (known?.raft === raft && known.term === raft.currentTerm) return known;
    const begun: Leading = {
      raft,
      term: raft.currentTerm,
      contacts: new Map(),
      partial: new Map(),
      since: now(),
      steppedAt: now(),
    };
    leading.set(name, begun);
    return begun;
  }

  return {
    started: (name, raft) => void cores.set(name, raft),
    stopped: (name) => void cores.delete(name),
    received: (to, from) => void leading.get(to)?.contacts.set(from, now()),
    progressed(name, peer) {
      const leader = leading.get(name);
      if (leader === undefined) return;
      const silentFor = now() - Math.max(leader.since, leader.contacts.get(peer) ?? 0);
      if (silentFor < MAX_PARTIAL_TIMEOUTS * electionMicros(name)) leader.partial.set(peer, now());
    },
    stepped(name) {
      const leader = leadingOf(name);
      if (leader === null) return;
      const { raft, contacts, partial } = leader;
      const timeout = electionMicros(name);
      // After a pause, a process reads what has arrived before it looks at its timers. A quiescent group exchanges no messages.
      if (now() - leader.steppedAt > timeout / 2 || raft.quiescent) leader.since = now();
      leader.steppedAt = now();
      const contactAt = (id: string): Micros => {
        const peer = nameAt(memberName(id));
        return id === raft.id ? now() : Math.max(leader.since, contacts.get(peer) ?? 0, partial.get(peer) ?? 0);
      };
      const silentFor = now() - quorumValue(raft.configuration, contactAt);
      if (silentFor > timeout && raft.configuration.learners.some((id) => now() - contactAt(id) < timeout))
        coverage.note("onlyLearnersAnswer");
      if (silentFor > MAX_SILENT_TIMEOUTS * timeout)
        complain(
          `${name} is still the leader in term ${raft.currentTerm}, but has not heard from a majority of the voters for ${silentFor / 1000} ms`,
        );
    },
  };
}
