/**
 * Simulates the life of a self-managing cluster: a bootstrap, followed by random rolling deploys, scaling, lost disks, full
 * restarts, and copied or deleted directories. Afterwards, membership must converge and every acknowledged write must be there.
 *
 * Without crashes and partitions, an orchestrator that relies only on readiness must never lose the quorum, or pause writes for
 * two election timeouts.
 */

import { majority } from "../../../src/core/membership/quorum.js";
import { RECOVERY_ADVICE } from "../../../src/runtime/discovery/applicant.js";
import { checkReplicaOptions } from "../../../src/runtime/discovery/options.js";
import type { MembershipPolicy } from "../../../src/runtime/discovery/policy.js";
import { submitQuery } from "../../../src/runtime/group/requests.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { Scheduler } from "../../../src/sim/ports/scheduler.js";
import { DeploymentChecks } from "./checks.js";
import { DeploymentFaults } from "./faults.js";
import { Fleet, type Pod, SECOND } from "./fleet.js";
import { Mistakes } from "./mistakes.js";
import { NumberList } from "./number-list.js";
import { Platform } from "./platform.js";
import { Writers } from "./writers.js";

/** The result of `simulateDeployment`. */
export interface DeploymentReport {
  /** The invariant that was violated, or null if the run passed. */
  readonly violation: string | null;
  /** The operations that the run performed, in order. */
  readonly operations: readonly string[];
  readonly faults: number;
  readonly membershipChanges: number;
  readonly acknowledgedWrites: number;
  /** What the platform, the faults and the replicas did, with virtual times. */
  readonly log: readonly string[];
}

/** Runs one deployment simulation. The same seed always gives the same run. */
export function simulateDeployment(seed: number): DeploymentReport {
  return new DeploymentRun(seed).run();
}

class Violation extends Error {}

const OPERATIONS_PER_RUN = 4;
const MAX_PODS = 7;
const ELECTION_TIMEOUT = SECOND;

class DeploymentRun {
  readonly #scheduler = new Scheduler();
  readonly #random: SeededRandom;
  readonly #log: string[] = [];
  readonly #operations: string[] = [];
  readonly #expect: number;
  readonly #policy: MembershipPolicy;
  readonly #isStormy: boolean;
  readonly #checks: DeploymentChecks;
  readonly #faults: DeploymentFaults;
  readonly #fleet: Fleet;
  readonly #platform: Platform;
  readonly #writers: Writers;
  readonly #mistakes: Mistakes;
  /** Remembered, because the runtime may catch the exception and report it as a failure of its own. */
  #violation: string | null = null;

  constructor(seed: number) {
    const scheduler = this.#scheduler;
    const random = new SeededRandom(seed, 1);
    this.#random = random;
    this.#isStormy = random.chance(700);
    const expect = random.pick([1, 2, 3, 3, 3, 3]) ?? 3;
    this.#expect = expect;
    // Every replica has the same name, as replicas that reuse a name do.
    const replica = {
      name: "app",
      insecure: true,
      expect,
      voters: random.chance(200) ? 5 : 3,
      minVoters: random.chance(200) ? 3 : 1,
      replaceAfterMs: random.between(2000, 10_000),
      heartbeatIntervalMs: 250,
      snapshotLogEntries: random.between(20, 400),
      trailingEntries: random.below(20),
      segmentBytes: 65_536,
    };
    this.#policy = checkReplicaOptions({
      ...replica,
      directory: "data",
      discover: [],
      stateMachine: () => new NumberList(),
    }).policy;
    const log = (text: string): void => void this.#log.push(`${(scheduler.now() / SECOND).toFixed(3)} ${text}`);
    log(`${this.#isStormy ? "stormy" : "calm"} run with ${JSON.stringify(replica)}`);
    const checks = new DeploymentChecks(scheduler, this.#policy, (text) => {
      this.#violation ??= text;
      throw new Violation(text);
    });
    this.#checks = checks;
    const faults = new DeploymentFaults({ scheduler, random: new SeededRandom(seed, 4), fleet: () => this.#fleet, expect, log });
    this.#faults = faults;
    const zones = random.chance(400) ? ["east", "north", "west"] : [];
    const fleet = new Fleet({ seed, scheduler, replica, zones, observer: checks, lookup: () => faults.lookup(), log });
    this.#fleet = fleet;
    const parts = { scheduler, random, fleet, faults, checks, isStormy: this.#isStormy };
    this.#platform = new Platform(parts);
    this.#writers = new Writers(scheduler, new SeededRandom(seed, 5), fleet);
    const begin = (operation: string): void => this.#begin(operation);
    this.#mistakes = new Mistakes({ ...parts, platform: this.#platform, writers: this.#writers, begin });
  }

  run(): DeploymentReport {
    try {
      this.#live();
    } catch (error) {
      if (!(error instanceof Violation)) throw error;
    }
    return {
      violation: this.#violation,
      operations: this.#operations,
      faults: this.#faults.count,
      membershipChanges: this.#checks.changes,
      acknowledgedWrites: this.#writers.acknowledged.length,
      log: this.#log,
    };
  }

  #live(): void {
    const random = this.#random;
    Object.assign(this.#faults, { isStormy: this.#isStormy, isDiscoveryFlaky: true });
    this.#bootstrap();
    const operations = [
      () => this.#deploy(),
      () => this.#scale(),
      () => this.#scale(),
      () => this.#loseDisk(),
      () => this.#restartAll(),
      () => this.#mistakes.cloneVolumes(),
      () => this.#mistakes.copyOneDisk(),
      () => this.#mistakes.removeDirectory(this.#isRedundant && random.chance(700)),
    ];
    for (let count = 0; count < OPERATIONS_PER_RUN; count += 1) {
      this.#platform.wait(random.below(3 * SECOND));
      random.pick(operations)?.();
    }
    this.#faults.heal();
    this.#checkConvergence();
    this.#checkWrites();
    if (random.chance(300)) this.#loseMajority();
  }

  #begin(operation: string): void {
    this.#operations.push(operation);
    this.#log.push(`--- ${operation}`);
  }

  // ---- Operations ----

  #bootstrap(): void {
    const [platform, fleet, random, expect] = [this.#platform, this.#fleet, this.#random, this.#expect];
    if (expect === 1) {
      this.#begin("start one at a time");
      for (let count = Math.max(this.#policy.minVoters, random.between(1, 3)); count > 0; count -= 1)
        platform.untilReady([platform.launch()]);
      return;
    }
    const replaces = expect === 3 && random.chance(400);
    this.#begin(replaces ? "bootstrap with a replacement" : "bootstrap");
    const count = random.between(Math.max(expect, this.#policy.minVoters), 2 * expect - (replaces ? 2 : 1));
    const pods = Array.from({ length: count }, () => fleet.create());
    for (const pod of pods) this.#scheduler.schedule(random.below(2 * SECOND), () => fleet.start(pod));
    // A ballot takes milliseconds, so aim the faults at the moment when an acceptor records a promise or a proposal.
    const victim = random.pick(pods) ?? fleet.create();
    const writes = this.#countReplicaWrites(victim);
    const moment = random.between(3, 5);
    this.#scheduler.runUntil(() => writes() >= moment, 20 * SECOND);
    platform.wait(random.below(10_000));
    if (replaces) {
      fleet.delete(victim);
      platform.launch(random.chance(500) ? victim.address : undefined);
    }
    if (this.#isStormy) for (let strikes = random.below(4); strikes > 0; strikes -= 1) this.#faults.strike();
    platform.untilReady(fleet.pods);
  }

  #countReplicaWrites({ disk }: Pod): () => number {
    let count = 0;
    disk.before = (kind, path) => {
      if (kind === "rename" && path.startsWith("replica")) count += 1;
      return null;
    };
    return () => count;
  }

  /** Whether the cluster survives losing any one disk without notice. */
  get #isRedundant(): boolean {
    const { pods } = this.#fleet;
    return pods.length >= 3 && pods.every((lost) => this.#checks.holdQuorum(pods.filter((pod) => pod !== lost)));
  }

  #deploy(): void {
    const [platform, random] = [this.#platform, this.#random];
    const signal = this.#isRedundant && random.chance(400) ? "SIGKILL" : "SIGTERM";
    const surges = this.#fleet.pods.length === 1 || random.chance(700);
    this.#begin(`deploy with ${signal}${surges ? "" : ", stopping first"}`);
    this.#writers.takeLongestPause();
    for (const old of platform.shuffled(this.#fleet.pods)) {
      const added = surges ? platform.launch() : null;
      if (added !== null) platform.untilReady([added]);
      platform.stop([old], signal);
      if (platform.discard([old]) && added === null)
        platform.untilReady([platform.launch(random.chance(500) ? old.address : undefined)]);
    }
    const pause = this.#writers.takeLongestPause();
    if (!this.#isStormy && signal === "SIGTERM" && pause > 2 * ELECTION_TIMEOUT)
      this.#checks.complain(`a rolling deploy paused writes for ${pause / 1000} ms`);
    // The last pod has no successor whose readiness would wait for its replacement.
    if (signal === "SIGKILL") platform.wait((this.#policy.replaceAfterMs + 2 * this.#policy.stabilizationMs) * 1000);
  }

  #scale(): void {
    const [platform, random, { pods }] = [this.#platform, this.#random, this.#fleet];
    const wanted = random.between(this.#policy.minVoters, MAX_PODS);
    this.#begin(wanted >= pods.length ? "scale up" : "scale down");
    if (wanted >= pods.length) return platform.untilReady(Array.from({ length: wanted - pods.length }, () => platform.launch()));
    const surplus = platform.shuffled(pods).slice(wanted);
    platform.stop(surplus, "SIGTERM", random.pick([0, 20_000, SECOND]));
    platform.discard(surplus);
  }

  #loseDisk(): void {
    const [platform, random] = [this.#platform, this.#random];
    const victim = random.pick(this.#fleet.pods);
    if (victim === undefined || !this.#isRedundant) return;
    this.#begin("lose a disk");
    platform.stop([victim], "SIGKILL");
    if (!platform.discard([victim])) return;
    platform.untilReady([platform.launch(random.chance(500) ? victim.address : undefined)]);
  }

  #restartAll(): void {
    const [platform, random, fleet] = [this.#platform, this.#random, this.#fleet];
    const signal = random.chance(600) ? "SIGTERM" : "SIGKILL";
    const addressing = random.pick(["the same", "swapped", "new"]);
    this.#begin(`restart all with ${addressing} addresses`);
    const pods = platform.shuffled(fleet.pods);
    platform.stop(pods, signal, random.pick([0, 20_000, 2 * SECOND]));
    const addresses = platform.shuffled(pods.map(({ address }) => address));
    for (const [index, pod] of pods.entries())
      if (addressing !== "the same")
        pod.address = (addressing === "swapped" ? addresses[index] : undefined) ?? fleet.newAddress();
    for (const pod of platform.shuffled(pods)) {
      platform.restart(pod);
      platform.wait(random.below(random.chance(200) ? 15 * SECOND : SECOND));
    }
    platform.untilReady(pods);
  }

  /** The cluster must stop, name the recovery command, and not be replaced by a new one. */
  #loseMajority(): void {
    const [platform, fleet, writers] = [this.#platform, this.#fleet, this.#writers];
    const voters = this.#checks.committed?.configuration.voters ?? [];
    const lost = platform
      .shuffled(fleet.pods.filter(({ raft }) => voters.includes(raft?.id ?? "")))
      .slice(0, majority(voters.length));
    const survivors = fleet.pods.filter((pod) => !lost.includes(pod));
    if (survivors.length === 0) return;
    this.#begin("lose a majority of the disks");
    for (const pod of lost) fleet.delete(pod);
    const before = writers.submitted;
    // The survivors are down at first, so the new replicas see nothing but silence and each other.
    platform.stop(survivors, "SIGKILL");
    for (let count = 0; count < 3; count += 1) platform.launch(lost[count]?.address);
    platform.wait(10 * SECOND);
    for (const pod of survivors) platform.restart(pod);
    platform.wait(10 * SECOND);
    for (const { number, instance } of fleet.pods) {
      const reason = instance?.host.status().reason ?? "ready";
      if (!reason.includes(RECOVERY_ADVICE)) this.#checks.complain(`pod ${number} does not name the recovery command: ${reason}`);
    }
    // Replicas that have seen the cluster must not forget it when discovery does.
    for (const pod of survivors) fleet.delete(pod);
    platform.wait(10 * SECOND);
    if (writers.acknowledged.some((number) => number > before))
      this.#checks.complain("a write was acknowledged without a majority");
  }

  // ---- Final checks ----

  #checkConvergence(): void {
    const [platform, checks, { pods }] = [this.#platform, this.#checks, this.#fleet];
    const isConverged = (): boolean => {
      if (checks.committed === null) return false;
      const { voters, votersOutgoing, learners, members, staged } = checks.committed.configuration;
      const isLive = (id: string): boolean => pods.some(({ raft }) => raft?.id === id);
      const isListed = ({ raft, address }: Pod): boolean =>
        members.some((member) => member.id === raft?.id && member.address === address);
      if (staged !== null || votersOutgoing.length > 0 || !pods.every(isListed) || !learners.every(isLive)) return false;
      // A dead voter stays until there is a substitute.
      if (learners.length === 0) return true;
      const zoneOf = (id: string): string | undefined => pods.find(({ raft }) => raft?.id === id)?.zone;
      const crowd = (id: string): number => voters.filter((voter) => zoneOf(voter) === zoneOf(id)).length;
      const isSpread = Math.max(...voters.map(crowd)) - Math.min(...learners.map(crowd)) < 2;
      return voters.length === this.#policy.voters && voters.every(isLive) && isSpread;
    };
    platform.untilReady(pods);
    // Faults that have just healed can still cause a change. After that, nothing may change.
    platform.wait(3 * SECOND);
    platform.until("membership has converged", isConverged);
    const { changes } = checks;
    platform.wait(this.#policy.replaceAfterMs * 1000 + 3 * SECOND);
    if (checks.changes !== changes) checks.complain("membership keeps changing without faults");
  }

  #checkWrites(): void {
    const [writers, checks] = [this.#writers, this.#checks];
    const before = writers.submitted;
    this.#platform.until("a write is acknowledged", () => (writers.acknowledged.at(-1) ?? 0) > before);
    const acknowledged = [...writers.acknowledged];
    for (const { number, instance } of this.#fleet.pods) {
      const node = instance?.host.node ?? checks.complain(`pod ${number} has no node`);
      let stored = null as ReadonlySet<number> | null;
      submitQuery(
        node,
        "linearizable",
        10_000,
        (list) => new Set(list.numbers),
        (_error, response) => {
          stored = response?.value ?? null;
        },
      );
      this.#platform.until(`pod ${number} serves a read`, () => stored !== null);
      const lost = acknowledged.find((write) => stored?.has(write) !== true);
      if (lost !== undefined) checks.complain(`pod ${number} lacks the acknowledged write ${lost}`);
    }
  }
}
