/**
 * The simulated orchestrator. Like Kubernetes, it sees only whether a pod is ready and whether it has exited.
 *
 * In a calm run, that must be enough: deleting a disk must never cost the quorum. With crashes and partitions, a departure can
 * time out, and no protocol survives the loss of a majority's disks. The orchestrator then keeps a disk that is still needed.
 */
import type { Micros } from "../../../src/core/types.js";
import type { SeededRandom } from "../../../src/sim/ports/random.js";
import type { Scheduler } from "../../../src/sim/ports/scheduler.js";
import type { DeploymentChecks } from "./checks.js";
import type { DeploymentFaults } from "./faults.js";
import { type Fleet, type Pod, SECOND } from "./fleet.js";

export interface PlatformParts {
  readonly scheduler: Scheduler;
  readonly random: SeededRandom;
  readonly fleet: Fleet;
  readonly faults: DeploymentFaults;
  readonly checks: DeploymentChecks;
  /** Whether this run has crashes and partitions. */
  readonly isStormy: boolean;
}

/** How long faults may prevent progress before they are healed, and how long progress may take after that. */
const FAULT_TIMEOUT = 20 * SECOND;
const HEALED_TIMEOUT = 60 * SECOND;

export class Platform {
  readonly #parts: PlatformParts;

  constructor(parts: PlatformParts) {
    this.#parts = parts;
  }

  wait(micros: Micros): void {
    this.#parts.scheduler.runUntil(() => false, micros);
  }

  /** Waits for a condition that must hold at the latest some time after all faults have healed. */
  until(what: string, condition: () => boolean): void {
    const { scheduler, faults, checks, fleet } = this.#parts;
    if (scheduler.runUntil(condition, FAULT_TIMEOUT)) return;
    const { isStormy, isDiscoveryFlaky } = faults;
    faults.heal();
    if (!scheduler.runUntil(condition, HEALED_TIMEOUT)) {
      const reasons = fleet.pods.map(
        ({ number, instance }) => `pod ${number}: ${instance === null ? "down" : (instance.host.status().reason ?? "ready")}`,
      );
      checks.complain(`no progress without faults, waiting until ${what} (${reasons.join("; ")})`);
    }
    Object.assign(faults, { isStormy, isDiscoveryFlaky });
  }

  untilReady(pods: readonly Pod[]): void {
    this.until("the pods are ready", () => pods.every(({ instance }) => instance?.wasReady === true));
  }

  launch(address?: string): Pod {
    const pod = this.#parts.fleet.create(address);
    this.#parts.fleet.start(pod);
    return pod;
  }

  /** Stops the pods, each within `spread` of the previous one, and waits until they have exited. */
  stop(pods: readonly Pod[], signal: "SIGTERM" | "SIGKILL", spread: Micros = 0): void {
    const { fleet, random } = this.#parts;
    for (const pod of pods) {
      pod.isWanted = false;
      if (signal === "SIGTERM") fleet.terminate(pod);
      else fleet.kill(pod, random.chance(500));
      if (spread > 0) this.wait(random.below(spread));
    }
    this.until("the pods have exited", () => pods.every(({ instance }) => instance === null));
  }

  restart(pod: Pod): void {
    pod.isWanted = true;
    this.#parts.fleet.start(pod);
  }

  /** Deletes stopped pods with their disks. Returns false if they were restarted instead. */
  discard(pods: readonly Pod[]): boolean {
    const { fleet, checks, isStormy } = this.#parts;
    // Wait until no leader can mistake the pods for healthy, and make them part of a new quorum.
    if (isStormy) this.wait(4 * SECOND);
    if (checks.holdQuorum(fleet.pods.filter((pod) => !pods.includes(pod)))) {
      for (const pod of pods) fleet.delete(pod);
      return true;
    }
    if (!isStormy) checks.complain(`the rollout lost the quorum with pods ${pods.map(({ number }) => number).join(", ")}`);
    for (const pod of pods) this.restart(pod);
    return false;
  }

  shuffled<T>(items: readonly T[]): T[] {
    const keyed = items.map((item) => ({ item, key: this.#parts.random.nextUint32() }));
    return keyed.sort((one, other) => one.key - other.key).map(({ item }) => item);
  }
}
