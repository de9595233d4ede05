/** The process as its transport sees it: the handshake, and connections that open and close. Payloads go on to router.ts. */
import { asOpeningError } from "../api/given-options.js";
import { isEveryAddress } from "../api/reachable-address.js";
import { hexadecimal } from "../cluster-id.js";
import { memberOf } from "../member-id.js";
import type { Channel, Disk, Hello, Objection, PeerHello, TransportHandler } from "../ports.js";
import { FEATURES, supports, UPGRADE_STEP } from "../wire/features.js";
import { encodeNote } from "../wire/payload.js";
import { blockCopy } from "./block.js";
import type { Router, RouterParts } from "./router.js";
import type { Vetting } from "./vetting.js";

interface Parts extends RouterParts {
  readonly clusterId: Uint8Array;
  readonly disk: Disk;
  readonly vetting: Vetting;
  readonly router: Router;
}

export class TransportEvents implements TransportHandler {
  readonly #parts: Parts;
  #isCopy = false;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  listening(): void {
    const { groups, watch } = this.#parts;
    watch?.begin();
    groups.root?.listening();
  }

  warning(message: string): void {
    this.#parts.groups.root?.warning(message);
  }

  failed(error: Error): void {
    for (const group of this.#parts.groups.all) group.networkFailed(asOpeningError("address", error));
  }

  // ---- The handshake ----

  hello(): Hello {
    const { options, groups, bootstrap } = this.#parts;
    const storage = groups.root?.storage;
    return {
      clusterId: this.#parts.clusterId,
      name: options.id,
      incarnation: storage?.incarnation ?? 0n,
      boot: storage?.boot ?? 0,
      founders: bootstrap.records,
      address: options.address,
      zone: options.discovered?.zone ?? "",
    };
  }

  /** With leases, a node must derive the ID itself, which proves that it has the same election timeout (cluster-id.ts). */
  clusterIdForJoining(): Uint8Array | null {
    return this.#parts.options.leases ? null : this.#parts.clusterId;
  }

  /** The first handshake check: the peer must not be a copy of a member. */
  vet(hello: PeerHello, dialedAt: string | null): Objection | null {
    const { options, groups, vetting } = this.#parts;
    const raft = groups.root?.running?.raft;
    // `greet` refuses these peers, with a better reason.
    const isForeign = hexadecimal(hello.clusterId) !== hexadecimal(this.#parts.clusterId) || hello.name === options.id;
    return raft === undefined || isForeign ? null : vetting.vet(raft, hello, dialedAt);
  }

  foundToBeCopy(evidence: string): void {
    const { disk, groups } = this.#parts;
    if (this.#isCopy) return;
    this.#isCopy = true;
    blockCopy(disk, evidence, (reason) => groups.fail(reason));
  }

  /** The second handshake check: the peer must be another node of this cluster. */
  greet(hello: PeerHello): string | null {
    const { options, peers, groups } = this.#parts;
    const { name, clusterId, version } = hello;
    // The built-in transport has already checked this. A custom one may report any version, or none.
    if (!supports(hello, "base"))
      return `the transport reports peer protocol version ${version} for ${name}, but this node needs ${FEATURES.base} or later: ${UPGRADE_STEP}. A custom transport must report the lower of the two members' PROTOCOL_VERSION`;
    if (hexadecimal(clusterId) !== hexadecimal(this.#parts.clusterId))
      return `${name} belongs to another cluster (${hexadecimal(clusterId)}, this is ${hexadecimal(this.#parts.clusterId)}): the initial members, the cluster token or the use of leases differ; compare them on both nodes, and with leases also the election timeout`;
    if (name === options.id)
      return `a peer identifies itself as ${name}, which is this node's name: check that each node has its own name and address`;
    const objection = groups.root?.objectionTo(hello) ?? null;
    if (objection !== null) return objection;
    if (peers.hasRestarted(hello)) groups.restarted(memberOf(hello));
    return null;
  }

  // ---- Connections ----

  opened(name: string, channel: Channel, hello: PeerHello): void {
    const { options, peers, groups, bootstrap, watch, manyGroups, flush } = this.#parts;
    const member = peers.opened(name, channel, hello);
    if (channel === "bulk") {
      // Snapshot chunks may have been waiting for this connection.
      if (peers.connectedAs(name) === member) groups.regained(member);
      return;
    }
    const { address } = options;
    if (!isEveryAddress(address)) peers.send(name, encodeNote(0, { kind: "address", address }));
    const maySpread = (): boolean => groups.root?.running?.moved.mayListItself(member) ?? true;
    peers.checkAnnounced(name, hello, () => groups.root?.hazards.update(), maySpread);
    watch?.opened(member);
    groups.tell((group) => group.publish({ type: "peerConnected", name, boot: hello.boot }));
    bootstrap.connected(name, hello);
    groups.tell((group) => group.connected(name, member));
    // The note from `ProcessResources.end` may have been lost with the previous connection, and a quiescent peer would not notice.
    for (const number of manyGroups?.stoppedGroups?.() ?? []) peers.send(name, encodeNote(number, { kind: "noSuchGroup" }));
    manyGroups?.onConnected?.(name);
    flush();
  }

  closed(name: string, channel: Channel, reason: string, refused: boolean, rejected = false): void {
    const { peers, groups } = this.#parts;
    const member = peers.closed(name, channel);
    if (member === null) {
      if (channel === "main") peers.dialFailed(name, rejected ? reason : null, reason);
      const gone = refused && channel === "main" ? peers.refused(name) : null;
      if (gone !== null) groups.notifyCores(gone, (raft, now) => raft.peerRefused(now, gone));
    } else if (channel === "bulk") {
      groups.notifyCores(member, (raft, now) => raft.peerUnreachable(now, member));
    } else {
      groups.tell((group) => group.disconnected(name, member, reason));
      groups.root?.hazards.update();
    }
  }

  received(hello: PeerHello, _channel: Channel, payload: Uint8Array): void {
    this.#parts.router.received(hello, payload);
  }

  progressed(hello: PeerHello, direction: "inbound" | "outbound", bytes?: number): void {
    this.#parts.router.progressed(hello, direction, bytes);
  }
}
