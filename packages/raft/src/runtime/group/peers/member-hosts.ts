/** Tells a group's core when the hosts of its members were last heard from (core/replication/live-hosts.ts). */
import type { HostMonitor } from "../../../core/replication/live-hosts.js";
import type { MemberId, Micros } from "../../../core/types.js";
import type { ProcessServices } from "../context.js";

type Monitor = Pick<ProcessServices, "handledThrough" | "heardAt" | "isDown" | "peers">;

/**
 * Why a replica is not just late. It is not running if its host has said so, or has restarted and not opened it yet. One that
 * campaigns has given up on its leader, or on leading.
 */
type Trouble = "notRunning" | "campaigning";

export class MemberHosts implements HostMonitor {
  readonly #process: Monitor;
  readonly #group: Required<Pick<HostMonitor, "mayChangeVoters">>;
  /** The members whose hosts do not stand in for them until their next message. Null instead of empty, which saves memory. */
  #troubles: Map<MemberId, Trouble> | null = null;

  constructor(hostProcess: Monitor, group: Required<Pick<HostMonitor, "mayChangeVoters">>) {
    this.#process = hostProcess;
    this.#group = group;
  }

  mayChangeVoters(voters: readonly MemberId[]): boolean {
    return this.#group.mayChangeVoters(voters);
  }

  isDown(member: MemberId): boolean {
    return this.#process.isDown(member) || this.#troubles?.get(member) === "notRunning";
  }

  heardAt(member: MemberId): Micros | null {
    const isConnected = this.#process.peers.helloOf(member) !== null;
    return !isConnected || this.#troubles?.has(member) === true ? null : this.#process.heardAt(member);
  }

  handledThrough(member: MemberId): Micros {
    return this.#process.handledThrough(member);
  }

  hasBacklog(member: MemberId, sentAt: Micros): boolean {
    return this.handledThrough(member) < sentAt && this.#process.peers.helloOf(member) !== null;
  }

  noteTrouble(member: MemberId, trouble: Trouble): void {
    this.#troubles ??= new Map();
    this.#troubles.set(member, trouble);
  }

  replicaRuns(member: MemberId): void {
    if (this.#troubles?.delete(member) === true && this.#troubles.size === 0) this.#troubles = null;
  }
}
