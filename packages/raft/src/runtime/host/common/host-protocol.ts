/**
 * The peer protocol version that all hosts speak. A group must not use a newer format just because its own members can read it: it may
 * move to any host, and each host can be rolled back until the last one has been upgraded.
 */
import { lowestVersionIn } from "../../wire/features.js";
import { PROTOCOL_VERSION } from "../../wire/handshake.js";
import type { Root } from "./host-view.js";

export class HostProtocol {
  readonly #root: Root;
  /** The highest version that all hosts have spoken at once. No host may go below it, so a host that is down counts as speaking it. */
  #agreed = 0;

  constructor(root: Root) {
    this.#root = root;
  }

  get version(): number {
    const { running, hostProcess } = this.#root;
    return running === null ? 0 : lowestVersionIn(running.raft, hostProcess.peers, this.#agreed);
  }

  tick(): void {
    if (this.#agreed < PROTOCOL_VERSION) this.#agreed = Math.max(this.#agreed, this.version);
  }
}
