/**
 * A test harness for one complete node. The driver, log, snapshots and bootstrap are real, the disk is in memory, and the test
 * advances the clock and acts as the peers. Nothing runs between two statements of a test.
 */

import type { Message } from "../../src/core/index.js";
import { checkNodeOptions } from "../../src/runtime/api/options.js";
import { submitProposal } from "../../src/runtime/group/requests.js";
import type { NodeOptions } from "../../src/runtime/index.js";
import {
  type Clock,
  type CommittedEntry,
  type Disk,
  type DiskFile,
  type NodeEvent,
  NodeHost,
  type PeerAddress,
  type PeerHello,
  type RaftNodeOptions,
  type StateMachine,
  type TimerHandle,
  type Transport,
  type TransportHandler,
} from "../../src/runtime/index.js";
import { PROTOCOL_VERSION } from "../../src/runtime/wire/handshake.js";
import { encodeMessage } from "../../src/runtime/wire/messages.js";
import { decodePayload, encodeNote } from "../../src/runtime/wire/payload.js";
import type { BytesDisk } from "./log/bytes-disk.js";

/** Keeps the first byte of every command, in order. */
export class ListMachine implements StateMachine {
  readonly values: number[] = [];

  apply(entries: readonly CommittedEntry[]): readonly Uint8Array[] {
    return entries.map(({ data }) => {
      if (data[0] === POISON) throw new Error("poison");
      this.values.push(data[0] ?? 0);
      return Uint8Array.of(this.values.length);
    });
  }

  /** A chunk for every four values, so that it takes several turns. */
  snapshot(): Iterable<Uint8Array> {
    const values = this.values.slice();
    return Array.from({ length: Math.ceil(values.length / 4) }, (_, at) => Uint8Array.from(values.slice(4 * at, 4 * at + 4)));
  }

  restore(chunk: Uint8Array): void {
    this.values.push(...chunk);
  }
}

/** A command that makes the machine throw. */
export const POISON = 255;

class ManualClock implements Clock {
  #now = 1;
  #immediates: (() => void)[] = [];
  readonly #timers = new Set<{ readonly at: number; readonly callback: () => void }>();

  now(): number {
    return this.#now;
  }

  /** The number of pending timers, each of which would keep a process alive. */
  get timers(): number {
    return this.#timers.size;
  }

  setTimer(at: number, callback: () => void): TimerHandle {
    const timer = { at, callback };
    this.#timers.add(timer);
    return { timer };
  }

  clearTimer({ timer }: TimerHandle): void {
    this.#timers.delete(timer as { readonly at: number; readonly callback: () => void });
  }

  setImmediate(callback: () => void): void {
    this.#immediates.push(callback);
  }

  /** Runs turns until none is pending, up to `turns`. */
  run(turns = 100_000): void {
    for (let left = turns; left > 0; left -= 1) {
      const next = this.#immediates.shift();
      if (next === undefined) return;
      next();
    }
    if (turns === 100_000) throw new Error("the node is still busy after 100,000 turns");
  }

  /** Advances time, and fires each timer at its deadline. */
  advance(millis: number): void {
    const end = this.#now + millis * 1000;
    for (;;) {
      const [next] = [...this.#timers].filter(({ at }) => at <= end).sort((a, b) => a.at - b.at);
      if (next === undefined) break;
      this.#timers.delete(next);
      this.#now = Math.max(this.#now, next.at);
      next.callback();
      this.run();
    }
    this.#now = end;
  }

  /** Simulates blocking user code: time passes, but no timer fires and no turn runs. */
  work(millis: number): void {
    this.#now += millis * 1000;
  }

  /** Simulates a process pause, after which the overdue timers fire before any turn runs. */
  pause(millis: number): void {
    this.#now += millis * 1000;
    for (const timer of [...this.#timers]) {
      if (timer.at > this.#now) continue;
      this.#timers.delete(timer);
      timer.callback();
    }
  }
}

/** Records the node's outgoing messages, and simulates read activity. */
class FakeTransport implements Transport {
  handler: TransportHandler | null = null;
  activity = false;
  readonly sent: { readonly peer: string; readonly message: Message }[] = [];
  /** The peers that were notified that they are not members. */
  readonly told: { readonly peer: string; readonly configurationIndex: number }[] = [];
  /** The type of every payload that was sent, in order. */
  readonly kinds: string[] = [];
  peers: readonly PeerAddress[] = [];
  closed = false;

  start(handler: TransportHandler): void {
    this.handler = handler;
    handler.listening();
  }
  setPeers(peers: readonly PeerAddress[]): void {
    this.peers = peers;
  }
  send(peer: string, _channel: string, payload: Uint8Array): boolean {
    const decoded = decodePayload(payload);
    if (decoded.ok) this.kinds.push(decoded.kind === "message" ? decoded.message.type : decoded.kind);
    if (decoded.ok && decoded.kind === "message") this.sent.push({ peer, message: decoded.message });
    if (decoded.ok && decoded.kind === "notAMember") this.told.push({ peer, configurationIndex: decoded.configurationIndex });
    return true;
  }
  flush(): void {}
  takeReadActivity(): boolean {
    const { activity } = this;
    this.activity = false;
    return activity;
  }
  close(callback: () => void): void {
    this.closed = true;
    callback();
  }
}

/** A disk whose syncs wait while `holds` is set. */
class StallableDisk {
  holds = false;
  /** Whether the node allowed the last sync to block. */
  mayBlock = false;
  readonly #pendingSyncs: (() => void)[] = [];

  over(disk: BytesDisk): Disk {
    const file = (inner: DiskFile): DiskFile => ({
      path: inner.path,
      read: (position, length, callback) => inner.read(position, length, callback),
      write: (position, data, callback) => inner.write(position, data, callback),
      sync: (callback, mayBlock = false) => {
        this.mayBlock = mayBlock;
        if (this.holds) this.#pendingSyncs.push(() => inner.sync(callback));
        else inner.sync(callback);
      },
      truncate: (length, callback) => inner.truncate(length, callback),
      size: (callback) => inner.size(callback),
      close: (callback) => inner.close(callback),
    });
    return {
      location: disk.location,
      open: (path, mode, callback) =>
        disk.open(path, mode, (error, opened) => callback(error, opened === null ? null : file(opened))),
      list: (path, callback) => disk.list(path, callback),
      makeDirectory: (path, callback) => disk.makeDirectory(path, callback),
      rename: (from, to, callback) => disk.rename(from, to, callback),
      remove: (path, callback) => disk.remove(path, callback),
      syncDirectory: (path, callback) => disk.syncDirectory(path, callback),
      lock: (callback) => disk.lock(callback),
      unlock: (callback) => disk.unlock(callback),
    };
  }

  release(): void {
    this.holds = false;
    for (const each of this.#pendingSyncs.splice(0)) each();
  }
}

export class NodeHarness {
  readonly clock = new ManualClock();
  readonly transport = new FakeTransport();
  readonly syncs = new StallableDisk();
  readonly events: NodeEvent[] = [];
  readonly host: NodeHost<ListMachine>;
  readonly options: NodeOptions;

  /** Opens node `a` with these initial members, and throws if that fails. */
  constructor(disk: BytesDisk, initialMembers: readonly string[] = ["a"], overrides: Partial<RaftNodeOptions<ListMachine>> = {}) {
    this.options = checkNodeOptions({
      id: "a",
      cluster: initialMembers.map((name) => ({ name, address: `${name}:1` })),
      directory: "a",
      stateMachine: () => new ListMachine(),
      segmentBytes: 65_536,
      ...overrides,
    });
    const newMachine = overrides.stateMachine ?? (() => new ListMachine());
    const random = { nextUint32: () => 7 };
    this.host = new NodeHost(
      this.options,
      { clock: this.clock, random, disk: this.syncs.over(disk), transport: this.transport },
      newMachine,
    );
    this.host.onEvent = (event) => this.events.push(event);
    let failure: Error | null = null;
    this.host.open((error) => {
      failure = error;
    });
    this.clock.run();
    if (failure !== null) throw failure as Error;
  }

  get values(): readonly number[] {
    return this.host.running?.runner.machine.values ?? [];
  }

  get role(): string {
    return this.host.status().role;
  }

  /** Bootstraps the cluster: the other initial members connect, and confirm the records of `a`. */
  found(): void {
    const others = this.options.cluster.filter(({ name }) => name !== "a");
    for (const { name } of others) this.connect(name);
    const { founders } = this.handler.hello();
    for (const { name } of others)
      this.handler.received(
        this.#hello(name),
        "main",
        encodeNote(0, { kind: "founding", notice: { records: founders, founded: true } }),
      );
    this.clock.run();
  }

  connect(name: string): void {
    for (const channel of ["main", "bulk"] as const) this.handler.opened(name, channel, this.#hello(name));
    this.clock.run();
  }

  get handler(): TransportHandler {
    if (this.transport.handler === null) throw new Error("the node is not listening");
    return this.transport.handler;
  }

  #hello(name: string): PeerHello {
    const { clusterId } = this.handler.hello();
    return { clusterId, name, incarnation: BigInt(name.charCodeAt(0)), boot: 1, founders: [], version: PROTOCOL_VERSION };
  }

  /** Delivers a peer's message without running a turn. */
  tell(name: string, message: Message): void {
    this.transport.activity = true;
    this.handler.received(this.#hello(name), "main", encodeMessage(0, message));
  }

  /** Delivers a peer's message, and runs the resulting turns. */
  hears(name: string, message: Message): void {
    this.tell(name, message);
    this.clock.run();
  }

  /** Returns the messages of one type that were sent since the last call, and discards the others. */
  said(type: Message["type"]): readonly Message[] {
    return this.transport.sent.splice(0).flatMap(({ message }) => (message.type === type ? [message] : []));
  }

  /** Repeats an action until the condition holds. Throws if the node fails or makes no progress. */
  until(condition: () => boolean, act: () => void = () => this.clock.run(1)): void {
    for (let attempts = 0; !condition(); attempts += 1) {
      const { failure } = this.host.status();
      if (failure !== null || attempts === 10_000)
        throw new Error(failure ?? "the condition is still false after 10,000 attempts");
      act();
    }
  }

  /** Makes `a` the leader, and supplies any votes that it needs. */
  lead(): void {
    for (let waits = 0; waits < 100 && this.role !== "leader"; waits += 1) {
      this.clock.advance(100);
      const { currentTerm: term } = this.host.status();
      const others = this.options.cluster.slice(1);
      for (const { name } of others)
        if (this.role === "preCandidate")
          this.hears(name, { type: "RequestPreVoteResponse", term, proposedTerm: term + 1, voteGranted: true });
      for (const { name } of others)
        if (this.role === "candidate")
          this.hears(name, { type: "RequestVoteResponse", term: this.host.status().currentTerm, voteGranted: true });
    }
    if (this.role !== "leader") throw new Error(`the node was not elected: it is a ${this.role}`);
  }

  /** Proposes without a turn; the outcome is added to `reported`. */
  propose(value: number, reported: string[] = [], then: () => void = () => undefined, bytes = 1): void {
    const command = new Uint8Array(bytes);
    command[0] = value;
    submitProposal(this.host, command, undefined, (error, result) => {
      reported.push(error === null ? `done ${result?.index}` : `${error.code}, ${error.outcome}`);
      then();
    });
  }

  close(): void {
    let closed = false;
    this.host.close(() => {
      closed = true;
    });
    this.clock.run();
    if (!closed) throw new Error("the node did not close");
  }
}
