/** Replicas of a self-managing cluster on virtual ports, for scripted scenarios. */
import { expect } from "vitest";
import type { ReplicaOptions } from "../../../src/runtime/discovery/options.js";
import { Scheduler } from "../../../src/sim/ports/scheduler.js";
import { Fleet, type FleetObserver, type Pod, SECOND, UNOBSERVED } from "../../sim/deployment/fleet.js";

export class Replicas {
  readonly scheduler = new Scheduler();
  readonly log: string[] = [];
  readonly fleet: Fleet;
  /** The options of the replicas that start next. */
  readonly options: { -readonly [Name in keyof ReplicaOptions]?: ReplicaOptions[Name] };
  /** Replaces the complete discovery result. */
  lookup: (() => readonly string[] | null) | null = null;
  lookups = 0;
  /** The addresses from which pods other than copies have received messages. */
  readonly senders = new Set<string | undefined>();

  constructor(options: Partial<ReplicaOptions> = {}) {
    this.options = { name: "app", insecure: true, segmentBytes: 65_536, ...options };
    const observer: FleetObserver = {
      ...UNOBSERVED,
      received: (_pod, { address }) => this.senders.add(address),
      complain: (text) => expect.fail(text),
    };
    const lookup = () => {
      this.lookups += 1;
      return this.lookup === null ? this.fleet.pods.map(({ address }) => address) : this.lookup();
    };
    this.fleet = new Fleet({
      seed: 1,
      scheduler: this.scheduler,
      replica: this.options,
      observer,
      lookup,
      log: (text) => this.log.push(text),
    });
  }

  start(count: number): [Pod, Pod, Pod, ...Pod[]] {
    const pods = Array.from({ length: count }, () => this.fleet.create());
    for (const pod of pods) this.fleet.start(pod);
    return pods as [Pod, Pod, Pod, ...Pod[]];
  }

  /** Blocks all traffic between the two groups. Returns a function that heals the partition. */
  partition(one: readonly Pod[], other: readonly Pod[]): () => void {
    const { network } = this.fleet;
    const heals = one.flatMap(({ address }) =>
      other.flatMap((pod) => [network.cut(address, pod.address), network.cut(pod.address, address)]),
    );
    return () => {
      for (const heal of heals) heal();
    };
  }

  /** Makes discovery list every replica under another name than it announces, as with IP addresses and host names. */
  listAliases(): () => readonly string[] {
    const { fleet } = this;
    const attach = fleet.network.attach.bind(fleet.network);
    fleet.network.attach = (address, clock) => {
      const transport = attach(address, clock);
      return { ...transport, probe: (to, request, done) => transport.probe?.(to.replace("ip-", ""), request, done) };
    };
    this.lookup = () => [...fleet.pods, ...fleet.copies].map(({ address }) => `ip-${address}`);
    return this.lookup as () => readonly string[];
  }

  /** Starts a pod that is given its address, instead of finding it by discovery. */
  startWithAddress(pod: Pod): void {
    this.options.address = pod.address;
    this.fleet.start(pod);
  }

  /** Restarts a pod at a new address. */
  move(pod: Pod): void {
    this.fleet.kill(pod);
    pod.address = this.fleet.newAddress();
    this.fleet.start(pod);
  }

  wait(seconds: number): void {
    this.scheduler.runUntil(() => false, seconds * SECOND);
  }

  untilReady(pods = this.fleet.pods): void {
    this.scheduler.runUntil(() => pods.every(({ instance }) => instance?.wasReady), 30 * SECOND);
    expectReady(pods);
  }

  get leader(): Pod {
    return this.fleet.pods.find(({ instance, raft }) => instance !== null && raft?.role === "leader") ?? expect.fail("no leader");
  }

  get follower(): Pod {
    return this.fleet.pods.find((pod) => pod !== this.leader) ?? expect.fail("no follower");
  }

  get clusterIds(): ReadonlySet<string> {
    return new Set(this.fleet.pods.flatMap(({ instance }) => instance?.host.node?.status().clusterId ?? []));
  }
}

export const reasonOf = ({ instance }: Pod) => instance?.host.status().reason;
export const alarmsOf = ({ instance }: Pod) => instance?.host.status().alarms.map(({ type }) => type);

export function expectReady(pods: readonly Pod[]): void {
  expect(pods.map(reasonOf)).toEqual(pods.map(() => null));
}
