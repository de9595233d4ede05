/** Whole processes with many groups in one thread, on virtual clocks, disks and a network that may be cut. */
import type { Index } from "../../../src/core/index.js";
import { submitProposal } from "../../../src/runtime/group/requests.js";
import {
  createGroupHost,
  type GroupHost,
  type NodeEvent,
  type NodeHost,
  type RaftError,
  type RaftHostOptions,
  type StateMachine,
} from "../../../src/runtime/index.js";
import type { Transport } from "../../../src/runtime/ports.js";
import type { GroupRecord } from "../../../src/runtime/process/group-files.js";
import { decodePayload } from "../../../src/runtime/wire/payload.js";
import { SeededRandom } from "../../../src/sim/random.js";
import { Scheduler } from "../../../src/sim/scheduler.js";
import { VirtualClock } from "../../../src/sim/virtual-clock.js";
import { VirtualDisk } from "../../../src/sim/virtual-disk.js";
import { VirtualNetwork } from "../../../src/sim/virtual-network.js";

/** Remembers every command in order, and where it stood. */
export class Ledger implements StateMachine {
  readonly commands = new Map<Index, number>();
  readonly #seen: (index: Index, command: number) => void;
  constructor(seen: (index: Index, command: number) => void = () => undefined) {
    this.#seen = seen;
  }
  apply(entries: readonly { readonly index: Index; readonly data: Uint8Array }[]): readonly Uint8Array[] {
    return entries.map(({ index, data }) => {
      const command = numberOf(data);
      this.commands.set(index, command);
      this.#seen(index, command);
      return data;
    });
  }
  snapshot(): Iterable<Uint8Array> {
    return [new Uint8Array(Float64Array.from([...this.commands].flat()).buffer)];
  }
  restore(chunk: Uint8Array): void {
    const numbers = new Float64Array(chunk.slice().buffer);
    for (let at = 0; at < numbers.length; at += 2) this.commands.set(numbers[at] ?? 0, numbers[at + 1] ?? 0);
  }
}

export function numberOf(data: Uint8Array): number {
  return new DataView(data.buffer, data.byteOffset, data.byteLength).getUint32(0, true);
}

export function commandOf(value: number, length = 4): Uint8Array {
  const bytes = new Uint8Array(length);
  new DataView(bytes.buffer).setUint32(0, value, true);
  return bytes;
}

export interface VirtualHost {
  readonly name: string;
  readonly address: string;
  readonly virtualDisk: VirtualDisk;
  readonly isInitialMember: boolean;
  host: GroupHost<Ledger>;
  clock: VirtualClock;
  /** Of the process, since it was first started. */
  events: NodeEvent[];
  boots: number;
  opened: boolean;
  refusal: Error | null;
}

export interface VirtualHostsOptions {
  readonly seed?: number;
  readonly standby?: readonly string[];
  readonly options?: Partial<RaftHostOptions<Ledger>>;
  readonly each?: (host: string) => Partial<RaftHostOptions<Ledger>>;
  /** Every command that any node applies, in any life. */
  readonly applied?: (host: string, group: number, index: Index, command: number) => void;
  /** Whatever leaves a process, by its address. */
  readonly sent?: (from: string, payload: ReturnType<typeof decodePayload>) => void;
  readonly happened?: (host: string, record: GroupRecord, event: NodeEvent) => void;
}

export class VirtualHosts {
  readonly scheduler = new Scheduler();
  readonly network: VirtualNetwork<string>;
  readonly hosts: readonly VirtualHost[];
  readonly #given: VirtualHostsOptions;
  readonly #seed: number;

  constructor(names: readonly string[], given: VirtualHostsOptions = {}) {
    this.#given = given;
    this.#seed = given.seed ?? 1;
    this.network = new VirtualNetwork({ scheduler: this.scheduler, random: new SeededRandom(this.#seed, 3) });
    this.hosts = [...names, ...(given.standby ?? [])].map((name) => {
      const virtualDisk = new VirtualDisk({
        scheduler: this.scheduler,
        random: new SeededRandom(this.#seed, name.charCodeAt(0)),
        location: `/${name}`,
        syncMicros: 500,
      });
      const address = `${name}:7000`;
      return {
        name,
        address,
        virtualDisk,
        isInitialMember: names.includes(name),
        events: [],
        boots: 0,
      } as unknown as VirtualHost;
    });
    for (const { name } of this.hosts) this.start(name);
  }

  at(name: string): VirtualHost {
    const found = this.hosts.find((each) => each.name === name);
    if (found === undefined) throw new Error(`there is no process ${name}`);
    return found;
  }

  start(name: string): void {
    const at = this.at(name);
    at.boots += 1;
    const clock = new VirtualClock(this.scheduler);
    const founders = this.hosts.filter(({ isInitialMember }) => isInitialMember);
    const options: RaftHostOptions<Ledger> = {
      id: name,
      address: at.address,
      cluster: founders.map((each) => ({ name: each.name, address: each.address })),
      directory: name,
      stateMachine: (_name, id) => new Ledger((index, command) => this.#given.applied?.(name, id, index, command)),
      heartbeatIntervalMs: 100,
      electionTimeoutMs: 1000,
      segmentBytes: 65_536,
      idleHeartbeatMs: 20_000,
      ...this.#given.options,
      ...this.#given.each?.(name),
    };
    const host = createGroupHost(options, () => ({
      clock,
      random: new SeededRandom(this.#seed * 1000 + at.boots, name.charCodeAt(0)),
      disk: at.virtualDisk.mount((body) => clock.asNode(body)),
      transport: this.#attach(at.address, clock),
    }));
    Object.assign(at, { host, clock, opened: false, refusal: null });
    host.onGroupEvent = (record, event) => this.#given.happened?.(name, record, event);
    const before = host.root.onEvent;
    host.root.onEvent = (event) => {
      before?.(event);
      at.events.push(event);
    };
    host.open((error) => {
      at.refusal = error;
      at.opened = error === null;
    });
  }

  /** Messages of the protocol may be lost by themselves; anything else arrives as long as its connection does. */
  #attach(address: string, clock: VirtualClock): Transport {
    const transport = this.network.attach(address, clock);
    transport.send = (peer, channel, payload) => {
      const decoded = decodePayload(payload);
      const note = decoded.ok && decoded.kind === "message" ? decoded.message.type : null;
      const leaves = transport.sendNoted(peer, channel, payload, note);
      if (leaves) this.#given.sent?.(address, decoded);
      return leaves;
    };
    return transport;
  }

  kill(name: string): void {
    const at = this.at(name);
    at.clock.kill();
    this.network.crash(at.address);
    at.virtualDisk.kill();
    at.opened = false;
  }

  losePower(name: string, chance: SeededRandom): void {
    const at = this.at(name);
    at.clock.kill();
    this.network.crash(at.address);
    at.virtualDisk.powerLoss(chance);
    at.opened = false;
  }

  /** Lets the world go on until something is so; throws when it is not within so many milliseconds. */
  until(what: string, isSo: () => boolean, limitMs = 30_000): void {
    if (!this.scheduler.runUntil(isSo, limitMs * 1000)) throw new Error(`not within ${limitMs} ms: ${what}`);
  }

  run(ms: number): void {
    this.scheduler.runUntil(() => false, ms * 1000);
  }

  node(name: string, group: string): NodeHost<Ledger> {
    const found = this.at(name).host.find(group);
    if (found === null) throw new Error(`${name} has no group ${group}`);
    return found.node;
  }

  create(name: string, group: string, members: readonly string[] | null = null): void {
    let outcome: { readonly error: RaftError | null } | null = null;
    this.at(name).host.create(group, members, 20_000, (error) => {
      outcome = { error };
    });
    this.until(`group ${group} is made`, () => outcome !== null);
    const settled = outcome as { readonly error: RaftError | null } | null;
    if (settled !== null && settled.error !== null) throw settled.error;
  }

  /** Proposes, and waits until it is known what became of it. */
  write(name: string, group: string, value: number, length?: number): void {
    let outcome: { readonly error: RaftError | null } | null = null;
    this.until(`${name} has group ${group}`, () => this.at(name).host.find(group)?.state === "open");
    submitProposal(this.node(name, group), commandOf(value, length), 20_000, (error) => {
      outcome = { error };
    });
    this.until(`${value} is written to ${group}`, () => outcome !== null);
    const settled = outcome as { readonly error: RaftError | null } | null;
    if (settled !== null && settled.error !== null) throw settled.error;
  }

  /** The commands of a group as one process has them. */
  read(name: string, group: string): readonly number[] {
    return [...(this.node(name, group).running?.host.machine.commands.values() ?? [])];
  }
}
