/**
 * The peer protocol version that all hosts speak. A group must not use a newer format just because its own members can read it: it may
 * move to any host, and each host can be rolled back until the last one has been upgraded.
 *
 * 1. The hosts *agree* on a version when they all speak it at once. A host that is down counts as speaking it, until it returns with a
 *    lower one.
 * 2. The agreement is *binding* on a host that has a kind of object or has run a versioned machine, because those use the new formats.
 *    A cluster of byte-level machines can therefore still be rolled back.
 * 3. Such a host records the version in the group list, so that the agreement survives restarts, and binds all hosts.
 * 4. A host that has applied the record marks its directory. Release 0.14.0 then refuses to open it, and this release knows the version
 *    before it has replayed the list.
 * 5. Release 0.14.0 ignores the command, but cannot read a snapshot with the record. A bound host therefore refuses such a peer, and
 *    closes the connections that it has already dialed, which are the only ones on which it sends.
 */
import type { MemberId, Micros } from "../../../core/types.js";
import { submitProposal } from "../../group/requests.js";
import type { Directory } from "../../process/data-directory.js";
import type { Peers } from "../../process/peers.js";
import { FEATURES, lowestVersionIn, supports } from "../../wire/features.js";
import { encodeProtocol } from "../list/group-list.js";
import { type HostView, hostsOf, listOf, RETRY_MICROS } from "./host-view.js";

type Host = Pick<HostView, "census" | "kinds" | "root">;

interface Resources {
  readonly directory: Pick<Directory, "hasProtocolMark" | "writeProtocolMark"> | null;
  readonly peers: Pick<Peers, "connected" | "helloOf" | "redial">;
}

export class HostProtocol {
  readonly #host: Host;
  readonly #resources: Resources;
  #agreed = 0;
  #usesNewFormats: boolean;
  /** Nothing is written before this time. It is infinite while a write is in progress. */
  #nextWriteAt: Micros = 0;

  constructor(host: Host, resources: Resources) {
    this.#host = host;
    this.#resources = resources;
    this.#usesNewFormats = host.kinds.size > 0;
    host.census.onPresence.add(({ executor }) => {
      this.#usesNewFormats ||= executor !== null;
    });
  }

  /**
   * Without a record, it is 0 until group 0 has caught up, because an older configuration may lack a host. It can be ahead of the
   * record, so a new command of the group list must depend on `GroupList.protocol` instead.
   */
  get version(): number {
    return this.#host.root.running?.catchUp.hasCaughtUp === true ? this.likelyVersion : this.#recorded;
  }

  /** Trusts any configuration, so nothing that is logged may depend on it. */
  get likelyVersion(): number {
    const { running } = this.#host.root;
    return Math.max(this.#recorded, running === null ? 0 : lowestVersionIn(running.raft, this.#resources.peers, this.#agreed));
  }

  get #listed(): number {
    const list = listOf(this.#host.root);
    return list === "notStarted" ? 0 : list.protocol;
  }

  get #recorded(): number {
    return Math.max(this.#listed, this.#resources.directory?.hasProtocolMark === true ? FEATURES.protocolRecord : 0);
  }

  /** Whether the hosts have a binding agreement that the list does not show yet. */
  get isRecordDue(): boolean {
    return this.#binding > this.#listed;
  }

  /** The version that every host must speak, or 0. */
  get #binding(): number {
    const version = this.#usesNewFormats ? this.version : this.#recorded;
    return supports({ version }, "protocolRecord") ? version : 0;
  }

  /**
   * Whether a peer must be able to read entry format 4 to connect. A group that was restored in the middle of an upgrade can have that
   * format without an agreement. It keeps older hosts from joining, but must not partition those that are already members.
   */
  needsFormat4(peer: MemberId): boolean {
    const { root, census } = this.#host;
    if (supports({ version: this.#binding }, "entryFormat4")) return true;
    return !hostsOf(root).includes(peer) && census.present.values().some(({ executor }) => executor?.hasFormat4 === true);
  }

  /** Called after each turn of group 0, once per heartbeat interval, and when a host connects. */
  review(): void {
    const { root } = this.#host;
    const { directory, peers } = this.#resources;
    this.#agreed = this.version;
    const binding = this.#binding;
    if (binding === 0 || !root.isUp) return;
    for (const { name, member } of peers.connected) if (!supports(peers.helloOf(member), "protocolRecord")) peers.redial(name);
    if (root.clock.now() < this.#nextWriteAt) return;
    if (this.#listed >= binding) {
      if (directory?.hasProtocolMark === false) directory.writeProtocolMark(this.#beginWrite());
    } else if (root.running?.catchUp.hasCaughtUp === true)
      submitProposal(root, encodeProtocol(binding), undefined, this.#beginWrite());
  }

  /** Returns the write's callback. */
  #beginWrite(): (error: Error | null) => void {
    this.#nextWriteAt = Number.POSITIVE_INFINITY;
    return (error) => {
      this.#nextWriteAt = error === null ? 0 : this.#host.root.clock.now() + RETRY_MICROS;
    };
  }
}
