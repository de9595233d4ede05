/** A cluster of processes with many groups, in a virtual world that checks every step of every group (src/sim/checks/group-checks.ts). */
import type { Index } from "../../../src/core/index.js";
import type { RaftHostOptions } from "../../../src/runtime/facade/raft-host.js";
import { submitProposal } from "../../../src/runtime/group/requests.js";
import type { GroupHost } from "../../../src/runtime/host/group-host.js";
import type { GroupRecord } from "../../../src/runtime/host/list/group-record.js";
import {
  type NodeEvent,
  type NodeHost,
  PROTOCOL_VERSION,
  type RaftError,
  type StateMachine,
} from "../../../src/runtime/index.js";
import type { ProcessResources } from "../../../src/runtime/process/process-resources.js";
import { decodePayload } from "../../../src/runtime/wire/payload.js";
import { HostChecks } from "../../../src/sim/checks/host-checks.js";
import type { VirtualClock } from "../../../src/sim/ports/virtual-clock.js";
import type { WatchedTransport } from "../../../src/sim/ports/virtual-network.js";
import { DEFAULT_OPTIONS, type VirtualProcess, VirtualWorld } from "../virtual-world.js";
import { COST, LimitedClock } from "./limited-clock.js";

/** Records every command in order, with its log position. */
export class Ledger implements StateMachine {
  readonly commands = new Map<Index, number>();
  readonly #onApply: (index: Index, command: number) => void;
  constructor(onApply: (index: Index, command: number) => void = () => undefined) {
    this.#onApply = onApply;
  }
  apply(entries: readonly { readonly index: Index; readonly data: Uint8Array }[]): readonly Uint8Array[] {
    return entries.map(({ index, data }) => {
      const command = numberOf(data);
      this.commands.set(index, command);
      this.#onApply(index, command);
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

export interface VirtualHost extends VirtualProcess {
  host: GroupHost<Ledger>;
  opened: boolean;
  refusal: Error | null;
  /** Its CPU limit, in a world with `hasCpuLimits`. */
  millicores?: number | null;
}

export interface VirtualHostsOptions {
  readonly seed?: number;
  /** Charges the hosts for their work, so that they can be given `millicores`. */
  readonly hasCpuLimits?: boolean;
  readonly ledger?: typeof Ledger;
  readonly standby?: readonly string[];
  readonly options?: Partial<RaftHostOptions<Ledger>>;
  readonly each?: (host: string) => Partial<RaftHostOptions<Ledger>>;
  /** Every command that any node applies, across restarts. */
  readonly applied?: (host: string, group: number, index: Index, command: number) => void;
  /** Every outgoing payload, with the addresses of its sender and its receiver. */
  readonly sent?: (from: string, payload: ReturnType<typeof decodePayload>, to: string) => void;
  readonly happened?: (host: string, record: GroupRecord, event: NodeEvent) => void;
}

export class VirtualHosts extends VirtualWorld<VirtualHost> {
  readonly hosts: readonly VirtualHost[] = this.processes;
  readonly #initialMembers: readonly string[];
  readonly #settings: VirtualHostsOptions;
  readonly #checks = new HostChecks((text) => this.complain(text));

  constructor(names: readonly string[], settings: VirtualHostsOptions = {}) {
    super(settings.seed);
    this.#initialMembers = names;
    this.#settings = settings;
    for (const name of [...names, ...(settings.standby ?? [])]) this.add(name);
    for (const { name } of this.hosts) this.start(name);
  }

  start(name: string): void {
    const at = this.at(name);
    const options: RaftHostOptions<Ledger> = {
      id: name,
      address: at.address,
      cluster: this.#initialMembers.map((each) => ({ name: each, address: this.at(each).address })),
      directory: name,
      stateMachine: (_name, id) =>
        new (this.#settings.ledger ?? Ledger)((index, command) => this.#settings.applied?.(name, id, index, command)),
      ...DEFAULT_OPTIONS,
      idleHeartbeatMs: 20_000,
      ...this.#settings.options,
      ...this.#settings.each?.(name),
    };
    const ports = this.boot(at, this.seed * 1000);
    this.#watch(at, ports.transport);
    const limited = at.clock instanceof LimitedClock ? at.clock : null;
    limited?.meter(ports.transport);
    const host = this.#checks.createHost(at, options, ports, {
      happened: (record, event) => {
        limited?.charge(COST.event);
        this.#settings.happened?.(name, record, event);
      },
      stepped: (_group, { persist }) => limited?.charge(COST.turn + (persist === null ? 0 : COST.persist)),
    });
    Object.assign(at, { host, opened: false, refusal: null });
    this.listen(host.root, (event) => at.events.push(event));
    host.open((error) => {
      at.refusal = error;
      at.opened = error === null;
    });
  }

  protected override createClock(at: VirtualHost): VirtualClock {
    if (this.#settings.hasCpuLimits !== true) return super.createClock(at);
    return new LimitedClock(this.scheduler, () => at.millicores ?? null, 37_000 * this.hosts.indexOf(at));
  }

  /** Adds a listener to a node. Replacing its `onEvent` would hide the events from the checks. */
  listen(node: Pick<NodeHost<Ledger>, "onEvent">, listener: (event: NodeEvent) => void): void {
    const before = node.onEvent;
    node.onEvent = (event) => {
      before?.(event);
      listener(event);
    };
  }

  /** Raft messages may be dropped individually. Other payloads are lost only with their connection. */
  #watch({ name, address }: VirtualHost, transport: WatchedTransport<string>): void {
    transport.send = (peer, channel, payload) => {
      const decoded = decodePayload(payload);
      const note = decoded.ok && decoded.kind === "message" ? decoded.message.type : null;
      const wasSent = transport.sendNoted(peer, channel, payload, note);
      if (!wasSent) return false;
      this.#checks.sent(name, peer, decoded);
      this.#settings.sent?.(address, decoded, peer);
      return true;
    };
  }

  /** Hands a payload to a running host, as if it had just arrived from another. Returns false if either has no identity yet. */
  deliver(from: string, to: string, payload: Uint8Array): boolean {
    const [sender, receiver] = [from, to].map((name) => this.at(name).host.root.hostProcess as ProcessResources);
    if (sender?.firstStorage == null || receiver?.firstStorage == null) return false;
    this.at(to).clock.asNode(() =>
      receiver.transportEvents.received({ ...sender.transportEvents.hello(), version: PROTOCOL_VERSION }, "main", payload),
    );
    return true;
  }

  protected override halt(name: string, clock: VirtualClock): void {
    super.halt(name, clock);
    this.at(name).opened = false;
  }

  /** Many groups need more time than one. */
  override until(what: string, holds: () => boolean, limitMs = 30_000): void {
    super.until(what, holds, limitMs);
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
    this.until(`group ${group} is created`, () => outcome !== null);
    const settled = outcome as { readonly error: RaftError | null } | null;
    if (settled !== null && settled.error !== null) throw settled.error;
  }

  /** Proposes a command, and waits for its outcome. */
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

  /** A group's commands, as applied by one process. */
  read(name: string, group: string): readonly number[] {
    return [...(this.node(name, group).running?.runner.machine.commands.values() ?? [])];
  }
}
