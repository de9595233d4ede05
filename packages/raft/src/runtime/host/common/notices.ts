/** Sends a note once on each connection, and repeats it only if the connection's queue was full. */
import type { PeerHello } from "../../ports.js";
import type { HostNote } from "../../wire/host-notes.js";
import { encodeNote } from "../../wire/payload.js";
import type { Root } from "./host-view.js";

export class Notices {
  readonly #root: Root;
  readonly #noteFor: (peer: PeerHello | null) => HostNote | null;
  /** The connections whose queues were too full for the note. */
  readonly #untold = new Set<string>();

  /** `noteFor` returns null if there is nothing to tell that peer. */
  constructor(root: Root, noteFor: (peer: PeerHello | null) => HostNote | null) {
    this.#root = root;
    this.#noteFor = noteFor;
  }

  /** Precedes all Raft messages on a new connection. */
  announceTo(connection: string): void {
    const { peers } = this.#root.hostProcess;
    const member = peers.connectedAs(connection);
    const note = member === null ? null : this.#noteFor(peers.helloOf(member));
    if (note === null || peers.send(connection, encodeNote(0, note))) this.#untold.delete(connection);
    else this.#untold.add(connection);
  }

  /** The note has changed. */
  announceToAll(): void {
    for (const { name } of this.#root.hostProcess.peers.connected) this.announceTo(name);
  }

  /** Called once per heartbeat interval. */
  tick(): void {
    for (const connection of this.#untold) this.announceTo(connection);
  }
}
