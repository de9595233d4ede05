/** The groups of a process that are running or waiting for bootstrap, and the news that concerns all of them. */
import type { Raft } from "../../core/raft.js";
import type { MemberId, Micros } from "../../core/types.js";
import type { Group } from "../group/group.js";
import { GROUP } from "../log/group-log.js";

export class RunningGroups {
  /** By number, starting with the first group. */
  readonly #groups = new Map<number, Group>();

  /** The first group. */
  get root(): Group | null {
    return this.#groups.get(GROUP) ?? null;
  }

  /** Returns a copy, because groups may be added or removed while they are being notified. */
  get all(): readonly Group[] {
    return [...this.#groups.values()];
  }

  get(number: number): Group | undefined {
    return this.#groups.get(number);
  }

  add(group: Group): void {
    this.#groups.set(group.number, group);
  }

  /** Returns false if the group was not running. */
  delete(number: number): boolean {
    return this.#groups.delete(number);
  }

  notifyCores(peer: MemberId, input: (raft: Raft, now: Micros) => void): void {
    for (const { running } of this.all) running?.driver.notify(input, peer);
  }

  /** Messages in flight to this member were lost. */
  lost(member: MemberId): void {
    for (const { running } of this.all) running?.driver.disconnected(member);
    this.root?.hazards.update();
  }

  /** Work for this member can resume. */
  regained(member: MemberId): void {
    for (const { running } of this.all) running?.driver.connected(member);
  }

  /** Data is moving between this process and a member's. For `dueSince`, see `PeerWatch.heartbeatsDueSince`. */
  signOfLife(member: MemberId, direction: "inbound" | "outbound", bytes: number | undefined, dueSince: Micros): void {
    for (const { running, proposals } of this.#groups.values()) {
      if (running === null || (running.raft.quiescent && proposals.count === 0)) continue;
      const { raft, driver } = running;
      // The traffic of other groups must not delay the election in a group whose leader has stopped.
      if (raft.leaderId !== member || raft.quiescent || (raft.leaderHeardAt ?? 0) >= dueSince)
        driver.signOfLife(member, direction, bytes);
    }
  }

  fail(reason: string): void {
    for (const group of this.all) group.fail(reason);
  }
}
