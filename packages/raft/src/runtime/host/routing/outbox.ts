/**
 * Sends routed calls and their replies, and keeps those that the transport cannot take yet.
 *
 * - A note leaves at most once, and only for the process that it was meant for. A host's next process can reuse request IDs.
 * - Notes use the main connection only up to a budget, and the bulk connection beyond it. A large note, or a flood of small ones,
 *   therefore never delays a heartbeat. Notes can overtake each other.
 */
import type { MemberId, Micros } from "../../../core/types.js";
import { isSameProcess } from "../../member-id.js";
import type { Hello } from "../../ports.js";
import { type Timer, Timers } from "../../timers.js";
import { encodeNote } from "../../wire/payload.js";
import type { RoutedNote } from "../../wire/routed-notes.js";
import type { Root } from "../common/host-view.js";

/** For each peer and heartbeat interval. */
const MAIN_BYTES = 128 * 1024;
/** The transport does not report when its queue has space again. */
const POLL_MICROS = 2000;

/** A note that has not left yet. */
export interface Unsent {
  readonly hello: Hello;
  readonly bytes: Uint8Array;
  readonly expiresAt: Micros;
}

export class Outbox {
  readonly #root: Root;
  readonly #queues = new Map<MemberId, { readonly notes: Set<Unsent>; bytes: number }>();
  /** The bytes that each peer was sent on its main connection since the last tick. */
  readonly #sentOnMain = new Map<MemberId, number>();
  readonly #poll: Timer;

  constructor(root: Root) {
    this.#root = root;
    const timers = new Timers(root.clock);
    this.#poll = timers.create();
    root.whenStopped.add(() => timers.stop());
  }

  /** Returns null if the note has left. Otherwise it is kept until it leaves, is cancelled or expires. */
  send(to: MemberId, hello: Hello, note: RoutedNote, expiresAt: Micros): Unsent | null {
    const unsent = { hello, bytes: encodeNote(0, note), expiresAt };
    if (this.#trySend(to, unsent, !this.#queues.has(to))) return null;
    const queue = this.#queues.get(to) ?? { notes: new Set(), bytes: 0 };
    queue.notes.add(unsent);
    queue.bytes += unsent.bytes.length;
    this.#queues.set(to, queue);
    this.#poll.startIfIdle(POLL_MICROS, () => this.#sendWaiting());
    return unsent;
  }

  /** Returns true if the note has not left, and now never will. */
  cancel(to: MemberId, unsent: Unsent): boolean {
    const queue = this.#queues.get(to);
    if (queue?.notes.delete(unsent) !== true) return false;
    queue.bytes -= unsent.bytes.length;
    if (queue.notes.size === 0) this.#queues.delete(to);
    return true;
  }

  has(to: MemberId, unsent: Unsent): boolean {
    return this.#queues.get(to)?.notes.has(unsent) === true;
  }

  unsentBytes(to: MemberId): number {
    return this.#queues.get(to)?.bytes ?? 0;
  }

  /** Called once per heartbeat interval. */
  tick(now: Micros): void {
    this.#sentOnMain.clear();
    for (const [to, { notes }] of this.#queues) for (const unsent of notes) if (unsent.expiresAt <= now) this.cancel(to, unsent);
    this.#sendWaiting();
  }

  #sendWaiting(): void {
    for (const [to, { notes }] of this.#queues) {
      const current = this.#root.hostProcess.peers.helloOf(to);
      if (current === null) continue;
      for (const unsent of notes) {
        if (!isSameProcess(unsent.hello, current)) continue;
        if (!this.#trySend(to, unsent, true)) {
          this.#poll.startIfIdle(POLL_MICROS, () => this.#sendWaiting());
          break;
        }
        this.cancel(to, unsent);
      }
    }
  }

  /** Only the oldest note may use the bulk connection, so that a stream of smaller ones cannot starve it. */
  #trySend(to: MemberId, { hello, bytes }: Unsent, isOldest: boolean): boolean {
    const { hostProcess } = this.#root;
    const { peers } = hostProcess;
    const sentOnMain = (this.#sentOnMain.get(to) ?? 0) + bytes.length;
    const channel = sentOnMain <= MAIN_BYTES ? "main" : "bulk";
    const connection = peers.connectionTo(to, channel);
    const current = peers.helloOf(to, channel);
    if (connection === null || current === null || !isSameProcess(hello, current)) return false;
    if ((channel === "bulk" && !isOldest) || !peers.send(connection, bytes, channel)) return false;
    if (channel === "main") this.#sentOnMain.set(to, sentOnMain);
    hostProcess.flush();
    return true;
  }
}
