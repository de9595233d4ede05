/** Finds the groups for which this host may release a departing host (rule 2 in verdict.ts). A linearizable read confirms a leader. */
import { isJoint } from "../../../core/membership/quorum.js";
import type { Index, Micros, Term } from "../../../core/types.js";
import type { Group } from "../../group/group.js";
import { submitRead } from "../../group/requests.js";
import { perform, runTask, type Task, together } from "../../task.js";
import { electionTimeouts, type HostView, listOf } from "../common/host-view.js";

const MAX_READS = 128;

export class ConfirmedLeaders {
  readonly #host: HostView;
  /** The term in which each leader was last confirmed, and how far this host had applied the list before that. */
  readonly #confirmed = new WeakMap<Group, { readonly term: Term; readonly through: Index }>();
  #round = { through: -1 as Index, startedAt: 0 as Micros, isOver: true };

  constructor(host: HostView) {
    this.#host = host;
  }

  /**
   * The leaders that were confirmed after this host applied `index` of the list, and whose configuration is committed. It starts to
   * confirm the others. Returns null if the caller should ask again shortly, so that its first response is usually complete.
   */
  since(index: Index): readonly Group[] | null {
    const { root, census } = this.#host;
    const list = listOf(root);
    if (list === "notStarted" || list.knownThrough < index) return null;
    const isConfirmed = (group: Group): boolean => {
      const confirmed = this.#confirmed.get(group);
      return confirmed !== undefined && confirmed.through >= index && confirmed.term === termLedBy(group);
    };
    const age = (): Micros => root.clock.now() - this.#round.startedAt;
    if (this.#round.isOver && (this.#round.through < index || age() >= electionTimeouts(root, 1)))
      this.#confirmAll(
        [...census.leaders].filter((group) => !isConfirmed(group)),
        list.knownThrough,
      );
    if (!this.#round.isOver && age() < electionTimeouts(root, 0.5)) return null;
    return [...census.leaders].filter((group) => isConfirmed(group) && hasSettledVoters(group));
  }

  #confirmAll(groups: readonly Group[], through: Index): void {
    const round = { through, startedAt: this.#host.root.clock.now(), isOver: false };
    this.#round = round;
    const reads = groups.map((group) => () => this.#confirm(group, through));
    runTask(
      () => together(reads, MAX_READS),
      () => {
        round.isOver = true;
      },
    );
  }

  #confirm(group: Group, through: Index): Task<void> {
    const term = termLedBy(group);
    return perform((done) =>
      submitRead(group, "linearizable", group.options.electionTimeoutMs, (error) => {
        // A deposed leader's read completes through its successor.
        if (error === null && term !== null && term === termLedBy(group)) this.#confirmed.set(group, { term, through });
        done(null);
      }),
    );
  }
}

export function termLedBy({ running, isUp }: Group): Term | null {
  return isUp && running?.raft.role === "leader" ? running.raft.currentTerm : null;
}

/** A change that is joint or uncommitted may have begun before the mark, and either of its configurations can still prevail. */
function hasSettledVoters({ running }: Group): boolean {
  return running !== null && running.raft.configurationIndex <= running.raft.commitIndex && !isJoint(running.raft.configuration);
}
