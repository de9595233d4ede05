/**
 * Tells each peer that this host's directory has the format of release 0.14.0 (process/identity.ts). A host of that release
 * upgrades its own only once it has been told, or has seen all hosts up together. Until then, it creates no objects and deletes
 * no replicas, and release 0.13.0 could open its directory and misread the group list.
 */
import { encodeNote } from "../../wire/payload.js";
import type { Root } from "./host-view.js";

export class FormatNotices {
  readonly #root: Root;
  /** The connections whose queues were too full for the notice. */
  readonly #untold = new Set<string>();

  constructor(root: Root) {
    this.#root = root;
  }

  /** Precedes all Raft messages on a new connection. */
  announceTo(connection: string): void {
    const { peers } = this.#root.hostProcess;
    const isSent = peers.send(connection, encodeNote(0, { kind: "currentFormat" }));
    if (isSent || peers.connectedAs(connection) === null) this.#untold.delete(connection);
    else this.#untold.add(connection);
  }

  /** Called once per heartbeat interval. */
  tick(): void {
    for (const connection of this.#untold) this.announceTo(connection);
  }
}
