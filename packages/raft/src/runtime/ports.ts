/**
 * The five ports are the runtime's only sources of nondeterminism.
 *
 * They use callbacks. A callback is called exactly once, either *before the call returns* or at any later time. There are no
 * promises, so a virtual implementation can stop between any two effects, and replay a run from a seed. The real ports are in
 * platform/, and the virtual ones in sim/.
 */

import { matchAcrossCopies } from "../core/error-identity.js";
import type { Micros } from "../core/types.js";
import { type ErrorReason, StructuredError } from "./api/structured-error.js";
import type { Stopwatch } from "./api/time-limit.js";

/** A timer that can be cleared. */
export interface TimerHandle {
  readonly timer: unknown;
}

/** Time, timers and turns of the event loop. */
export interface Clock {
  /** Monotonic; never goes back, keeps running while the process is paused. */
  now(): Micros;
  /** The calendar date and time in ISO 8601. It only labels backups, which have no date if the method is absent. */
  date?(): string;
  /** The same time in whole seconds since 1970. Without it, the last backup has no metric, and purges are scheduled by `now`, and never at startup. */
  unixSeconds?(): number;
  /** Calls back once when `now() >= at`, never before the call returns. */
  setTimer(at: Micros, callback: () => void): TimerHandle;
  clearTimer(handle: TimerHandle): void;
  /** Calls back in a later turn of the event loop, after what has arrived on the sockets was read. */
  setImmediate(callback: () => void): void;
  /** @internal Calls the user's functions in place of the stopwatch that enforces their time limit. Test clusters set it. */
  readonly stopwatch?: Stopwatch;
  /** @internal Absent where callbacks inherit no context, as in the simulator. */
  readonly contexts?: AsyncContexts;
}

/** @internal Keeps the async contexts of a node's callers apart. See platform/process/async-context.ts. */
export interface AsyncContexts {
  /** Runs `body` in no caller's context. */
  readonly detached: <Result>(body: () => Result) => Result;
  /** Returns the current context. */
  capture(): AsyncScope;
}

/** @internal The part of Node's `AsyncResource` that is needed. */
export interface AsyncScope {
  runInAsyncScope<Args extends unknown[], Result>(call: (...args: Args) => Result, self: undefined, ...args: Args): Result;
}

/** @internal */
export function contextsOf(clock: Pick<Clock, "contexts">): AsyncContexts {
  return clock.contexts ?? NO_CONTEXTS;
}

const NO_SCOPE: AsyncScope = { runInAsyncScope: (call, _self, ...args) => call(...args) };
const NO_CONTEXTS: AsyncContexts = { detached: (body) => body(), capture: () => NO_SCOPE };

/** Randomness, for election timeouts and identities. */
export interface Random {
  /** 32 random bits as an integer in [0, 2^32). */
  nextUint32(): number;
}

/** The error codes that the runtime distinguishes. Any other code is `OTHER`. */
export type DiskErrorCode = "ENOENT" | "EEXIST" | "ENOSPC" | "EIO" | "EACCES" | "EROFS" | "ENOTDIR" | "OTHER";

/** An operation on the disk failed. */
export class DiskError extends StructuredError {
  override readonly name = "DiskError";
  readonly code: DiskErrorCode;
  /** The name of the system call, such as open, read, write, fdatasync or rename. */
  readonly operation: string;
  readonly path: string;
  /** The message without the operation, the path and the code. */
  readonly detail: string;
  constructor(code: DiskErrorCode, operation: string, path: string, detail: string, reason?: ErrorReason) {
    super(`${operation} ${path}: ${code === "OTHER" ? "" : `${code} `}${detail}`, { reason });
    this.detail = detail;
    this.code = code;
    this.operation = operation;
    this.path = path;
  }
}
matchAcrossCopies(DiskError, "DiskError");

/** Called once, when an operation on the disk has succeeded or failed. */
export type DiskCallback = (error: DiskError | null) => void;
/** Like `DiskCallback`, for operations that return a result. */
export type DiskResult<T> = (error: DiskError | null, result: T | null) => void;

/** An open file. At most one `write` or `sync` is in flight at a time. Reads may overlap. */
export interface DiskFile {
  readonly path: string;
  /**
   * Up to `length` bytes from `position`; fewer only at the end of the file (the port loops over short reads). The result may be
   * a view of `space`, which has at least that length. Otherwise its buffer belongs to the caller.
   */
  read(position: number, length: number, callback: DiskResult<Uint8Array>, space?: Uint8Array): void;
  /**
   * Writes all of `data` at `position`, continuing after partial writes. The data may reach only the page cache. With
   * `inBackground`, the write is not urgent and must not block this thread.
   */
  write(position: number, data: Uint8Array, callback: DiskCallback, inBackground?: boolean): void;
  /**
   * Like fdatasync: on success, everything written to this file before the call is durable. The node never passes
   * `mayBlock`, and the built-in disk ignores it.
   */
  sync(callback: DiskCallback, mayBlock?: boolean): void;
  truncate(length: number, callback: DiskCallback): void;
  size(callback: DiskResult<number>): void;
  close(callback: DiskCallback): void;
}

/**
 * One node's data directory. Paths are relative to it, with `/`. A name that was created, renamed or removed is durable
 * only after `syncDirectory` of the folder that holds it.
 */
export interface Disk {
  /** The directory's location, for error messages. */
  readonly location: string;
  /** `create` fails with EEXIST; `read` and `write` with ENOENT. */
  open(path: string, mode: "read" | "write" | "create", callback: DiskResult<DiskFile>): void;
  /** Names in a folder, sorted by code unit. */
  list(path: string, callback: DiskResult<readonly string[]>): void;
  /** Creates a directory and its parents. Succeeds if it already exists. */
  makeDirectory(path: string, callback: DiskCallback): void;
  rename(from: string, to: string, callback: DiskCallback): void;
  /** Creates a hard link, and fails if `to` exists. Only backups and exports use it, and they also work without it. */
  link?(from: string, to: string, callback: DiskCallback): void;
  remove(path: string, callback: DiskCallback): void;
  /** Removes an empty directory. Without it, each group that a host removes leaves two empty directories behind. */
  removeDirectory?(path: string, callback: DiskCallback): void;
  syncDirectory(path: string, callback: DiskCallback): void;
  /**
   * Locks the directory for this process, or fails with EEXIST and names the holder. The lock lasts until `unlock` or process
   * exit.
   */
  lock(callback: DiskCallback): void;
  /**
   * Returns an error if the locked directory has been deleted, renamed or replaced. Open files remain writable after that, so no
   * other operation need fail. It is called after every sync of the log, and must be cheap. If it is absent, the check passes.
   */
  checkLock?(): DiskError | null;
  /**
   * While this is on, an operation that cannot get a file descriptor waits for one instead of failing. A node turns it on once it
   * has started and off when it stops, so that neither opening nor closing can wait forever.
   */
  waitForDescriptors?(isOn: boolean): void;
  /** @internal Whether the process could open this many more file descriptors. If it is absent, there is no limit. */
  hasFreeDescriptors?(count: number): boolean;
  /** Describes a shortage in this process that is delaying operations, and the remedy. Null if none is known. */
  shortage?(): string | null;
  /** Reports the space that is available on the volume. Without it, a small state keeps a shorter log, and takes more snapshots. */
  freeBytes?(callback: DiskResult<number>): void;
  unlock(callback: DiskCallback): void;
}

/** Each peer has two connections, so that heartbeats do not queue behind snapshots. */
export type Channel = "main" | "bulk";

/** A peer's name and address. */
export interface PeerAddress {
  /**
   * The peer's name, which is unique within a cluster. If the name is not known yet, this is the address, and any process there
   * is accepted.
   */
  readonly name: string;
  /** host:port */
  readonly address: string;
}

/**
 * The handshake message that each side sends first (see docs/internals/wire-format.md for fields and versions). The transport
 * passes it to `TransportHandler.greet` without interpreting it.
 */
export interface Hello {
  /** Sixteen bytes. */
  readonly clusterId: Uint8Array;
  readonly name: string;
  /** 64 random bits generated with the data directory. */
  readonly incarnation: bigint;
  /** How many times this node has started. It is made durable before it is sent. */
  readonly boot: number;
  /** During bootstrap, the incarnation recorded for each initial member, sorted by name. Empty later. */
  readonly founders: readonly { readonly name: string; readonly incarnation: bigint }[];
  /** The node's own peer address. Without it and `processId`, a peer cannot be told from a copy of its data directory. */
  readonly address?: string;
  /** The node's failure domain, or "" if it has none. */
  readonly zone?: string;
  /** A random number, added by the transport, that distinguishes two processes running on copies of one data directory. */
  readonly processId?: bigint;
}

/** A peer's hello, and the negotiated protocol version. */
export interface PeerHello extends Hello {
  /** The lower of the two members' `PROTOCOL_VERSION`. `greet` refuses a version that this release no longer speaks. */
  readonly version: number;
}

/** The error of a probe if nothing listens at the address. Unlike silence, this shows that no node runs there. */
export class ProbeRefused extends Error {}
matchAcrossCopies(ProbeRefused, "ProbeRefused");

/** What answers at an address: a node, `"nobody"` if the connection is refused, or `"unknown"` after any other failure. */
export type Occupant = Hello | "nobody" | "unknown";

/** Why a process is not accepted as the member that it claims to be. */
export interface Objection {
  /** `wait` closes the connection without a warning. `refuse` tells the peer why, and `copy` also tells it to stop. */
  readonly kind: "wait" | "refuse" | "copy";
  readonly reason: string;
}

/**
 * The network port. Each node dials every peer once per channel, and sends only on connections that it dialed. The accepting side
 * only responds to the handshake. A link can therefore fail in one direction, and simultaneous dials need no tie-break.
 *
 * A transport must deliver each payload at most once, so it must not resend after a reconnect. A leader that has restarted cannot
 * recognize a duplicate of a forwarded command, and executes it again unless the command has a session.
 */
export interface Transport {
  /**
   * Checks that the address can be bound, without keeping it. A node calls this before writing anything, so that a failure leaves
   * its directory unchanged. If the method is absent, the check passes.
   */
  check?(callback: (error: Error | null) => void): void;
  /** @internal Checks that new members at these addresses could reach this node. If the method is absent, the check passes. */
  checkPeers?(addresses: readonly string[], callback: (error: Error | null) => void): void;
  /** Starts listening. Calls `handler.failed` if the address cannot be bound. */
  start(handler: TransportHandler): void;
  /** The peers to keep connections to; replaces the earlier list. Never contains this node. */
  setPeers(peers: readonly PeerAddress[]): void;
  /**
   * Queues a payload of at most `maxFrameBytes` for a peer. Returns false if it was dropped, because there is no connection or
   * the queue is full. Nothing is sent before `flush`. The bytes must not be modified afterwards.
   */
  send(peer: string, channel: Channel, payload: Uint8Array): boolean;
  /** Sends everything queued, with one write per connection. Called once at the end of a turn. */
  flush(): void;
  /**
   * Releases the whole buffer behind `bytes`, such as a payload that was sent or received. The transport may free it once
   * everything queued has been written, so the caller must not use any view of it again. It has no effect in a
   * transport that a program wraps with `wrapPorts`.
   */
  free?(bytes: Uint8Array): void;
  /** True when bytes were read from any connection since the last call: more input may be waiting. */
  takeReadActivity(): boolean;
  /**
   * Sends one request to any address, on a connection of its own, and returns the response of its `handler.probed`. Both are at
   * most 4,000 bytes. Only discovery needs this. The callback is not called once the transport is closed.
   */
  probe?(address: string, request: Uint8Array, callback: (error: Error | null, response: Uint8Array | null) => void): void;
  /** Asks who runs at an address, on a connection of its own. The callback is not called once the transport is closed. */
  identify?(address: string, callback: (occupant: Occupant) => void): void;
  close(callback: () => void): void;
}

/** The callbacks from a transport to its node. */
export interface TransportHandler {
  /** The address is bound and peers can connect. Called once after `start`, unless `failed` is called instead. */
  listening(): void;
  /** Returns this node's hello. Called for each handshake. */
  hello(): Hello;
  /**
   * Checks that a peer is not a copy of a member. It is called before `greet`, and before the peer's connection replaces another.
   * `dialedAt` is the address that this node dialed, or null if the peer dialed.
   */
  vet?(hello: PeerHello, dialedAt: string | null): Objection | null;
  /** A peer that was dialed by its name has raised a `copy` objection against this node. */
  foundToBeCopy?(reason: string): void;
  /** Checks a peer's hello. Returns null to accept it, or a human-readable reason, which is sent to the peer. */
  greet(hello: PeerHello, direction: "dialled" | "accepted"): string | null;
  /** A dialed connection has completed its handshake, and is ready for `send`. */
  opened(peer: string, channel: Channel, hello: PeerHello): void;
  /**
   * A dialed connection has closed, or could not be established. `refused` is true if nothing was listening at the address.
   * `rejected` is true if something responded there, but either side rejected the handshake.
   */
  closed(peer: string, channel: Channel, reason: string, refused: boolean, rejected?: boolean): void;
  /**
   * The peer is connected, but has been silent for an election timeout or does not host this group. Called only if peer processes
   * are monitored.
   */
  silent?(peer: string): void;
  /** A payload arrived on an incoming connection whose hello was accepted. */
  received(hello: PeerHello, channel: Channel, payload: Uint8Array): void;
  /**
   * On the main channel, part of a payload has arrived from this peer (`inbound`), or is known to have reached it. A transport that
   * does not report this must deliver its queue within an election timeout. `bytes` is how much has arrived on the connection since
   * the previous inbound report, including complete payloads. Without it, followers cannot detect a leader on a choked link.
   */
  progressed?(hello: PeerHello, direction: "inbound" | "outbound", bytes?: number): void;
  /** An authenticated probe arrived. A null response closes its connection. If the method is absent, probes are refused. */
  probed?(request: Uint8Array, respond: (response: Uint8Array | null) => void): void;
  /** Responds to an empty probe, with which a joining node asks for the cluster ID. Null refuses the probe. */
  clusterIdForJoining?(): Uint8Array | null;
  /** If it returns false, a peer's connection is closed without a refusal, because the node is not running yet. */
  acceptsPeers?(): boolean;
  /** Reports something that an operator should know, such as invalid input, a version mismatch or a refusal by a peer. */
  warning(message: string): void;
  /** The transport has failed permanently, for example because its address is in use. */
  failed(error: Error): void;
}

/** The state of the JavaScript heap. Sizes are in bytes. */
export interface HeapReading {
  /** The amount of live data at which the process crashes. */
  readonly limit: number;
  /** The current usage, including garbage. */
  readonly used: number;
  /** The usage after the last major collection that could be measured, or 0 if there has been none. */
  readonly live: number;
  /** The number of major collections that have been measured. */
  readonly collections: number;
}

/** Reads the JavaScript heap (see docs/guides/memory.md). */
export interface HeapGauge {
  /** The memory that the whole process may use, in bytes. */
  readonly memoryLimit?: number;
  /** Returns null if the runtime has no reliable figures. */
  read(): HeapReading | null;
  /** Called when the node stops. */
  close(): void;
}

/** The five ports through which a node performs all I/O. */
export interface Ports {
  readonly clock: Clock;
  readonly random: Random;
  readonly disk: Disk;
  readonly transport: Transport;
  /** Without a gauge, the node assumes that every copy of its state fits in memory. */
  readonly heap?: HeapGauge | undefined;
}
