/**
 * Deploys a workload's later definitions (`deploys`), as an operator would. The plan says when each node restarts with which
 * definition. After the faults have ended, the deploy is completed one node at a time.
 *
 * It checks Agreed migration (docs/internals/invariants.md): the state reaches a version only after a majority has allowed it,
 * and does reach it once all running members do. It also reports a definition that is unfit for the state. Like a careful operator, it
 * deploys a definition without an old step only once the state no longer needs that step.
 */
import type { Executor } from "../../runtime/api/executor.js";
import { EXECUTOR } from "../../runtime/api/executor.js";
import type { StateMachine } from "../../runtime/api/state-machine.js";
import { hasConverged, membersOf } from "../checks/agreement.js";
import { isAhead, isOutdated } from "../checks/checked-executor.js";
import type { Cluster } from "../cluster.js";
import type { Member } from "../member.js";
import type { Release } from "../plans/workload-plan.js";

export interface RolloutOptions<Machine extends StateMachine> {
  /** The code version of the workload's state machine, and of each that is deployed over it. */
  readonly codes: readonly Release[];
  readonly cluster: Cluster<Machine>;
  readonly complain: (text: string) => never;
  readonly report: (text: string) => void;
}

const RESTART_MICROS = 20_000;

export class Rollout<Machine extends StateMachine> {
  readonly #options: RolloutOptions<Machine>;
  /** The highest version that each upgraded node has ever allowed. */
  readonly #allowed = new Map<Member<Machine>, number>();
  /** The highest version that any node has been seen to apply. */
  #stateVersion = 0;

  constructor(options: RolloutOptions<Machine>) {
    this.#options = options;
  }

  /** Selects the definition for the node's next start. Returns false if the node runs it already, or it is too early for it. */
  select(member: Member<Machine>, deployed: number): boolean {
    return !this.#isTooEarlyFor(deployed) && this.#select(member, deployed);
  }

  #isTooEarlyFor(deployed: number): boolean {
    this.#observe();
    return (this.#options.codes[deployed]?.oldest ?? 0) > Math.max(1, this.#stateVersion);
  }

  /** A node whose state is older than another's may still catch up, and become fit. */
  #observe(): void {
    const { cluster, complain } = this.#options;
    const versionOn = (member: Member<Machine>): number => executorOn(member)?.status().stateVersion ?? 0;
    this.#stateVersion = Math.max(this.#stateVersion, ...cluster.members.map(versionOn));
    for (const member of cluster.members) {
      const executor = executorOn(member);
      if (executor?.isUnfit === true && versionOn(member) === this.#stateVersion)
        complain(`${member.name} refuses the deploy, because ${executor.refusal}`);
    }
  }

  #select(member: Member<Machine>, deployed: number): boolean {
    if (member.deployed === deployed || deployed >= this.#options.codes.length) return false;
    const verb = deployed > member.deployed ? "upgraded" : "rolled back";
    this.#options.report(`${member.name} is ${verb} to ${deployed === 0 ? "stateMachine" : `deploys[${deployed - 1}]`}`);
    member.deployed = deployed;
    this.#allowed.set(member, Math.max(this.#allowedBy(member), this.#options.codes[deployed]?.allowed ?? 0));
    return true;
  }

  #allowedBy(member: Member<Machine>): number {
    return this.#allowed.get(member) ?? this.#options.codes[0]?.allowed ?? 0;
  }

  /** Checks a migration that a node has applied. Only for runs in which every node is a member from start to end. */
  migrated(version: number): void {
    const { cluster, complain } = this.#options;
    const unready = cluster.members.filter((member) => this.#allowedBy(member) < version).map(({ name }) => name);
    if (2 * unready.length >= cluster.members.length)
      complain(`the state was migrated to version ${version}, which ${unready.join(", ")} never allowed`);
  }

  /**
   * Upgrades the nodes that serve no clients: those that were rolled back after a migration, and a leader whose migration has failed,
   * if there is a later definition.
   */
  upgradeStuck(): void {
    const { cluster, codes } = this.#options;
    if (codes.length > 1) this.#observe();
    for (const member of cluster.inService) {
      const [executor, { instance }] = [executorOn(member), member];
      if (executor === null || instance === null || instance.clock.isPaused) continue;
      const { stateVersion } = executor.status();
      const hasFailed = isAhead(executor) && instance.host.running?.execution?.leader?.versionFailure() != null;
      const current = codes.findIndex(({ version }) => version >= stateVersion);
      if (isOutdated(executor)) this.#restart(member, current);
      else if (hasFailed && instance.deployed + 1 < codes.length && !this.#isTooEarlyFor(instance.deployed + 1))
        this.#restart(member, instance.deployed + 1);
    }
  }

  /** Deploys the remaining definitions. `waitFor` runs the cluster until a condition holds, or fails. */
  complete(waitFor: (what: () => string, isDone: () => boolean) => void): void {
    const { cluster, codes } = this.#options;
    const isSettled = (): boolean => hasConverged(cluster, cluster.inService, true);
    for (const [deployed, { allowed }] of codes.entries()) {
      // A null step of the previous definition is still waiting for a member that will never return.
      if (this.#isTooEarlyFor(deployed) && this.#stateVersion < (codes[deployed - 1]?.allowed ?? 0)) return;
      for (const member of cluster.members) {
        if (Math.min(member.deployed, member.instance?.deployed ?? deployed) >= deployed) continue;
        this.#restart(member, Math.max(member.deployed, deployed));
        waitFor(() => `equal states after ${member.name} was upgraded`, isSettled);
        this.#observe();
      }
      if (allowed === 0) continue;
      const warnings = (): readonly string[] =>
        cluster.members.flatMap(({ instance }) => instance?.host.running?.execution?.leader?.warnings() ?? []);
      // A node that already has a later definition waits for a migration that only the next step of the deploy allows.
      const waitsForThis = (executor: Executor | null): boolean => isAhead(executor) && (executor?.nextMigration ?? 0) <= allowed;
      waitFor(
        () => [`the migration to version ${allowed}`, ...warnings()].join("; "),
        () =>
          isSettled() && (this.#haveVersion(allowed) || (this.#lacksMember && !this.#members.map(executorOn).some(waitsForThis))),
      );
    }
  }

  #restart(member: Member<Machine>, deployed: number): void {
    const { cluster } = this.#options;
    this.#select(member, deployed);
    cluster.kill(member);
    cluster.startAfter(member, RESTART_MICROS);
  }

  /** The members of the committed configuration that can run. */
  get #members(): readonly Member<Machine>[] {
    const { committedConfiguration, inService } = this.#options.cluster;
    return committedConfiguration === null
      ? inService.filter(({ joins }) => !joins)
      : membersOf(committedConfiguration, inService);
  }

  /** A null step waits for every member, even one that will never return. */
  get #lacksMember(): boolean {
    const { cluster } = this.#options;
    const leader = cluster.inService.map((member) => cluster.raftOf(member)).find((raft) => raft?.role === "leader");
    return leader != null && membersOf(leader.configuration, cluster.inService).length < leader.configuration.members.length;
  }

  #haveVersion(version: number): boolean {
    return this.#members.every(({ instance }) => (instance?.host.status().machine?.stateVersion ?? 0) >= version);
  }
}

function executorOn<Machine extends StateMachine>({ instance }: Member<Machine>): Executor | null {
  return instance?.host.running?.runner.machine[EXECUTOR] ?? null;
}
