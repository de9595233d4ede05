/** Complete nodes with default timeouts, on slow links and disks. It measures what callers see, and what crosses the network. */
import { defineMachine } from "../../../src/index.js";
import { nativeCrc32c } from "../../../src/platform/native-crc32c.js";
import { checkNodeOptions } from "../../../src/runtime/api/options.js";
import { accelerateCrc32c } from "../../../src/runtime/crc32c.js";
import { submitProposal, submitRead } from "../../../src/runtime/group/requests.js";
import { openClientSession } from "../../../src/runtime/group/sessions/client-session.js";
import type { GroupHost } from "../../../src/runtime/host/group-host.js";
import { type NodeEvent, NodeHost, type RaftError, type RaftNodeOptions, type StateMachine } from "../../../src/runtime/index.js";
import { decodePayload } from "../../../src/runtime/wire/payload.js";
import { HostChecks } from "../../../src/sim/checks/host-checks.js";
import type { LinkCapacity } from "../../../src/sim/ports/virtual-links.js";
import { FAIR_WEATHER } from "../../../src/sim/ports/virtual-network.js";
import { type VirtualProcess, VirtualWorld } from "../../runtime/virtual-world.js";

accelerateCrc32c(nativeCrc32c);

const WEATHER = { ...FAIR_WEATHER, delayHigh: 500, maxQueueBytes: 64 * 1024 * 1024 };

export interface Setting {
  readonly seed: number;
  readonly members: number;
  /** The bandwidth per follower. With `sharesUplink`, the links are fast, and a host's uplink has their total instead. */
  readonly mbit: number;
  readonly sharesUplink?: boolean;
  readonly roundTripMs: number;
  readonly syncMs: number;
  readonly isVersioned?: boolean;
  /** The named groups of each process. Default: a single node. */
  readonly groups?: readonly string[];
  /** The processor time of one command. Default: none. */
  readonly commandMicros?: number;
  /** The processor time of a classic machine's batch, whatever its size. */
  readonly batchMicros?: number;
  /** A classic machine without `applyInSteps`. */
  readonly isBlocking?: boolean;
  /** The minimum size of the change that a versioned command makes. */
  readonly changeBytes?: number;
  readonly stateBytes?: number;
  readonly options?: Partial<RaftNodeOptions>;
}

/** The outcomes of one kind of call. */
export class Calls {
  done = 0;
  pending = 0;
  slowestMs = 0;
  isStopped = false;
  readonly errors: RaftError[] = [];
}

interface SlowProcess extends VirtualProcess {
  host: NodeHost<StateMachine> | GroupHost<StateMachine>;
  spend: (micros: number) => void;
}

function versionedMachine(work: () => void, changeBytes = 0) {
  return defineMachine({
    version: 1,
    initial: { count: 0, text: "" },
    commands: {
      put(state, text: string) {
        work();
        state.count += 1;
        state.text = `${state.count}${text}`.padEnd(changeBytes);
      },
    },
  });
}

const versioned = versionedMachine(() => undefined);

export class SlowCluster extends VirtualWorld<SlowProcess> {
  readonly names: readonly string[];
  readonly groups: readonly string[];
  /** The events of all groups, and the bytes sent to each member, since the cluster first had its leaders. */
  readonly events: NodeEvent[] = [];
  readonly bytesTo = new Map<string, number>();
  /** How many commands each member has run. */
  readonly executed = new Map<string, number>();
  /** The processor time of a member's nth command. */
  costOf: (nth: number, name: string) => number;
  batchMicros: number;
  readonly #setting: Setting;
  readonly #links: LinkCapacity;
  readonly #checks = new HostChecks((text) => this.complain(text));

  constructor(setting: Setting) {
    super(setting.seed);
    const { members, mbit, sharesUplink = false, roundTripMs, syncMs, groups } = setting;
    this.#setting = setting;
    this.costOf = () => setting.commandMicros ?? 0;
    this.batchMicros = setting.batchMicros ?? 0;
    this.names = ["a", "b", "c", "d", "e"].slice(0, members);
    this.groups = groups ?? [""];
    const rate = mbit * 125_000;
    const bandwidth = sharesUplink ? { bytesPerSecond: [100 * rate], uplinkBytesPerSecond: (members - 1) * rate } : {};
    const links = { bytesPerSecond: [rate], ...bandwidth, latency: roundTripMs * 500, receiptMicros: 400_000 };
    this.#links = links;
    this.network.setWeather({ ...WEATHER, links });
    for (const name of this.names) this.add(name);
    this.setSyncTime(syncMs);
    for (const name of this.names) this.start(name);
    this.run(4000);
    for (const group of groups ?? []) (this.at("a").host as GroupHost<StateMachine>).create(group, null, 20_000, () => undefined);
    // Long enough for idle groups to quiesce.
    this.run(groups === undefined ? 1000 : 8000);
    this.events.length = 0;
    this.bytesTo.clear();
  }

  start(name: string): void {
    const { groups, isVersioned = false, stateBytes = 0, commandMicros = 0, isBlocking = false } = this.#setting;
    const process = this.at(name);
    const ports = this.boot(process, this.seed * 1000);
    const spend = this.#processorOf(process.clock);
    process.spend = spend;
    const work = (): undefined => {
      const nth = (this.executed.get(name) ?? 0) + 1;
      this.executed.set(name, nth);
      spend(this.costOf(nth, name));
    };
    const beginBatch = (): void => spend(this.batchMicros);
    const inSteps: Pick<StateMachine, "applyInSteps"> = {
      *applyInSteps(entries) {
        beginBatch();
        for (let count = 0, since = process.clock.now(); count < entries.length; count += 1) {
          work();
          if (process.clock.now() - since < 10_000) continue;
          yield;
          since = process.clock.now();
        }
        return entries.map(() => undefined);
      },
    };
    const sink = (): StateMachine => ({
      apply(entries) {
        beginBatch();
        return entries.map(work);
      },
      ...(commandMicros > 0 && !isBlocking && inSteps),
      snapshot: () => [new Uint8Array(stateBytes)],
      restore: () => undefined,
    });
    const options = {
      ...this.#setting.options,
      id: name,
      cluster: this.processes.map((each) => ({ name: each.name, address: each.address })),
      directory: name,
      stateMachine: isVersioned ? versionedMachine(work, this.#setting.changeBytes) : sink,
    };
    ports.transport.send = (peer, channel, payload) => {
      this.bytesTo.set(peer, (this.bytesTo.get(peer) ?? 0) + payload.length);
      const wasSent = ports.transport.sendNoted(peer, channel, payload, null);
      if (wasSent && groups !== undefined) this.#checks.sent(name, peer, decodePayload(payload));
      return wasSent;
    };
    if (groups === undefined) {
      process.host = new NodeHost(checkNodeOptions(options), ports, options.stateMachine);
      process.host.onEvent = (event) => this.events.push(event);
    } else {
      process.host = this.#checks.createHost(process, options, ports, { happened: (_group, event) => this.events.push(event) });
    }
    process.host.open(() => undefined);
  }

  /** Returns a function that spends processor time. The process sees it pass at once, and does nothing else until it has passed. */
  #processorOf(clock: VirtualProcess["clock"]): (micros: number) => void {
    const idleNow = clock.now.bind(clock);
    let busyUntil = 0;
    clock.now = () => Math.max(idleNow(), busyUntil);
    const resume = (): void =>
      idleNow() < busyUntil ? void this.scheduler.schedule(busyUntil - idleNow(), resume) : clock.resume();
    return (micros) => {
      if (micros === 0) return;
      busyUntil = clock.now() + micros;
      if (clock.isPaused) return;
      clock.pause();
      resume();
    };
  }

  /** The application around each member holds the thread for `busyMs` at a time. */
  shareThreads(busyMs: number, freeMs: number): void {
    for (const { clock, spend } of this.processes) {
      const turn = (): void => {
        spend(1000 * busyMs);
        clock.setTimer(clock.now() + 1000 * freeMs, turn);
      };
      clock.setImmediate(turn);
    }
  }

  setSyncTime(ms: number, names = this.names): void {
    for (const name of names) this.at(name).virtualDisk.faults.extraSyncMicros = ms * 1000;
  }

  /** Slows down one member's links, while the others still reach each other at full speed. */
  choke(name: string, mbit: number): void {
    const [host = ""] = this.at(name).address.split(":");
    this.network.setWeather({ ...WEATHER, links: { ...this.#links, choked: { host, bytesPerSecond: mbit * 125_000 } } });
  }

  node(name: string, group = ""): NodeHost<StateMachine> {
    const { host } = this.at(name);
    const node = "find" in host ? host.find(group)?.node : host;
    if (node === undefined) throw new Error(`${name} has no group ${group}`);
    return node;
  }

  /** The group's leader, and then its followers. */
  roles(group = ""): [leader: string, follower: string, ...others: string[]] {
    const leader = this.names.find((name) => this.node(name, group).running?.raft.role === "leader");
    if (leader === undefined) throw new Error("there is no leader");
    return [leader, ...this.names.filter((name) => name !== leader)] as [string, string];
  }

  /** Keeps one command in flight for each of `callers`. */
  write(
    calls: Calls,
    node: NodeHost<StateMachine>,
    callers: readonly string[],
    bytes: number,
    pauseMs = 0,
    timeoutMs?: number,
  ): void {
    const command = this.command(bytes);
    for (const caller of callers) this.#repeat(calls, pauseMs, (done) => submitProposal(node, command, timeoutMs, done, caller));
  }

  writeInSession(calls: Calls, node: NodeHost<StateMachine>, writers: number, bytes: number): void {
    const command = this.command(bytes);
    openClientSession(node, {}, (error, session) => {
      if (session === null) throw new Error("the session was not opened", { cause: error });
      for (let writer = 0; writer < writers; writer += 1)
        this.#repeat(calls, 0, (done) => session.propose(command, undefined, done));
    });
  }

  read(calls: Calls, node: NodeHost<StateMachine>, pauseMs: number, timeoutMs?: number): void {
    this.#repeat(calls, pauseMs, (done) => submitRead(node, "linearizable", timeoutMs, done));
  }

  command(bytes: number): Uint8Array {
    return this.#setting.isVersioned === true
      ? versioned.prepare("put", "x".repeat(bytes)).command
      : new Uint8Array(bytes).map((_, at) => at);
  }

  #repeat(calls: Calls, pauseMs: number, call: (done: (error: RaftError | null) => void) => void): void {
    if (calls.isStopped) return;
    const begun = this.now;
    calls.pending += 1;
    call((error) => {
      calls.pending -= 1;
      calls.slowestMs = Math.max(calls.slowestMs, Math.round((this.now - begun) * 1000));
      if (error === null) calls.done += 1;
      else calls.errors.push(error);
      this.scheduler.schedule(1000 * (error === null ? pauseMs : 10), () => this.#repeat(calls, pauseMs, call));
    });
  }
}
