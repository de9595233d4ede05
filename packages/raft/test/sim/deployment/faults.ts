/** The background faults of a deployment simulation: crashes, pauses, partitions, and an unreliable discovery service. */
import type { Micros } from "../../../src/core/types.js";
import type { SeededRandom } from "../../../src/sim/ports/random.js";
import type { Scheduler } from "../../../src/sim/ports/scheduler.js";
import { type Fleet, type Pod, SECOND } from "./fleet.js";

export interface FaultParts {
  readonly scheduler: Scheduler;
  readonly random: SeededRandom;
  readonly fleet: () => Fleet;
  readonly expect: number;
  readonly log: (text: string) => void;
}

const MAX_STALE_RESULTS = 8;

export class DeploymentFaults {
  readonly #parts: FaultParts;
  /** Undoes each fault that is in effect. */
  readonly #active = new Set<() => void>();
  readonly #earlierResults: (readonly string[])[] = [];
  /** Whether processes crash and pause, and the network partitions. */
  isStormy = false;
  /** Whether lookups fail, and return stale or partial results. */
  isDiscoveryFlaky = false;
  /** Addresses that every successful lookup includes. */
  pinned: readonly string[] = [];
  count = 0;

  constructor(parts: FaultParts) {
    this.#parts = parts;
    this.#scheduleNext();
  }

  /** Ends all faults, and starts no new ones until they are enabled again. */
  heal(): void {
    this.isStormy = false;
    this.isDiscoveryFlaky = false;
    for (const undo of [...this.#active]) undo();
  }

  /** Runs `body` without crashes, pauses or partitions other than its own, and heals those afterwards. */
  withoutStorm(body: () => void): void {
    const { isStormy, isDiscoveryFlaky } = this;
    this.heal();
    this.isDiscoveryFlaky = isDiscoveryFlaky;
    body();
    this.heal();
    Object.assign(this, { isStormy, isDiscoveryFlaky });
  }

  lookup(): readonly string[] | null {
    const result = this.#unreliableLookup();
    return result === null ? null : [...result, ...this.pinned];
  }

  /**
   * Returns a stale, partial or failed result, within the one assumption that bootstrap makes: discovery never shows two disjoint
   * groups of `expect` empty replicas. That is impossible while fewer than twice `expect` pods have ever existed. Later, a result
   * that is large enough to bootstrap from also lists the pods that have data, whether or not they are reachable.
   */
  #unreliableLookup(): readonly string[] | null {
    const { random, expect } = this.#parts;
    const fleet = this.#parts.fleet();
    const current = fleet.pods.map(({ address }) => address);
    if (this.#earlierResults.at(-1)?.join() !== current.join()) this.#earlierResults.push(current);
    if (this.#earlierResults.length > MAX_STALE_RESULTS) this.#earlierResults.shift();
    if (!this.isDiscoveryFlaky || random.chance(300)) return current;
    if (random.chance(150)) return null;
    const base = random.chance(300) ? (random.pick(this.#earlierResults) ?? current) : current;
    const partial = base.filter(() => random.chance(650));
    if (partial.length < expect || fleet.podsEverCreated < 2 * expect) return partial;
    const withData = fleet.pods.filter(({ raft }) => raft !== null).map(({ address }) => address);
    return [...partial, ...(withData.length === 0 ? current : withData)];
  }

  #scheduleNext(): void {
    const { scheduler, random } = this.#parts;
    scheduler.schedule(random.chance(300) ? random.below(SECOND / 10) : random.below(8 * SECOND), () => {
      if (this.isStormy) this.strike();
      this.#scheduleNext();
    });
  }

  strike(): void {
    const { random, log } = this.#parts;
    const fleet = this.#parts.fleet();
    const running = fleet.pods.filter(({ instance }) => instance !== null);
    const leader = running.find(({ raft }) => raft?.role === "leader");
    const victim = (random.chance(400) ? leader : undefined) ?? random.pick(running);
    if (victim === undefined) return;
    this.count += 1;
    const kind = random.below(10);
    const duration = random.below(random.chance(300) ? 16 * SECOND : 3 * SECOND);
    if (kind < 4) {
      fleet.kill(victim, kind < 2);
      this.#hold(duration, () => fleet.start(victim));
    } else if (kind < 5) {
      const clock = victim.instance?.clock;
      log(`pod ${victim.number} is paused`);
      clock?.pause();
      this.#hold(Math.min(duration, 5 * SECOND), () => clock?.resume());
    } else {
      this.partition([victim, ...running.filter(() => kind >= 8 && random.chance(400))], kind === 5, duration);
    }
  }

  partition(side: readonly Pod[], isOneWay: boolean, duration: Micros): void {
    const { network, pods, copies } = this.#parts.fleet();
    const names = `pods ${side.map(({ number }) => number).join(", ")}`;
    this.#parts.log(`${names} are partitioned from the others${isOneWay ? ", in one direction" : ""}`);
    const others = [...pods, ...copies].filter((pod) => !side.includes(pod));
    const heals = side.flatMap(({ address }) =>
      others.flatMap((other) => [
        network.cut(address, other.address),
        ...(isOneWay ? [] : [network.cut(other.address, address)]),
      ]),
    );
    this.#hold(duration, () => {
      this.#parts.log(`the partition of ${names} heals`);
      for (const heal of heals) heal();
    });
  }

  #hold(duration: Micros, undo: () => void): void {
    const end = (): void => {
      if (this.#active.delete(end)) undo();
    };
    this.#active.add(end);
    this.#parts.scheduler.schedule(duration, end);
  }
}
