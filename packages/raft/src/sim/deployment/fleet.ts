/** The simulated platform: pods with disks and addresses, which run real `ReplicaHost`s on virtual ports, and its discovery service. */
import type { Raft } from "../../core/raft.js";
import type { Micros } from "../../core/types.js";
import { checkReplicaOptions, type NodeEvent, ReplicaHost, type ReplicaOptions } from "../../runtime/index.js";
import { SeededRandom } from "../random.js";
import { TracedRaft, type TraceRecord } from "../reference/index.js";
import type { Scheduler } from "../scheduler.js";
import { VirtualClock } from "../virtual-clock.js";
import { VirtualDisk } from "../virtual-disk.js";
import { VirtualNetwork } from "../virtual-network.js";
import { Ledger } from "./ledger.js";

export const SECOND: Micros = 1_000_000;

export interface PodInstance {
  readonly clock: VirtualClock;
  readonly host: ReplicaHost<Ledger>;
  isOpen: boolean;
  wasReady: boolean;
  isTerminating: boolean;
}

/** A disk, and the process that currently runs on it. A pod that gets an empty disk is a new pod. */
export interface Pod {
  readonly number: number;
  address: string;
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
  trace(record: TraceRecord): void;
  complain(text: string): never;
}

export interface FleetOptions {
  readonly seed: number;
  readonly scheduler: Scheduler;
  readonly replica: Omit<ReplicaOptions, "directory" | "discover" | "stateMachine">;
  readonly observer: FleetObserver;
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

  /** The pods whose disks exist. */
  get pods(): readonly Pod[] {
    return this.#pods.filter(({ isDeleted }) => !isDeleted);
  }

  get podsEverCreated(): number {
    return this.#pods.length;
  }

  newAddress(): string {
    this.#addresses += 1;
    return `host${this.#addresses}:7000`;
  }

  create(address = this.newAddress()): Pod {
    const { seed, scheduler } = this.#options;
    const number = this.#pods.length;
    const disk = new VirtualDisk({ scheduler, random: new SeededRandom(seed, 100 + number), location: `/pod${number}` });
    const pod: Pod = { number, address, disk, instance: null, raft: null, isWanted: true, isDeleted: false };
    this.#pods.push(pod);
    return pod;
  }

  start(pod: Pod): void {
    if (pod.instance !== null || pod.isDeleted || !pod.isWanted) return;
    const { seed, scheduler, replica, observer, lookup, log } = this.#options;
    log(`pod ${pod.number} starts at ${pod.address}`);
    this.#starts += 1;
    const clock = new VirtualClock(scheduler);
    const later = (body: () => void): void => void clock.setTimer(clock.now() + this.#random.between(100, 20_000), body);
    const newLedger = (): Ledger => new Ledger();
    const settings = checkReplicaOptions({ ...replica, directory: "data", discover: [], stateMachine: newLedger });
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
    const host: ReplicaHost<Ledger> = new ReplicaHost(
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
        transportAt: (address) => this.network.attach(address, clock),
      },
      newLedger,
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
        failed: (error) => observer.complain(`pod ${pod.number} has failed: ${error.message}`),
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
      if (error !== null) observer.complain(`pod ${pod.number} could not be opened: ${error.message}`);
      instance.isOpen = true;
    });
  }

  /** Sends SIGTERM. The process exits by itself. */
  terminate(pod: Pod): void {
    const { instance } = pod;
    const { scheduler, observer, log } = this.#options;
    pod.isWanted = false;
    if (instance === null || instance.isTerminating) return;
    if (!instance.isOpen) return this.kill(pod);
    log(`pod ${pod.number} gets SIGTERM`);
    instance.isTerminating = true;
    observer.terminating(pod);
    const exit = (): void => void scheduler.schedule(0, () => pod.instance === instance && this.kill(pod));
    instance.clock.asNode(() => instance.host.close(exit));
  }

  kill(pod: Pod, losesPower = false): void {
    const { instance } = pod;
    if (instance === null) return;
    this.#options.log(`pod ${pod.number} ${losesPower ? "loses power" : "exits"}`);
    pod.instance = null;
    const raft = instance.host.node?.running?.raft;
    if (raft !== undefined) this.#options.observer.trace({ type: "stop", node: raft.id });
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
