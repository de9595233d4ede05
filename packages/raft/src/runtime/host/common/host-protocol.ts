/**
 * The peer protocol version that all hosts speak. A group must not use a newer format just because its own members can read it: it may
 * move to any host, and each host can be rolled back until the last one has been upgraded.
 */
import { lowestVersionIn } from "../../wire/features.js";
import type { Root } from "./host-view.js";

export class HostProtocol {
  readonly #root: Root;
  /** The version that all hosts have spoken at once. A host that is down counts as speaking it, until it returns with a lower one. */
  #agreed = 0;

  constructor(root: Root) {
    this.#root = root;
  }

  /** It is 0 until group 0 has caught up, because an older configuration may lack a host. */
  get version(): number {
    return this.#root.running?.catchUp.hasCaughtUp === true ? this.likelyVersion : 0;
  }

  /** Trusts any configuration, so nothing that is logged may depend on it. */
  get likelyVersion(): number {
    const { running, hostProcess } = this.#root;
    return running === null ? 0 : lowestVersionIn(running.raft, hostProcess.peers, this.#agreed);
  }

  /** Called once per heartbeat interval, and when a host connects. */
  tick(): void {
    this.#agreed = this.version;
  }
}
