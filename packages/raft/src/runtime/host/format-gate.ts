/**
 * Decides when a host may use the formats that release 0.13.0 cannot read, such as tombstones and the newer commands of the group list.
 * That release skips a command that it does not know, so its list would diverge. The promise: these formats reach only directories
 * that are marked against it (process/identity.ts).
 *
 * 1. The leader of group 0 marks its directory once every host speaks protocol 15. Until then, a canary can be rolled back.
 * 2. A marked host tells its peers, and each of them marks its own directory. Until it has, it holds back the entries of group 0.
 * 3. A marked host refuses peers that speak protocol 14.
 */
import { isPlaceholder } from "../../core/membership/configuration.js";
import type { Message } from "../../core/message.js";
import type { MemberId, Micros } from "../../core/types.js";
import type { PeerHello } from "../ports.js";
import type { Directory } from "../process/data-directory.js";
import { runTask, type Task } from "../task.js";
import { encodeNote } from "../wire/payload.js";
import { electionTimeouts, hostsOf, ownIdOf, pause, RETRY_MICROS, type Root } from "./host-view.js";

export const DEPARTURE_PROTOCOL = 15;
/** How many election timeouts a call waits for the mark in a cluster that has just started, or has just been upgraded. */
const MARK_TIMEOUTS = 3;
/** The mark takes one write. If it keeps failing, further messages are dropped, and Raft repeats them. */
const MAX_HELD = 64;

const WITH_ENTRIES: readonly Message["type"][] = ["AppendEntries", "InstallSnapshot", "ProposeRequest"];

export class FormatGate {
  readonly #root: Root;
  readonly #directory: () => Directory | null;
  #hasHeardOfMark = false;
  /** The marked peers that are not known hosts. One may be left over from another cluster, or lead a later configuration of this one. */
  readonly #markedStrangers = new Set<MemberId>();
  /** The connections whose queues were too full for the announcement. */
  readonly #untold = new Set<string>();
  readonly #held: (() => void)[] = [];
  /** Nothing is written before this time. It is infinite while a write is in progress. */
  #nextWriteAt: Micros = 0;

  constructor(root: Root, directory: () => Directory | null) {
    this.#root = root;
    this.#directory = directory;
  }

  get isOpen(): boolean {
    return this.#directory()?.hasDepartureFormats === true;
  }

  /** Whether the cluster is known to be marked, even if this host is not yet. */
  get isClusterMarked(): boolean {
    return this.isOpen || this.#hasHeardOfMark;
  }

  /** Rule 2. Returns false if the caller must deliver the message now. */
  holds(from: MemberId, { type }: Message, deliver: () => void): boolean {
    if (this.isOpen || !WITH_ENTRIES.includes(type)) return false;
    this.#hasHeardOfMark ||= this.#markedStrangers.has(from);
    if (this.#hasHeardOfMark && this.#held.length < MAX_HELD) this.#held.push(deliver);
    return this.#hasHeardOfMark;
  }

  /** Returns `isOpen`, after waiting briefly for a mark that is due, but not beyond `limit`. */
  *open(limit: Micros = Number.POSITIVE_INFINITY): Task<boolean> {
    const root = this.#root;
    const deadline = Math.min(limit, root.clock.now() + electionTimeouts(root, MARK_TIMEOUTS));
    while (!this.isOpen && root.isUp && !this.#hasOlderPeer && root.clock.now() < deadline) yield* pause(root);
    return this.isOpen;
  }

  /** Rule 3. */
  refusalOf({ name, version }: PeerHello): string | null {
    return version >= DEPARTURE_PROTOCOL || !this.isOpen
      ? null
      : `${name} runs release 0.13.0, but the cluster already uses the formats of a later release: upgrade ${name}`;
  }

  /** Precedes all Raft messages on a new connection. */
  announceTo(connection: string): void {
    const { peers } = this.#root.hostProcess;
    const isDue = this.isOpen && peers.speaks(connection, DEPARTURE_PROTOCOL);
    if (isDue && !peers.send(connection, encodeNote(0, { kind: "marked" }))) this.#untold.add(connection);
    else this.#untold.delete(connection);
  }

  /** A peer has marked its directory. */
  received(from: MemberId): void {
    if (this.isOpen) return;
    if (this.#root.state === "joining" || hostsOf(this.#root).includes(from)) this.#hasHeardOfMark = true;
    else this.#markedStrangers.add(from);
    this.tick();
  }

  /** Called once per heartbeat interval. */
  tick(): void {
    const root = this.#root;
    for (const connection of this.#untold) this.announceTo(connection);
    const directory = this.#directory();
    if (directory === null || this.isOpen || root.hasStopped || root.clock.now() < this.#nextWriteAt) return;
    if (!this.#hasHeardOfMark && !this.#mayBegin) return;
    this.#nextWriteAt = Number.POSITIVE_INFINITY;
    runTask(
      () => directory.markForDepartures(),
      (error) => {
        this.#nextWriteAt = root.clock.now() + RETRY_MICROS;
        if (root.hasStopped) return;
        if (error !== null) return root.warning(`the data directory cannot be upgraded, which will be retried: ${error.message}`);
        for (const { name } of root.hostProcess.peers.connected) this.announceTo(name);
        for (const deliver of this.#held.splice(0)) deliver();
        root.hostProcess.flush();
      },
    );
  }

  get #hasOlderPeer(): boolean {
    const { peers } = this.#root.hostProcess;
    return peers.connected.some(({ name }) => !peers.speaks(name, DEPARTURE_PROTOCOL));
  }

  /** Rule 1. A host that has never connected has no data that the mark could strand. */
  get #mayBegin(): boolean {
    const root = this.#root;
    const raft = root.running?.raft;
    if (raft?.role !== "leader" || raft.termAt(raft.commitIndex) !== raft.currentTerm) return false;
    const isPresent = (id: MemberId): boolean => id === ownIdOf(root) || isPlaceholder(id) || root.hostProcess.peers.reaches(id);
    return hostsOf(root).every(isPresent) && !this.#hasOlderPeer;
  }
}
