/**
 * Lets `removeGroup` wait until the hosts have dropped a group that the list has freed, so that none serves its stale state, or keeps
 * its state machine open. Each host announces the index of the group list up to which its removals are durable, so one note confirms a
 * whole batch, and a new connection repeats a note that was lost.
 *
 * The wait is bounded, and does not stop the group: removals.ts has done that, unless the removal skipped it.
 */
import { isPlaceholder } from "../../../core/membership/configuration.js";
import type { Index, MemberId, Micros } from "../../../core/types.js";
import type { GiveUp } from "../../group/outcomes.js";
import { type Timer, Timers } from "../../timers.js";
import { encodeNote } from "../../wire/payload.js";
import { electionTimeouts, groupsText, hostsOf, hostsText, ownIdOf, type Root } from "../host-view.js";

export interface Removal {
  readonly name: string;
  /** The index of its entry in the group list. */
  readonly index: Index;
  readonly expiresAt: Micros;
  /** False if the group was freed without waiting for it to stop. A host that does not confirm may then be serving it. */
  readonly hasStopped: boolean;
}

interface Wait extends Removal {
  /** The hosts that have not confirmed. */
  readonly missing: Set<MemberId>;
  readonly timeout: Timer;
  readonly done: (unconfirmed: readonly MemberId[]) => void;
}

export class RemovalConfirmations {
  readonly #root: Root;
  /** The index up to which each host has confirmed its removals, including this host. */
  readonly #confirmedThrough = new Map<MemberId, Index>();
  readonly #waits = new Set<Wait>();
  readonly #timers: Timers;
  /** What the next warning is about. Many removals while a host is down cause one warning per election timeout. */
  readonly #unconfirmed = { groups: [] as string[], hosts: new Set<MemberId>() };
  #nextWarningAt: Micros = 0;

  constructor(root: Root) {
    this.#root = root;
    this.#timers = new Timers(root.clock);
    root.whenStopped.add(() => {
      for (const wait of this.#waits) this.#end(wait);
    });
  }

  /** This host's removals are durable up to `index`. */
  confirm(index: Index): void {
    const { hostProcess } = this.#root;
    const own = ownIdOf(this.#root);
    if (own !== null) this.received(own, index);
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
  received(from: MemberId, index: Index): void {
    this.#confirmedThrough.set(from, Math.max(index, this.#confirmedThrough.get(from) ?? 0));
    this.#checkAll();
  }

  /** Calls back with the hosts that have not confirmed, once all connected ones have, or the time is up. */
  wait(removal: Removal, done: Wait["done"]): GiveUp {
    const root = this.#root;
    const missing = new Set(hostsOf(root).filter((id) => !isPlaceholder(id)));
    const wait: Wait = { ...removal, missing, timeout: this.#timers.create(), done };
    wait.timeout.startAt(Math.min(removal.expiresAt, root.clock.now() + electionTimeouts(root, 1)), () => this.#end(wait));
    this.#waits.add(wait);
    this.#check(wait);
    return () => this.#end(wait);
  }

  /** Called once per heartbeat interval. It notices hosts that have gone down, and forgets what is no longer needed. */
  tick(): void {
    const root = this.#root;
    this.#checkAll();
    this.#warnIfDue();
    const hosts = hostsOf(root);
    for (const id of this.#confirmedThrough.keys())
      if (id !== ownIdOf(root) && !hosts.includes(id)) this.#confirmedThrough.delete(id);
  }

  #checkAll(): void {
    for (const wait of this.#waits) this.#check(wait);
  }

  #check(wait: Wait): void {
    const { index, missing } = wait;
    for (const id of missing) if ((this.#confirmedThrough.get(id) ?? 0) >= index) missing.delete(id);
    const isDown = (id: MemberId): boolean => id !== ownIdOf(this.#root) && this.#root.hostProcess.isDown(id);
    if ([...missing].every(isDown)) this.#end(wait);
  }

  #end(wait: Wait): void {
    if (!this.#waits.delete(wait)) return;
    wait.timeout.cancel();
    if (wait.missing.size > 0 && !wait.hasStopped) {
      this.#unconfirmed.groups.push(wait.name);
      for (const id of wait.missing) this.#unconfirmed.hosts.add(id);
    }
    this.#warnIfDue();
    wait.done([...wait.missing]);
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
