/** Tells a group's core when the hosts of its members were last heard from (core/replication/live-hosts.ts). */
import type { HostMonitor } from "../../../core/replication/live-hosts.js";
import type { MemberId, Micros } from "../../../core/types.js";
import { LIVE_HOSTS_SINCE } from "../../wire/payload.js";
import type { ProcessServices } from "../context.js";

type Monitor = Pick<ProcessServices, "handledThrough" | "heardAt" | "isDown" | "peers">;

export class MemberHosts implements HostMonitor {
  readonly #process: Monitor;
  /** The members whose hosts have reported that their replica is not running. Null instead of empty, which saves memory. */
  #stopped: Set<MemberId> | null = null;

  constructor(hostProcess: Monitor) {
    this.#process = hostProcess;
  }

  isDown(member: MemberId): boolean {
    return this.#process.isDown(member);
  }

  heardAt(member: MemberId): Micros | null {
    const version = this.#process.peers.helloOf(member)?.version ?? 0;
    return version < LIVE_HOSTS_SINCE || this.#stopped?.has(member) === true ? null : this.#process.heardAt(member);
  }

  handledThrough(member: MemberId): Micros {
    return this.#process.handledThrough(member);
  }

  replicaStopped(member: MemberId): void {
    this.#stopped ??= new Set();
    this.#stopped.add(member);
  }

  replicaRuns(member: MemberId): void {
    if (this.#stopped?.delete(member) === true && this.#stopped.size === 0) this.#stopped = null;
  }
}
