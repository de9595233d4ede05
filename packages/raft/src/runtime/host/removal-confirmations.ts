/**
 * Lets `removeGroup` wait until the hosts have stopped a group for good. Each host announces the index of the group list up to which
 * its removals are durable, so one note confirms a whole batch, and a new connection repeats a note that was lost.
 *
 * The wait is bounded, and needs nothing from the group itself. A quorum of the group that is cut off from the other hosts therefore
 * keeps serving until it hears of the removal. Preventing that would make every group depend on group 0.
 */
import { isPlaceholder } from "../../core/membership/configuration.js";
import type { Index, MemberId, Micros } from "../../core/types.js";
import type { GiveUp } from "../group/outcomes.js";
import { memberName } from "../member-id.js";
import { encodeNote, LIFECYCLE_SINCE } from "../wire/payload.js";
import { groupsText, type HostView, hostsOf } from "./host-view.js";

export interface Removal {
  readonly name: string;
  readonly group: number;
  /** The index of its entry in the group list. */
  readonly index: Index;
  readonly calledAt: Micros;
  readonly expiresAt: Micros;
}

interface Wait extends Removal {
  /** The hosts that have not confirmed. */
  readonly missing: Set<MemberId>;
  readonly end: () => void;
}

export class RemovalConfirmations {
  readonly #host: Pick<HostView, "root">;
  /** What each host has announced, including this one. */
  readonly #through = new Map<MemberId, Index>();
  /** When a host of an older release recently said that it does not run a group. It may say so before the removal is applied here. */
  readonly #stoppedAt = new Map<string, Micros>();
  readonly #waits = new Set<Wait>();
  /** The removals that the next warning is about. A cleanup while a host is down causes one warning per election timeout. */
  readonly #unconfirmed = { names: [] as string[], hosts: new Set<MemberId>(), warnsFrom: 0 };

  constructor(host: Pick<HostView, "root">) {
    this.#host = host;
  }

  get #ownId(): MemberId {
    return this.#host.root.running?.raft.id ?? "";
  }

  get #electionMicros(): Micros {
    return this.#host.root.options.electionTimeoutMs * 1000;
  }

  /** This host's removals are durable up to `index`. */
  confirm(index: Index): void {
    const { hostProcess } = this.#host.root;
    this.received(this.#ownId, index);
    for (const { name } of hostProcess.peers.connected) this.announceTo(name);
    hostProcess.flush();
  }

  announceTo(connection: string): void {
    const { peers } = this.#host.root.hostProcess;
    const index = this.#through.get(this.#ownId);
    if (index !== undefined && peers.speaks(connection, LIFECYCLE_SINCE))
      peers.send(connection, encodeNote(0, { kind: "removedThrough", index }));
  }

  received(from: MemberId, index: Index): void {
    this.#through.set(from, Math.max(index, this.#through.get(from) ?? 0));
    this.#review();
  }

  /** An older release sends no confirmation. Its replica has stopped, but a crash could still bring it back for a moment. */
  noSuchGroup(from: MemberId, group: number): void {
    const { hostProcess, clock } = this.#host.root;
    if ((hostProcess.peers.helloOf(from)?.version ?? LIFECYCLE_SINCE) >= LIFECYCLE_SINCE) return;
    this.#stoppedAt.set(`${group} ${from}`, clock.now());
    this.#review();
  }

  /** Calls back with the hosts that have not confirmed, once all connected ones have, or the time is up. */
  wait(removal: Removal, done: (unconfirmed: readonly MemberId[]) => void): GiveUp {
    const { clock, whenStopped } = this.#host.root;
    const missing = new Set(hostsOf(this.#host).filter((id) => !isPlaceholder(id)));
    const end = (): void => {
      if (!this.#waits.delete(wait)) return;
      clock.clearTimer(timer);
      whenStopped.delete(end);
      if (missing.size > 0) this.#unconfirmed.names.push(removal.name);
      for (const id of missing) this.#unconfirmed.hosts.add(id);
      this.#warn();
      done([...missing]);
    };
    const wait = { ...removal, missing, end };
    const timer = clock.setTimer(Math.min(removal.expiresAt, clock.now() + this.#electionMicros), end);
    whenStopped.add(end);
    this.#waits.add(wait);
    this.#check(wait);
    return end;
  }

  /** Called once per heartbeat interval. */
  tick(): void {
    this.#review();
    this.#warn();
    const hosts = hostsOf(this.#host);
    for (const id of this.#through.keys()) if (id !== this.#ownId && !hosts.includes(id)) this.#through.delete(id);
    const since = this.#host.root.clock.now() - this.#electionMicros;
    for (const [key, at] of this.#stoppedAt) if (at < since) this.#stoppedAt.delete(key);
  }

  #review(): void {
    for (const wait of this.#waits) this.#check(wait);
  }

  #check({ group, index, calledAt, missing, end }: Wait): void {
    const hasConfirmed = (id: MemberId): boolean =>
      (this.#through.get(id) ?? 0) >= index || (this.#stoppedAt.get(`${group} ${id}`) ?? -1) >= calledAt;
    for (const id of missing) if (hasConfirmed(id)) missing.delete(id);
    if ([...missing].every((id) => id !== this.#ownId && this.#host.root.hostProcess.isDown(id))) end();
  }

  #warn(): void {
    const { root } = this.#host;
    const { names, hosts, warnsFrom } = this.#unconfirmed;
    // A host that stops warns once, when its last wait has ended.
    if (names.length === 0 || (root.isUp ? root.clock.now() < warnsFrom : this.#waits.size > 0)) return;
    this.#unconfirmed.warnsFrom = root.clock.now() + this.#electionMicros;
    const [who, what] = [[...hosts].map(memberName).sort().join(", "), groupsText(names.splice(0))];
    hosts.clear();
    root.warning(
      `${who} did not confirm the removal of ${what} in time. A host keeps serving a removed group until it learns of the removal: if it is running, check its connections and its disk`,
    );
  }
}
