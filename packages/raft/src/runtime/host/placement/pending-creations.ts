/**
 * The creations that this host has proposed, and that may still add a group to the list.
 *
 * A proposal whose caller has given up, or whose leader was lost, is *undecided*: it may still commit. This host then proposes a
 * command without effect. Once that command is applied, the earlier proposals have been applied too, or never will be.
 */
import { invariant } from "../../../core/invariants.js";
import type { MemberId } from "../../../core/types.js";
import type { RaftError } from "../../api/errors.js";
import { submitProposal } from "../../group/requests.js";
import { type Timer, Timers } from "../../timers.js";
import { listOf, RETRY_MICROS, type Root } from "../common/host-view.js";
import { encodeNoChange, type GroupList } from "../list/group-list.js";

/** Takes the error with which the proposal was settled, or null. */
export type EndCreation = (error: RaftError | null) => void;

/** Concurrent proposals for one name create at most one group, and count once, with the members of the first. */
interface Creation {
  readonly name: string;
  readonly members: readonly MemberId[];
  proposals: number;
}

export class PendingCreations {
  readonly #root: Root;
  readonly #onCreated: (members: readonly MemberId[]) => void;
  readonly #byName = new Map<string, Creation>();
  readonly #countByHost = new Map<MemberId, number>();
  /** One item for each undecided proposal, oldest first. They are being decided whenever there are any. */
  readonly #undecided: Creation[] = [];
  readonly #nextAttempt: Timer;

  /** `onCreated` is called when a creation stops counting here, and its group is in the list. */
  constructor(root: Root, onCreated: (members: readonly MemberId[]) => void) {
    this.#root = root;
    this.#onCreated = onCreated;
    const timers = new Timers(root.clock);
    this.#nextAttempt = timers.create();
    root.whenStopped.add(() => timers.stop());
  }

  get size(): number {
    return this.#byName.size;
  }

  has(name: string): boolean {
    return this.#byName.has(name);
  }

  countOn(host: MemberId): number {
    return this.#countByHost.get(host) ?? 0;
  }

  countMissingFrom(list: GroupList): number {
    let count = 0;
    for (const name of this.#byName.keys()) if (!list.isTaken(name)) count += 1;
    return count;
  }

  add(name: string, members: readonly MemberId[]): EndCreation {
    const creation = this.#byName.get(name) ?? { name, members, proposals: 0 };
    if (creation.proposals === 0) this.#addToHosts(members, 1);
    creation.proposals += 1;
    this.#byName.set(name, creation);
    return (error) => {
      if (error?.outcome !== "unknown") return this.#endProposal(creation);
      this.#undecided.push(creation);
      if (this.#undecided.length === 1) this.#nextAttempt.nextTurnIfIdle(() => this.#decide());
    };
  }

  #decide(): void {
    const earlier = this.#undecided.length;
    submitProposal(this.#root, encodeNoChange(), undefined, (error) => {
      if (error !== null) return this.#nextAttempt.start(RETRY_MICROS, () => this.#decide());
      for (const creation of this.#undecided.splice(0, earlier)) this.#endProposal(creation);
      if (this.#undecided.length > 0) this.#nextAttempt.nextTurnIfIdle(() => this.#decide());
    });
  }

  #endProposal(creation: Creation): void {
    invariant(creation.proposals > 0, "a proposed creation ends once", creation.name);
    creation.proposals -= 1;
    if (creation.proposals > 0) return;
    this.#byName.delete(creation.name);
    this.#addToHosts(creation.members, -1);
    const list = listOf(this.#root);
    if (list !== "notStarted" && list.find(creation.name) !== null) this.#onCreated(creation.members);
  }

  #addToHosts(hosts: readonly MemberId[], change: number): void {
    for (const host of hosts) {
      const count = this.countOn(host) + change;
      if (count > 0) this.#countByHost.set(host, count);
      else this.#countByHost.delete(host);
    }
  }
}
