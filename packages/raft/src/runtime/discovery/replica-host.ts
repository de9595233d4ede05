/**
 * The life cycle of a replica that finds its cluster by discovery. It holds the directory lock and the peer port from the start,
 * and lends both to its node once it has committed to a cluster. Until then it is an applicant (applicant.ts), and afterwards a
 * member (member.ts). Like a node, it runs on ports, so the simulator runs this same class.
 *
 * Discovery only says where to look. Membership changes only through the Raft log, with joint consensus, so safety needs only a
 * single initial configuration, which bootstrap.ts chooses. policy.ts states the leader's membership rules, and test/sim/deployment
 * tests all of this. The use of DNS for the bootstrap follows rqlite.
 */

import { NO_CONFIGURATION } from "../../core/membership/configuration.js";
import type { Raft } from "../../core/raft.js";
import type { RaftStart } from "../../core/start.js";
import { RaftError } from "../api/errors.js";
import { asOpeningError } from "../api/given-options.js";
import type { StateMachine } from "../api/state-machine.js";
import { notExecuted } from "../group/outcomes.js";
import { newIncarnation } from "../member-id.js";
import { overriding } from "../overriding.js";
import type { Disk, Ports, Transport } from "../ports.js";
import { blockCopy } from "../process/block.js";
import { NodeHost } from "../process/node-host.js";
import type { ProcessResources } from "../process/process-resources.js";
import { bootstrapConfiguration } from "../process/static-bootstrap.js";
import { asError, OneByOne, perform, runTask, type Task } from "../task.js";
import { type Timer, Timers } from "../timers.js";
import { DiscoveryAddressCheck } from "./address-check.js";
import { Applicant } from "./applicant.js";
import { afterStep, UNPROMISED } from "./bootstrap.js";
import { type Alarm, Member } from "./member.js";
import { type Lookup, Neighbors, type NeighborsParts } from "./neighbors.js";
import { Notices } from "./notices.js";
import type { ReplicaSettings } from "./options.js";
import { PeerPort } from "./peer-port.js";
import { type ClusterSeed, idOf, type ProbeResponse, type Report, requestCodec, responseCodec } from "./probe.js";
import { Relocation } from "./relocation.js";
import { openReplicaFile, type ReplicaState, writeReplicaFile } from "./replica-file.js";

/** The I/O of a replica. Its transport is created later than the other ports, because its address may have to be discovered. */
export interface ReplicaPorts extends Omit<Ports, "transport"> {
  readonly lookup: Lookup;
  /** Finds an address in the list that belongs to this machine and is not in use. The result is null if there is none. */
  readonly findOwnAddress: (addresses: readonly string[], done: (address: string | null) => void) => void;
  /** Creates the transport, which must support probes. */
  readonly transportAt: (address: string) => Transport;
  /** Wraps the ports that are given to the node. */
  readonly wrapNodePorts?: (ports: Ports) => Ports;
}

/** The state of a replica. */
export interface ReplicaStatus {
  /** The member name. */
  readonly name: string;
  /** The peer address, or null until it is known. */
  readonly address: string | null;
  /** Whether calls through this replica succeed now, and a rollout may continue: it also votes if its vote is needed. */
  readonly ready: boolean;
  /** What the replica is waiting for, or null if it is ready. */
  readonly reason: string | null;
  readonly alarms: readonly Alarm[];
  /** Whether discovery bootstrapped the cluster. False if it comes from a static list of members, a restore or a recovery. */
  readonly bootstrapped: boolean;
}

/** The callbacks of a replica. */
export interface ReplicaListener<Machine extends StateMachine> {
  /** The node was created, and is about to open. */
  created?(node: NodeHost<Machine>): void;
  /** The node is open. */
  started?(node: NodeHost<Machine>): void;
  /** The replica is ready for the first time. */
  ready?(): void;
  /** The replica has stopped because of an error. It must still be closed. */
  failed?(error: Error): void;
  log?(level: "info" | "warn" | "error", message: string): void;
}

/** The number of ticks per election timeout, normally and during a departure. */
const TICKS = 4;
const LEAVING_TICKS = 20;

/** Empty replicas cannot tell a first start from the loss of all disks, so every bootstrap is a warning. */
const BOOTSTRAP_WARNING =
  "bootstrapping a NEW, EMPTY cluster, because no discovered replica has data. Unless this is the first start, ALL PREVIOUS DATA IS LOST: restore a backup. To make empty replicas wait instead, set bootstrap: false (--no-bootstrap) after the first start";

/** A replica, with callbacks in place of promises. */
export class ReplicaHost<Machine extends StateMachine> {
  readonly #settings: ReplicaSettings;
  readonly #ports: ReplicaPorts;
  readonly #newNode: (options: NodeHost<Machine>["options"], ports: Ports) => NodeHost<Machine>;
  readonly #listener: ReplicaListener<Machine>;
  readonly #neighborsParts: NeighborsParts;
  readonly #neighbors: Neighbors;
  readonly #processId: bigint;
  readonly #notices: Notices;
  /** Serializes the updates of the replica file. */
  readonly #updates = new OneByOne();
  /** The durable state. Null until the directory is open. */
  #state: ReplicaState | null = null;
  #port: PeerPort | null = null;
  #isBinding = false;
  /** Set while the replica checks a change of its address. `check` is null once the result is being recorded. */
  #relocation: { check: Relocation | null; reason: string } | null = null;
  #applicant: Applicant | null = null;
  #isDecided = false;
  #isOpeningNode = false;
  #member: Member | null = null;
  #wasReady = false;
  readonly #nextTick: Timer;
  #failure: string | null = null;
  #isStopped = false;
  /** The callbacks of `close`. Null before the first call, and empty once the replica has closed. */
  #closeCallbacks: (() => void)[] | null = null;
  /** Null until the replica has committed to a cluster. */
  node: NodeHost<Machine> | null = null;

  constructor(
    settings: ReplicaSettings,
    ports: ReplicaPorts,
    newMachine: () => Machine,
    listener: ReplicaListener<Machine>,
    newRaft?: (start: RaftStart) => Raft,
  ) {
    this.#settings = settings;
    this.#ports = ports;
    this.#listener = listener;
    this.#nextTick = new Timers(ports.clock).create();
    this.#newNode = (options, nodePorts) =>
      new NodeHost(options, ports.wrapNodePorts?.(nodePorts) ?? nodePorts, newMachine, newRaft);
    const electionMicros = settings.node.electionTimeoutMs * 1000;
    this.#notices = new Notices(ports.clock, electionMicros, (level, message) => listener.log?.(level, message));
    this.#processId = newIncarnation(ports.random);
    this.#neighborsParts = {
      clock: ports.clock,
      lookup: ports.lookup,
      electionMicros,
      ownReport: () => this.#report,
      probe: (address, request, done) => this.#port?.probe(address, request, done),
      changed: () => this.#advance(),
    };
    this.#neighbors = new Neighbors(this.#neighborsParts);
  }

  /** Locks and reads the directory, and listens if the address is known. Everything else continues in the background. */
  open(done: (error: Error | null) => void): void {
    runTask(
      () => this.#open(),
      (error) => {
        const leave = false;
        if (error !== null) return this.close(() => done(asOpeningError("dataDirectory", error)), leave);
        done(null);
        this.#tick();
      },
    );
  }

  *#open(): Task<void> {
    const { disk, random } = this.#ports;
    const { namePrefix, fingerprint, address } = this.#settings;
    yield* perform((done) => disk.lock(done));
    this.#state = yield* openReplicaFile(disk, random, namePrefix, fingerprint);
    if (address !== null) yield* perform((done) => this.#listen(address, done));
  }

  status(): ReplicaStatus {
    const reason = this.#reason;
    return {
      name: this.#state?.name ?? "",
      address: this.#port?.address ?? null,
      ready: reason === null,
      reason,
      alarms: this.#isStopped ? [] : (this.#member?.alarms ?? []),
      bootstrapped: (this.#state?.cluster?.initialVoters.length ?? 0) > 0,
    };
  }

  get #reason(): string | null {
    if (this.#isStopped) return this.#failure ?? "the replica is closed";
    if (this.#member !== null) return this.#member.reason;
    if (this.#relocation !== null) return this.#relocation.reason;
    if (this.#isDecided) return "the node is starting";
    if (this.#applicant !== null) return this.#applicant.reason;
    const { lookupFailure, discovered } = this.#neighbors;
    if (lookupFailure !== null) return `discovery failed: ${lookupFailure}`;
    return (
      "none of the discovered addresses is a local address with a free port (found " +
      `${discovered.slice(0, 5).join(", ") || "none"}): make discovery list replicas before they are ready, or set this ` +
      "replica's peer address"
    );
  }

  get #report(): Report {
    const { name = "", incarnation = 0n, cluster = null } = this.#state ?? {};
    const { leader = null, isLeaving = false, needsRecovery = false } = this.#member ?? {};
    return {
      name,
      incarnation,
      address: this.#port?.address ?? "",
      settings: this.#settings.fingerprint,
      cluster,
      leader,
      isLeaving,
      details: {
        processId: this.#processId,
        token: this.#settings.token,
        isRelocating: this.#relocation !== null,
        needsRecovery,
      },
    };
  }

  // ---- Background work ----

  #tick(): void {
    if (this.#isStopped) return;
    const { disk } = this.#ports;
    // A node watches the directory itself.
    const lost = this.node === null ? (disk.checkLock?.() ?? null) : null;
    if (lost !== null) return this.#fail(asOpeningError("dataDirectory", lost));
    const electionMicros = this.#settings.node.electionTimeoutMs * 1000;
    const interval = Math.ceil(electionMicros / (this.#member?.isLeaving === true ? LEAVING_TICKS : TICKS));
    this.#nextTick.start(interval, () => this.#tick());

    if (this.#port === null) this.#neighbors.lookUp(electionMicros);
    this.#applicant?.tick();
    if (this.node?.isUp === true) this.#member?.tick();
    this.#advance();
    if (this.#closeCallbacks === null) this.#notices.update(this.status());
  }

  #advance(): void {
    if (this.#isStopped) return;
    if (this.#port === null) this.#findAddress();
    this.#considerRelocation();
    this.#applicant?.consider();
    if (this.node?.isUp === true) this.#member?.consider();
    if (!this.#wasReady && this.#member?.reason === null) {
      this.#wasReady = true;
      this.#listener.ready?.();
    }
    if (this.#member?.mayStop === true) this.#release();
  }

  // ---- The peer port ----

  #findAddress(): void {
    const { discovered, lookupFailure, hasLookedUp } = this.#neighbors;
    // The previous address is preferred, and lets a member restart while discovery is down.
    const previous = this.#state?.address ?? null;
    const isUsable = previous !== null && (lookupFailure !== null || discovered.includes(previous));
    if (this.#isBinding || !hasLookedUp) return;
    this.#isBinding = true;
    this.#ports.findOwnAddress(isUsable ? [previous, ...discovered] : discovered, (address) => {
      if (this.#isStopped) return;
      const finish = (error: Error | null): void => {
        this.#isBinding = false;
        // Another replica on this machine may have bound the address first. The next tick tries again.
        if (error !== null && !(error instanceof RaftError && error.code === "address")) this.#fail(error);
      };
      if (address === null) finish(null);
      else this.#listen(address, finish);
    });
  }

  #listen(address: string, done: (error: Error | null) => void): void {
    let port: PeerPort;
    try {
      port = new PeerPort(address, this.#ports.transportAt(address), {
        probed: (request, respond) => this.#probed(request, respond),
        warning: (message) => this.#listener.log?.("warn", message),
      });
    } catch (error) {
      return done(asError(error));
    }
    port.listen((error) => {
      if (error !== null || this.#isStopped)
        return port.close(() => done(error === null ? null : asOpeningError("address", error)));
      this.#port = port;
      const previous = this.#state?.address ?? address;
      if (previous !== address) this.#relocation = { check: new Relocation(previous, this.#neighborsParts), reason: "" };
      done(null);
      if (this.#relocation === null) this.#begin();
      else this.#considerRelocation();
    });
  }

  #considerRelocation(): void {
    const relocation = this.#relocation;
    const verdict = relocation?.check?.consider();
    if (relocation === null || verdict === undefined) return;
    if (verdict.kind === "waiting") {
      relocation.reason = verdict.reason;
    } else if (verdict.kind === "copy") {
      relocation.check = null;
      blockCopy(this.#ports.disk, verdict.evidence, (reason) => this.#fail(asOpeningError("dataDirectory", new Error(reason))));
    } else {
      this.#relocation = null;
      this.#begin();
    }
  }

  #begin(): void {
    const state = this.#state;
    if (state === null || this.#isStopped) return;
    const address = this.#port?.address ?? null;
    if (state.address !== address)
      return this.#update(
        () => ({ address }),
        () => this.#begin(),
      );
    if (state.cluster !== null) return this.#startNode();
    const { clock, random } = this.#ports;
    const decide = (cluster: ClusterSeed): void => this.#decide(cluster);
    this.#applicant = new Applicant({ settings: this.#settings, state, neighbors: this.#neighbors, clock, random, decide });
    this.#advance();
  }

  #probed(bytes: Uint8Array, respond: (response: Uint8Array | null) => void): void {
    const request = requestCodec.decode(bytes);
    if (request === null || this.#isStopped || this.#port === null) return respond(null);
    const reply = (extra: Partial<ProbeResponse>): void =>
      respond(responseCodec.encode({ from: this.#report, acceptor: null, verdict: null, ...extra }));
    if (request.from.settings !== this.#settings.fingerprint || request.from.details?.isRelocating === true) return reply({});
    if (this.#member !== null && this.node?.isUp === true) return reply({ verdict: this.#member.handleReport(request.from) });
    this.#applicant?.handleReport(request.from);
    if ((request.prepare ?? request.accept) === null || this.#applicant?.isAcceptor !== true) return reply({});
    this.#update(
      (state) => (state.cluster === null ? { acceptor: afterStep(state.acceptor, request) } : {}),
      ({ cluster, acceptor }) => reply({ acceptor: cluster === null ? acceptor : null }),
    );
  }

  /** Changes the replica file. Neither `then` nor any other code sees the new state before it is durable. */
  #update(change: (state: ReplicaState) => Partial<ReplicaState>, then: (state: ReplicaState) => void): void {
    this.#updates.run(
      () => this.#write(change),
      (error) => {
        if (error !== null) this.#fail(asOpeningError("dataDirectory", error));
        else if (!this.#isStopped && this.#state !== null) then(this.#state);
      },
    );
  }

  *#write(change: (state: ReplicaState) => Partial<ReplicaState>): Task<void> {
    const state = this.#state;
    if (state === null || this.#isStopped) return;
    const changed = change(state);
    if (Object.entries(changed).every(([field, value]) => Reflect.get(state, field) === value)) return;
    yield* writeReplicaFile(this.#ports.disk, { ...state, ...changed });
    this.#state = { ...state, ...changed };
  }

  // ---- The node ----

  #decide(cluster: ClusterSeed): void {
    if (this.#isDecided) return;
    this.#isDecided = true;
    this.#applicant = null;
    this.#update(
      () => ({ cluster, acceptor: UNPROMISED }),
      (state) => {
        if (cluster.initialVoters.some((voter) => idOf(voter) === idOf(state))) this.#listener.log?.("warn", BOOTSTRAP_WARNING);
        this.#startNode();
      },
    );
  }

  #startNode(): void {
    const [state, port] = [this.#state, this.#port];
    if (state?.cluster == null || port === null) return;
    this.#isDecided = true;
    const { name, incarnation, cluster } = state;
    const { node: options, policy, zone } = this.#settings;
    const { clock, random, disk, heap } = this.#ports;
    const { initialVoters } = cluster;
    const isInitialVoter = initialVoters.some((voter) => idOf(voter) === idOf(state));
    const bootstrap = isInitialVoter ? bootstrapConfiguration(initialVoters, initialVoters, options.leases) : NO_CONFIGURATION;
    const discovered = { clusterId: cluster.id, incarnation, zone, founding: initialVoters.length === 0 ? null : bootstrap };
    // The node takes part in Raft only after the file says that its log exists.
    const transport = port.lend((proceed) => this.#update(() => ({ hasNode: true }), proceed));
    const node = this.#newNode(
      { ...options, id: name, address: port.address, discovered },
      { clock, random, transport, disk: withoutLocking(disk), heap },
    );
    this.node = node;
    const addressCheck = new DiscoveryAddressCheck(this.#neighbors, clock, options.electionTimeoutMs * 1000);
    (node.hostProcess as ProcessResources).vetting.addressCheck = addressCheck;
    node.onFailure = (reason) => this.fail(reason);
    this.#listener.created?.(node);
    this.#isOpeningNode = true;
    node.open((error) => {
      this.#isOpeningNode = false;
      if (this.#closeCallbacks !== null) return this.#release();
      if (error !== null) return this.#fail(error);
      if (node.running === null || this.#isStopped) return;
      const info = (message: string): void => this.#listener.log?.("info", message);
      this.#member = new Member({
        group: node,
        running: node.running,
        cluster,
        policy,
        neighbors: this.#neighbors,
        addressCheck,
        ownReport: () => this.#report,
        info,
      });
      this.#listener.started?.(node);
      this.#tick();
    });
  }

  // ---- Stopping ----

  get hasStopped(): boolean {
    return this.#isStopped;
  }

  fail(reason: string): void {
    this.node?.fail(reason);
    this.#fail(notExecuted("failed", reason));
  }

  #fail(error: Error): void {
    if (this.#isStopped) return;
    this.#failure = error.message;
    this.#isOpeningNode = false;
    this.#stop();
    if (this.#closeCallbacks === null) this.#listener.failed?.(error);
    else this.#release();
  }

  #stop(): void {
    this.#isStopped = true;
    this.#nextTick.cancel();
  }

  /** With `leave`, a running member first waits a bounded time to be relieved of its vote. Call it only after `open` is done. */
  close(done: () => void, leave = true): void {
    if (this.#closeCallbacks?.length === 0) return done();
    if (this.#closeCallbacks !== null) return void this.#closeCallbacks.push(done);
    this.#closeCallbacks = [done];
    if (!leave || this.#isStopped || this.#member === null) return this.#release();
    this.#member.leave();
    this.#tick();
  }

  #release(): void {
    // A node that is opening still writes to the directory, so the lock must be kept until it has finished.
    if (this.#isOpeningNode) return;
    this.#stop();
    const [node, port, updates] = [this.node, this.#port, this.#updates];
    const { disk } = this.#ports;
    const handsOver = true;
    const release = function* (): Task<void> {
      if (node !== null) yield* perform((done) => node.hostProcess.beforeClose(() => node.close(() => done(null), handsOver)));
      if (port !== null) yield* perform((done) => port.close(() => done(null)));
      yield* perform((done) => updates.run(() => perform((unlocked) => disk.unlock(unlocked)), done));
    };
    runTask(release, () => {
      for (const closer of this.#closeCallbacks?.splice(0) ?? []) closer();
    });
  }
}

/** The disk as the node sees it. The replica holds the lock. */
function withoutLocking(disk: Disk): Disk {
  return overriding(disk, {
    lock: (done) => done(null),
    checkLock: () => disk.checkLock?.() ?? null,
    unlock: (done) => done(null),
  });
}
