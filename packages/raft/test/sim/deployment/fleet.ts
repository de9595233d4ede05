/** The simulated platform: pods with disks and addresses, which run real `ReplicaHost`s on virtual ports, and its discovery service. */

import type { Raft } from "../../../src/core/raft.js";
import type { Micros } from "../../../src/core/types.js";
import type { ErrorSubject } from "../../../src/runtime/api/structured-error.js";
import { checkReplicaOptions, type ReplicaOptions } from "../../../src/runtime/discovery/options.js";
import { ReplicaHost } from "../../../src/runtime/discovery/replica-host.js";
import type { Hello, NodeEvent, Transport } from "../../../src/runtime/index.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import type { Scheduler } from "../../../src/sim/ports/scheduler.js";
import { VirtualClock } from "../../../src/sim/ports/virtual-clock.js";
import { VirtualDisk } from "../../../src/sim/ports/virtual-disk.js";
import { VirtualNetwork } from "../../../src/sim/ports/virtual-network.js";
import { TracedRaft, type TraceRecord } from "../../../src/sim/reference/index.js";
import { NumberList } from "./number-list.js";

export const SECOND: Micros = 1_000_000;

export interface PodInstance {
  readonly clock: VirtualClock;
  readonly host: ReplicaHost<NumberList>;
  isOpen: boolean;
  wasReady: boolean;
  isTerminating: boolean;
}

/** A disk, and the process that currently runs on it. A pod that gets an empty disk is a new pod. */
export interface Pod {
  readonly number: number;
  address: string;
  /** Empty if the pod has none. */
  readonly zone: string;
  /** Set if the pod runs on a copy of another pod's disk. It has a discovery service of its own. */
  readonly copy: { readonly lookup: () => readonly string[] } | null;
  /** Why the latest process stopped by itself, or could not start. */
  failure: (ErrorSubject & Error) | null;
  readonly disk: VirtualDisk;
  instance: PodInstance | null;
  /** The core of the latest process that had one. It outlives the process, as the disk does. */
  raft: Raft | null;
  /** Whether the platform wants the pod to run, and restarts it after a crash. */
  isWanted: boolean;
  isDeleted: boolean;
}

export interface FleetObserver {
  processStarted(pod: Pod): void;
  terminating(pod: Pod): void;
  nodeCreated(pod: Pod, clusterId: string): void;
  coreStarted(pod: Pod, raft: Raft): void;
  event(pod: Pod, raft: Raft, event: NodeEvent): void;
  stepped(raft: Raft): void;
  ready(pod: Pod): void;
  received(pod: Pod, from: Hello): void;
  trace(record: TraceRecord): void;
  complain(text: string): never;
}

const ignore = (): void => undefined;

/** For copies, which are outside the cluster and its invariants. */
export const UNOBSERVED: Omit<FleetObserver, "complain"> = {
  processStarted: ignore,
  terminating: ignore,
  nodeCreated: ignore,
  coreStarted: ignore,
  event: ignore,
  stepped: ignore,
  ready: ignore,
  received: ignore,
  trace: ignore,
};

export interface FleetOptions {
  readonly seed: number;
  readonly scheduler: Scheduler;
  readonly replica: Omit<ReplicaOptions, "directory" | "discover" | "stateMachine">;
  readonly observer: FleetObserver;
  /** Each pod runs in a random one of these zones. */
  readonly zones?: readonly string[];
  /** Returns the result of one lookup, or null if it fails. */
  readonly lookup: () => readonly string[] | null;
  readonly log: (text: string) => void;
}

export class Fleet {
  readonly #options: FleetOptions;
  readonly #random: SeededRandom;
  readonly network: VirtualNetwork;
  readonly #pods: Pod[] = [];
  #starts = 0;
  #addresses = 0;

  constructor(options: FleetOptions) {
    this.#options = options;
    this.#random = new SeededRandom(options.seed, 2);
    this.network = new VirtualNetwork({ scheduler: options.scheduler, random: new SeededRandom(options.seed, 3) });
  }

  /** The pods whose disks exist, apart from copies. */
  get pods(): readonly Pod[] {
    return this.#pods.filter(({ isDeleted, copy }) => !isDeleted && copy === null);
  }

  get copies(): readonly Pod[] {
    return this.#pods.filter(({ isDeleted, copy }) => !isDeleted && copy !== null);
  }

  get podsEverCreated(): number {
    return this.#pods.length;
  }

  newAddress(): string {
    this.#addresses += 1;
    return `host${this.#addresses}:7000`;
  }

  create(address = this.newAddress(), zone = this.#random.pick(this.#options.zones ?? []) ?? ""): Pod {
    return this.#add(address, zone, null);
  }

  /** Creates a pod on a snapshot of another pod's disk. */
  createCopy(original: Pod, lookup: () => readonly string[]): Pod {
    const pod = this.#add(this.newAddress(), original.zone, { lookup });
    pod.disk.copyFrom(original.disk);
    this.#options.log(`pod ${pod.number} gets a copy of the disk of pod ${original.number}`);
    return pod;
  }

  #add(address: string, zone: string, copy: Pod["copy"]): Pod {
    const { seed, scheduler } = this.#options;
    const number = this.#pods.length;
    const random = new SeededRandom(seed, 100 + number);
    const disk = new VirtualDisk({ scheduler, random, location: `/pod${number}`, canDetach: true });
    const state = { failure: null, instance: null, raft: null, isWanted: true, isDeleted: false };
    const pod: Pod = { number, address, zone, copy, disk, ...state };
    this.#pods.push(pod);
    return pod;
  }

  #observerOf({ copy }: Pod): Omit<FleetObserver, "complain"> {
    return copy === null ? this.#options.observer : UNOBSERVED;
  }

  #transport(pod: Pod, address: string, clock: VirtualClock): Transport {
    const transport = this.network.attach(address, clock);
    return {
      ...transport,
      start: (handler) =>
        transport.start({
          ...handler,
          received: (hello, channel, payload) => {
            this.#observerOf(pod).received(pod, hello);
            handler.received(hello, channel, payload);
          },
        }),
    };
  }

  /** Only a copy, or a pod that has lost its directory, may stop by itself. */
  #failed(pod: Pod, instance: PodInstance, error: Error): void {
    const { message } = error;
    const { observer, scheduler, log } = this.#options;
    if (pod.copy === null && !pod.disk.isDetached) observer.complain(`pod ${pod.number} has failed: ${message}`);
    log(`pod ${pod.number} has failed: ${message}`);
    pod.failure = error;
    scheduler.schedule(0, () => pod.instance === instance && this.kill(pod));
  }

  start(pod: Pod): void {
    if (pod.instance !== null || pod.isDeleted || !pod.isWanted) return;
    const { seed, scheduler, log } = this.#options;
    const replica = { ...this.#options.replica, zone: pod.zone };
    const observer = this.#observerOf(pod);
    const { lookup } = pod.copy ?? this.#options;
    pod.failure = null;
    log(`pod ${pod.number} starts at ${pod.address}`);
    this.#starts += 1;
    const clock = new VirtualClock(scheduler);
    const later = (body: () => void): void => void clock.setTimer(clock.now() + this.#random.between(100, 20_000), body);
    const newList = (): NumberList => new NumberList();
    const settings = checkReplicaOptions({ ...replica, directory: "data", discover: [], stateMachine: newList });
    let raft: Raft | null = null;
    const noticeCore = (): Raft | null => {
      const running = host.node?.running?.raft ?? null;
      if (raft === null && running !== null) {
        raft = running;
        pod.raft = running;
        observer.coreStarted(pod, running);
      }
      return raft;
    };
    const host: ReplicaHost<NumberList> = new ReplicaHost(
      settings,
      {
        clock,
        random: new SeededRandom(seed, 10_000 + this.#starts),
        disk: pod.disk.mount((body) => clock.asNode(body)),
        lookup: (done) => {
          const addresses = lookup();
          later(() => done(addresses === null ? new Error("the lookup failed") : null, addresses));
        },
        findOwnAddress: (addresses, done) => later(() => done(addresses.includes(pod.address) ? pod.address : null)),
        transportAt: (address) => this.#transport(pod, address, clock),
      },
      newList,
      {
        created: (node) => {
          observer.nodeCreated(pod, node.options.discovered?.clusterId ?? "");
          node.onEvent = (event) => {
            const core = noticeCore();
            if (core !== null) observer.event(pod, core, event);
          };
        },
        ready: () => {
          instance.wasReady = true;
          log(`pod ${pod.number} is ready`);
          observer.ready(pod);
        },
        failed: (error) => this.#failed(pod, instance, error),
        log: (level, message) => log(`pod ${pod.number} (${host.status().name}) ${level}: ${message}`),
      },
      (start) => new TracedRaft(start, (record) => observer.trace(record)),
    );
    const instance: PodInstance = { clock, host, isOpen: false, wasReady: false, isTerminating: false };
    pod.instance = instance;
    clock.afterRun = () => {
      const core = pod.instance === instance ? noticeCore() : null;
      if (core !== null) observer.stepped(core);
    };
    observer.processStarted(pod);
    host.open((error) => {
      if (error === null) instance.isOpen = true;
      else this.#failed(pod, instance, error);
    });
  }

  /** Sends SIGTERM. The process exits by itself. */
  terminate(pod: Pod): void {
    const { instance } = pod;
    const { scheduler, log } = this.#options;
    pod.isWanted = false;
    if (instance === null || instance.isTerminating) return;
    if (!instance.isOpen) return this.kill(pod);
    log(`pod ${pod.number} gets SIGTERM`);
    instance.isTerminating = true;
    this.#observerOf(pod).terminating(pod);
    const exit = (): void => void scheduler.schedule(0, () => pod.instance === instance && this.kill(pod));
    instance.clock.asNode(() => instance.host.close(exit));
  }

  kill(pod: Pod, losesPower = false): void {
    const { instance } = pod;
    if (instance === null) return;
    this.#options.log(`pod ${pod.number} ${losesPower ? "loses power" : "exits"}`);
    pod.instance = null;
    const raft = instance.host.node?.running?.raft;
    if (raft !== undefined) this.#observerOf(pod).trace({ type: "stop", node: raft.id });
    instance.clock.kill();
    this.network.crash(pod.address);
    if (losesPower) pod.disk.powerLoss(this.#random);
    else pod.disk.kill();
  }

  delete(pod: Pod): void {
    this.kill(pod);
    this.#options.log(`pod ${pod.number} is deleted with its disk`);
    pod.isDeleted = true;
  }
}
