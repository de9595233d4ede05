/**
 * Each host tells the others of its option, and of the moves that its leaders have left. It does so once per election timeout,
 * and at once on a new connection. Without the option, a host sends nothing until the list has had a placement.
 */

import type { MemberId, Micros } from "../../../core/types.js";
import type { Exchange } from "../../process/exchange.js";
import type { PlacementNote } from "../../wire/host-notes.js";
import { encodeNote } from "../../wire/payload.js";
import { electionTimeouts, hostsOf, ownIdOf, type Root } from "../common/host-view.js";

export class Announcements {
  readonly #root: Root;
  readonly #describe: () => PlacementNote | null;
  readonly #received = new Map<MemberId, PlacementNote>();
  /** As of the last announcement, because describing the moves visits them all. */
  #own: PlacementNote | null = null;
  #nextAt: Micros = 0;

  constructor(root: Root, exchange: Exchange, describe: () => PlacementNote | null) {
    this.#root = root;
    this.#describe = describe;
    exchange.on("placement", (note, from) => this.#received.set(from, note));
  }

  /** Null for a host that is down or has restarted since it announced, because it may have been rolled back. */
  readonly of = (id: MemberId): PlacementNote | null => {
    const { hostProcess } = this.#root;
    if (id === ownIdOf(this.#root)) return this.#own;
    const note = this.#received.get(id);
    return note !== undefined && !hostProcess.isDown(id) && note.boot === hostProcess.peers.helloOf(id)?.boot ? note : null;
  };

  connected(name: string): void {
    const { peers } = this.#root.hostProcess;
    const own = this.#describe();
    if (own !== null) peers.send(name, encodeNote(0, own));
  }

  /** Announces with the next tick. */
  hasten(): void {
    this.#nextAt = 0;
  }

  tick(): void {
    const root = this.#root;
    const now = root.clock.now();
    if (now < this.#nextAt) return;
    this.#nextAt = now + electionTimeouts(root, 1);
    const { peers } = root.hostProcess;
    const hosts = hostsOf(root);
    for (const id of this.#received.keys()) if (!hosts.includes(id) && !peers.reaches(id)) this.#received.delete(id);
    this.#own = this.#describe();
    if (this.#own === null) return;
    const payload = encodeNote(0, this.#own);
    for (const { name } of peers.connected) peers.send(name, payload);
  }
}
