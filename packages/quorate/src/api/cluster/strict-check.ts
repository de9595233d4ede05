/**
 * etcd's --strict-reconfig-check: a member is added or removed only if the voters that have been connected for five seconds form a
 * quorum afterwards. This keeps a script from changing a cluster whose members are flapping.
 *
 * Source: mayAddMember and mayRemoveMember in etcd's server/etcdserver/server.go (3.7).
 */
import type { NodeEvent } from "@quorate/raft";
import { type Connections, isUp, quorumOf } from "./safety.js";

const STABLE_AFTER_MS = 5000;

export class StrictCheck {
  readonly #nowMs: () => number;
  readonly #connectedAt = new Map<string, number>();
  /** Stands in for the time of a connection whose event was not seen. */
  #watchingSince: number;

  constructor(nowMs = (): number => performance.now()) {
    this.#nowMs = nowMs;
    this.#watchingSince = nowMs();
  }

  follow(event: NodeEvent): void {
    if (event.type === "peerConnected") this.#connectedAt.set(event.name, this.#nowMs());
    else if (event.type === "peerDisconnected") this.#connectedAt.delete(event.name);
    else if (event.type === "dropped") {
      this.#connectedAt.clear();
      this.#watchingSince = this.#nowMs();
    }
  }

  /** The new member counts as down. A single member may always get a second one. */
  allowsAdding(cluster: Connections): boolean {
    return cluster.voters.length === 1 || this.#stableVoters(cluster) >= quorumOf(cluster.voters.length + 1);
  }

  /** A learner, or a voter that is down, may always leave. */
  allowsRemoving(cluster: Connections, name: string): boolean {
    if (!cluster.voters.includes(name) || !isUp(cluster, name)) return true;
    return this.#stableVoters(cluster) - 1 >= quorumOf(cluster.voters.length - 1);
  }

  #stableVoters({ id, voters, peers }: Connections): number {
    // A member that has just joined is dialed by its address, and its events carry that in place of its name.
    const sinceOf = (...names: readonly string[]): number =>
      Math.max(this.#watchingSince, ...names.map((name) => this.#connectedAt.get(name) ?? 0));
    const stable = peers.filter(
      ({ name, address, connected }) => connected && this.#nowMs() - sinceOf(name, address) >= STABLE_AFTER_MS,
    );
    return voters.filter((voter) => voter === id || stable.some(({ name }) => name === voter)).length;
  }
}
