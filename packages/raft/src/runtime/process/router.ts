/** Decodes what arrives from other processes, and passes each payload to the group or the part of the process that it is for. */

import type { MemberId, Micros } from "../../core/types.js";
import type { NodeOptions } from "../api/options.js";
import { GROUP } from "../log/group-log.js";
import { memberOf } from "../member-id.js";
import type { Clock, Hello, PeerHello } from "../ports.js";
import { isRequestToLeader, summonerOf } from "../wire/messages.js";
import { decodePayload, encodeNote, isHostNote } from "../wire/payload.js";
import { isRoutedNote } from "../wire/routed-notes.js";
import type { ClusterBootstrap } from "./cluster-bootstrap.js";
import type { Exchange } from "./exchange.js";
import type { ManyGroups, PeerWatch } from "./many-groups.js";
import type { Peers } from "./peers.js";
import type { RunningGroups } from "./running-groups.js";

/** Far more than the members of a cluster. Beyond it, the oldest announcement is forgotten. */
const MAX_PRIORITIES = 1024;

export interface RouterParts {
  readonly options: NodeOptions;
  readonly clock: Clock;
  readonly peers: Peers;
  readonly groups: RunningGroups;
  readonly bootstrap: ClusterBootstrap;
  /** Both are null for a process with a single group. */
  readonly manyGroups: ManyGroups | null;
  readonly watch: PeerWatch | null;
  readonly flush: () => void;
  readonly exchange: Exchange;
}

export class Router {
  readonly #parts: RouterParts;
  /** When the groups were last told that data is arriving on each connection, and how much has arrived since. */
  readonly #arriving = new WeakMap<PeerHello, { readonly reportedAt: Micros; bytes: number }>();
  readonly #priorities = new Map<MemberId, number>();
  /**
   * The peers told since the last heartbeat that a group is not hosted here. This stops two processes from replying to each other
   * forever.
   */
  readonly #sentNoSuchGroup = new Set<string>();

  constructor(parts: RouterParts) {
    this.#parts = parts;
  }

  received(hello: PeerHello, payload: Uint8Array): void {
    const { peers, groups, bootstrap, watch, manyGroups } = this.#parts;
    const decoded = decodePayload(payload);
    if (!decoded.ok)
      return groups.root?.warning(`${hello.name} sent a message that cannot be decoded (${decoded.reason}); it was ignored`);
    watch?.noteActivity(memberOf(hello));
    if (decoded.kind === "alive") return watch?.noteAlive(memberOf(hello), null);
    if (decoded.kind === "echo") return watch?.noteAlive(memberOf(hello), decoded);
    peers.noteActivity(hello);
    if (decoded.kind === "address") return peers.noteAddress(hello, decoded.address);
    if (isHostNote(decoded)) return this.#parts.exchange.received(memberOf(hello), decoded);
    if (isRoutedNote(decoded)) return manyGroups?.onRoutedNote?.(hello, decoded);
    if (decoded.kind === "founding") return bootstrap.received(hello, decoded.notice);
    if (decoded.kind === "peerLog" && decoded.group === GROUP) this.#notePriority(memberOf(hello), decoded.peerLog.priority);
    groups.deliverNews(decoded.group);
    const group = groups.get(decoded.group);
    if (group !== undefined) return group.received(hello, decoded);
    if (decoded.kind !== "message") return;
    manyGroups?.onStrayMessage?.(decoded.group, summonerOf(decoded.message));
    // The sender of any other message keeps waiting, because the group is usually about to open.
    if (isRequestToLeader(decoded.message) || manyGroups?.cannotRun?.(decoded.group) === true)
      this.#sendNoSuchGroup(hello, decoded.group);
  }

  #notePriority(member: MemberId, priority: number): void {
    this.#priorities.delete(member);
    this.#priorities.set(member, priority);
    const [oldest = ""] = this.#priorities.keys();
    if (this.#priorities.size > MAX_PRIORITIES) this.#priorities.delete(oldest);
  }

  /** A peer announces its priority when it connects, which can be long before a group exists or lists it. */
  priorityOf(member: MemberId): number | undefined {
    return this.#priorities.get(member);
  }

  progressed(hello: PeerHello, direction: "inbound" | "outbound", bytes?: number): void {
    const { options, clock, groups, watch } = this.#parts;
    let total: number | undefined;
    if (direction === "inbound") {
      const now = clock.now();
      const arriving = this.#arriving.get(hello) ?? { reportedAt: 0, bytes: 0 };
      arriving.bytes += bytes ?? 0;
      // A busy connection has thousands of partial frames per second.
      if (now - arriving.reportedAt < options.heartbeatIntervalMs * 1000) return;
      if (bytes !== undefined) total = arriving.bytes;
      this.#arriving.set(hello, { reportedAt: now, bytes: 0 });
      watch?.noteSignOfLife(memberOf(hello));
    }
    const member = memberOf(hello);
    groups.signOfLife(member, direction, total, watch?.heartbeatsDueSince(member) ?? 0);
  }

  /** Tells a peer that this process does not host the group, so that it stops waiting for a response. */
  #sendNoSuchGroup(hello: Hello, group: number): void {
    const { peers, watch, flush } = this.#parts;
    const key = `${group} ${hello.name}`;
    if (watch === null || this.#sentNoSuchGroup.has(key)) return;
    this.#sentNoSuchGroup.add(key);
    const name = peers.connectionTo(memberOf(hello), "main");
    if (name !== null) peers.send(name, encodeNote(group, { kind: "noSuchGroup" }));
    flush();
  }

  /** Called once per heartbeat interval. */
  tick(): void {
    this.#sentNoSuchGroup.clear();
  }
}
