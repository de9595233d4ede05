/**
 * Warns of options that can later lose writes or cut off members. They become unsafe only through a change in a running cluster,
 * and stopping the node then would cause the outage that the warning is meant to prevent.
 */
import type { Executor } from "../../api/executor.js";
import type { StateMachine } from "../../api/state-machine.js";
import { GROUP } from "../../log/group-log.js";
import type { GroupContext } from "../context.js";
import { wouldBootstrapAgain } from "../membership/sole-initial-member.js";
import type { StartedGroup } from "../start-group.js";

function joinMissing(name: string): string {
  return `${name} is the only initial member of a cluster that has other voters. If it restarts with an empty data directory, it will bootstrap a second cluster, and the writes that it acknowledges will be lost. To prevent this, always start it with join: true (--join for quorate serve, --initial-cluster-state existing for quorate etcd). The option does not affect its existing data`;
}

function ownAddressUnreachable(name: string, announced: string, listed: string): string {
  return `${name} gives its own address as ${announced}, but this node reaches it only at ${listed}. A snapshot or a membership change can spread the wrong address, and cut members off. Restart ${name} with ${listed} as its address, also in its own list of initial members. To listen on another address, set listenAddress (listenPeer for a store, --listen-peer for quorate serve)`;
}

function holdExceeded(allowed: number): string {
  return `a group's state is newer than holdAtVersion (${allowed}), so that group will stop serving if you roll back. New groups start at version ${allowed} only while every host has both holdAtVersion and heldInitial. Remove the hold once you no longer need to roll back`;
}

interface Subject extends Pick<GroupContext, "hostProcess" | "leader" | "number" | "options" | "warning"> {
  readonly running: Pick<StartedGroup<StateMachine>, "raft"> | null;
  readonly executor: Executor | null;
}

export class Hazards {
  /** The warnings that have been published, and still apply. */
  warnings: readonly string[] = [];
  readonly #group: Subject;
  #holdWarning: string | null = null;

  constructor(group: Subject) {
    this.#group = group;
  }

  /** For the groups of a host, which can be created in the middle of a deploy. */
  checkHold(): void {
    const { executor } = this.#group;
    if (executor === null || this.#holdWarning !== null) return;
    const { version, allowed } = executor.code;
    if (allowed === version || allowed === 0 || executor.status().stateVersion <= allowed) return;
    this.#holdWarning = holdExceeded(allowed);
    this.update();
  }

  /** Call this when the leader, the configuration or a connection has changed. */
  update(): void {
    const before = this.warnings;
    // Without a leader, a new warning would be reported as the reason why there is none.
    const hasLeader = this.#group.leader() !== null;
    this.warnings = [
      ...(this.#lacksJoin ? [joinMissing(this.#group.options.id)] : []),
      ...(this.#holdWarning === null ? [] : [this.#holdWarning]),
      ...this.#addressWarnings,
    ].filter((warning) => hasLeader || before.includes(warning));
    for (const warning of this.warnings) if (!before.includes(warning)) this.#group.warning(warning);
  }

  /**
   * Each initial member takes the addresses from its own options, until a snapshot or a change replicates those of the leader.
   * A joining node also responds to the leader at the address that the leader announces.
   */
  get #addressWarnings(): readonly string[] {
    const { number, running, hostProcess } = this.#group;
    if (number !== GROUP || running === null) return [];
    const { peers } = hostProcess;
    return running.raft.configuration.members.flatMap(({ id, name, address }) => {
      const announced = peers.unreachableAddressOf(id);
      return announced === null ? [] : [ownAddressUnreachable(name, announced, peers.reachedAt(id) ?? address)];
    });
  }

  /** The leader refuses to grow such a cluster, but the change may have been forced, or `join` may have been removed since. */
  get #lacksJoin(): boolean {
    const { running } = this.#group;
    if (!wouldBootstrapAgain(this.#group)) return false;
    return running?.raft.configuration.voters.some((id) => id !== running.raft.id) === true;
  }
}
