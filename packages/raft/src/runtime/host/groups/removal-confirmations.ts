/**
 * Lets `removeGroup` wait until the hosts have dropped a group that the list has freed, so that none serves its stale state, or keeps
 * its state machine open. Each host announces the index of the group list up to which its removals are durable, so one note confirms a
 * whole batch, and a new connection repeats a note that was lost.
 *
 * The wait is bounded, and does not stop the group: removals.ts has done that, unless the removal skipped it.
 */

import { isPlaceholder } from "../../../core/membership/configuration.js";
import type { Index, MemberId, Micros } from "../../../core/types.js";
import type { AbortableCall, Listeners } from "../../process/abortable-call.js";
import { attempt, notify } from "../../process/abortable-call.js";
import type { Exchange } from "../../process/exchange.js";
import type { Task } from "../../task.js";
import { encodeNote } from "../../wire/payload.js";
import { electionTimeouts, groupsText, hostsOf, hostsText, isHostDown, ownIdOf, type Root } from "../common/host-view.js";

export interface Removal {
  readonly name: string;
  /** The index of its entry in the group list. */
  readonly index: Index;
  /** False if the group was freed without waiting for it to stop. A host that does not confirm may then be serving it. */
  readonly hasStopped: boolean;
}

export class RemovalConfirmations {
  readonly #root: Root;
  /** The index up to which each host has confirmed its removals, including this host. */
  readonly #confirmedThrough = new Map<MemberId, Index>();
  readonly #waits: Listeners = new Set();
  /** What the next warning is about. Many removals while a host is down cause one warning per election timeout. */
  readonly #unconfirmed = { groups: [] as string[], hosts: new Set<MemberId>() };
  #nextWarningAt: Micros = 0;

  constructor(root: Root, exchange: Exchange) {
    this.#root = root;
    exchange.on("removedThrough", ({ index }, from) => this.#received(from, index));
  }

  /** This host's removals are durable up to `index`. */
  confirm(index: Index): void {
    const { hostProcess } = this.#root;
    const own = ownIdOf(this.#root);
    if (own !== null) this.#received(own, index);
    for (const { name } of hostProcess.peers.connected) this.announceTo(name);
    hostProcess.flush();
  }

  announceTo(connection: string): void {
    const { peers } = this.#root.hostProcess;
    const own = ownIdOf(this.#root);
    const index = own === null ? undefined : this.#confirmedThrough.get(own);
    if (index !== undefined) peers.send(connection, encodeNote(0, { kind: "removedThrough", index }));
  }

  /** A host has confirmed its removals up to `index`. */
  #received(from: MemberId, index: Index): void {
    this.#confirmedThrough.set(from, Math.max(index, this.#confirmedThrough.get(from) ?? 0));
    notify(this.#waits);
  }

  /** Returns the hosts that have not confirmed, once all connected ones have. A timeout or an abort only ends the wait. */
  *wait(call: AbortableCall, { name, index, hasStopped }: Removal): Task<readonly MemberId[]> {
    const root = this.#root;
    const missing = new Set(hostsOf(root).filter((id) => !isPlaceholder(id)));
    const isComplete = (): boolean => {
      for (const id of missing) if ((this.#confirmedThrough.get(id) ?? 0) >= index) missing.delete(id);
      return root.hasStopped || missing.values().every((id) => isHostDown(root, id));
    };
    const expiresAt = Math.min(call.expiresAt, root.clock.now() + electionTimeouts(root, 1));
    yield* attempt(call.until(isComplete, [this.#waits, root.whenStopped], { expiresAt }));
    if (missing.size > 0 && !hasStopped) {
      this.#unconfirmed.groups.push(name);
      for (const id of missing) this.#unconfirmed.hosts.add(id);
    }
    this.#warnIfDue();
    return [...missing];
  }

  /** Called once per heartbeat interval. It notices hosts that have gone down, and forgets what is no longer needed. */
  tick(): void {
    const root = this.#root;
    notify(this.#waits);
    this.#warnIfDue();
    const hosts = hostsOf(root);
    for (const id of this.#confirmedThrough.keys())
      if (id !== ownIdOf(root) && !hosts.includes(id)) this.#confirmedThrough.delete(id);
  }

  #warnIfDue(): void {
    const root = this.#root;
    const { groups, hosts } = this.#unconfirmed;
    // A host that is stopping has no later tick, so it warns as soon as its last wait has ended.
    const isDue = root.isUp ? root.clock.now() >= this.#nextWarningAt : this.#waits.size === 0;
    if (groups.length === 0 || !isDue) return;
    this.#nextWarningAt = root.clock.now() + electionTimeouts(root, 1);
    const message = `${hostsText(hosts)} did not confirm the removal of ${groupsText(groups)} in time. A host keeps serving a removed group until it learns of the removal: if it is running, check its connections and its disk`;
    groups.length = 0;
    hosts.clear();
    root.warning(message);
  }
}
