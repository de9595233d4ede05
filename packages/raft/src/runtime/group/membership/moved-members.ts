/**
 * Tracks members that have started at a different address from the one in the log, for example after a move to another network.
 *
 * A member announces its own move on every connection that it opens. Other nodes infer a move only from an initial address (see
 * `infer`), because an operator may have put the member's future address into the log in advance. A peer that reaches the member
 * at the new address tells the others. Once the leader reaches it there, the leader records the address in the log.
 *
 * An announced address is used only for dialing. The handshake identifies the node that answers, and messages go only to the
 * intended member.
 */

import type { Raft } from "../../../core/raft.js";
import type { Index, MemberId } from "../../../core/types.js";
import type { NodeOptions } from "../../api/options.js";
import { isEveryAddress } from "../../api/reachable-address.js";
import { GROUP } from "../../log/group-log.js";
import { memberName, memberOf } from "../../member-id.js";
import type { Hello, PeerAddress } from "../../ports.js";
import type { Moved } from "../../wire/notes.js";
import { encodeNote } from "../../wire/payload.js";
import type { GroupPeers } from "../context.js";

interface Claim {
  readonly address: string;
  /** The member's address in the log when it announced its move. If that has changed since, the later change takes precedence. */
  readonly from: string;
  readonly isInferred?: true;
}

const NO_MOVES: readonly Moved[] = [];

export class MovedMembers {
  readonly #group: number;
  readonly #peers: GroupPeers;
  readonly #raft: Raft;
  /** The addresses that members, including this one, have announced for themselves. */
  readonly #claims = new Map<MemberId, Claim>();
  /** The addresses at which other peers report reaching a member. */
  readonly #hints = new Map<MemberId, string>();
  /** Members that have announced a move to the address that this node already lists, and await its confirmation. */
  readonly #unconfirmed = new Set<MemberId>();
  /** The initial members from this node's options. Empty if all members share the initial configuration. */
  readonly #initial: readonly PeerAddress[];
  /** The address that each initial member announced when it was last reached at its listed address, by name. */
  readonly #lastAnnounced = new Map<string, string | undefined>();
  /** Whether a peer has reached this node at another address than the one in this node's configuration. */
  #isReachedElsewhere = false;

  constructor(peers: GroupPeers, group: number, raft: Raft, { address: ownAddress, cluster, discovered }: NodeOptions) {
    this.#initial = group === GROUP && discovered === undefined ? cluster : [];
    this.#group = group;
    this.#peers = peers;
    this.#raft = raft;
    const listed = this.#listed(raft.id);
    if (listed !== null && listed !== ownAddress && !isEveryAddress(ownAddress))
      this.#claims.set(raft.id, { address: ownAddress, from: listed });
  }

  #listed(member: MemberId): string | null {
    return this.#raft.configuration.members.find(({ id }) => id === member)?.address ?? null;
  }

  /** Candidate addresses for members that may have moved. */
  get addresses(): readonly PeerAddress[] {
    return [...this.#hints].map(([id, address]) => ({ name: memberName(id), address }));
  }

  /** Records an announcement. Returns true if it adds an address to try. */
  record(from: MemberId, { id, address }: Moved): boolean {
    const listed = this.#listed(id);
    if (listed === null) return false;
    if (from === id) {
      this.#claims.set(id, { address, from: listed });
      this.#forget();
      this.#broadcastMove(id);
      if (address === listed) this.#unconfirmed.add(id);
      this.#confirm(id);
      return false;
    }
    if (id === this.#raft.id && address !== listed) this.#isReachedElsewhere = true;
    const isNew = this.#hints.get(id) !== address;
    this.#hints.set(id, address);
    this.#forget();
    return isNew;
  }

  /**
   * Detects the move of a member that cannot announce it. Until its log has a configuration, a member takes the addresses from its
   * own options, and so finds itself listed at the new one. It has moved if it used to announce its listed address, and that address
   * no longer leads to it. If this node has not seen it announce that address, the address may belong to a proxy that is just down.
   */
  infer(hello: Hello, lastIndex: Index, onInferred: () => void): void {
    if (this.#initial.length === 0) return;
    const id = memberOf(hello);
    // The member may not have bootstrapped when the connection opened.
    this.#reportAlias(id);
    const from = this.#listed(id);
    const { name, address } = hello;
    if (from === null || address === undefined || address === from || isEveryAddress(address)) return;
    const { configurationIndex } = this.#raft;
    const initial = this.#initial.find((member) => member.name === name)?.address;
    const mayHaveOwnList = configurationIndex === 0 ? initial !== undefined : lastIndex < configurationIndex && initial === from;
    const isRuledOut = (): boolean => this.#lastAnnounced.get(name) !== from || this.#claims.get(id)?.address === address;
    if (!mayHaveOwnList || isRuledOut()) return;
    this.#peers.whenAbsent(hello, from, () => {
      if (isRuledOut()) return;
      this.#claims.set(id, { address, from, isInferred: true });
      this.#forget();
      onInferred();
    });
  }

  /** Whether this member may list itself at the address that it announces, in an initial configuration that is still in effect. */
  mayListItself(id: MemberId): boolean {
    const claim = this.#claims.get(id);
    return this.#initial.length > 0 && this.#raft.configurationIndex === 0 && (claim === undefined || claim.isInferred === true);
  }

  #noteAnnounced(id: MemberId): void {
    const name = memberName(id);
    if (!this.#initial.some((member) => member.name === name) || this.#peers.reachedAt(id) !== this.#listed(id)) return;
    this.#lastAnnounced.set(name, this.#peers.helloOf(id)?.address);
    if (this.#claims.get(id)?.isInferred === true) this.#claims.delete(id);
  }

  /** Tells a member where this node lists and reaches it, if it announces another address. See `#mayRecord`. */
  #reportAlias(id: MemberId): void {
    if (this.#initial.length === 0 || this.#raft.configurationIndex > 0) return;
    const address = this.#listed(id);
    const connection = this.#peers.connectionTo(id, "main");
    if (address === null || connection === null || this.#peers.reachedAt(id) !== address) return;
    if ((this.#peers.helloOf(id)?.address ?? address) !== address) this.#send(connection, { id, address });
  }

  /**
   * The first change replicates the leader's whole list, which cuts the leader off if its peers need another address for it.
   * An inferred move is not worth that risk, because the member is dialed at its new address anyway.
   */
  #mayRecord(id: MemberId): boolean {
    return !this.#isReachedElsewhere || this.#raft.configurationIndex > 0 || this.#claims.get(id)?.isInferred !== true;
  }

  /** A connection has opened. The peer needs to hear about known moves, and may itself be a member that has moved. */
  opened(peer: string, member: MemberId): void {
    this.#noteAnnounced(member);
    this.#reportAlias(member);
    this.#forget();
    for (const moved of this.#confirmedMoves) this.#send(peer, moved);
    this.#broadcastMove(member);
    this.#confirm(member);
  }

  /**
   * The initial configuration comes from each member's own options, so a member's snapshot can hold an address that no other member
   * has. Without a confirmation, that member could not correct the address as leader, and would replicate it with the next change.
   */
  #confirm(id: MemberId): void {
    const connection = this.#peers.connectionTo(id, "main");
    if (connection === null || !this.#unconfirmed.delete(id)) return;
    const address = this.#peers.reachedAt(id);
    if (address !== null) this.#send(connection, { id, address });
  }

  /** Tells every peer, including the member itself. If that member leads, it needs confirmation that its new address works. */
  #broadcastMove(member: MemberId): void {
    const moved = this.#confirmedMoves.find(({ id }) => id === member);
    if (moved === undefined) return;
    // The member's log may lack moves that this node's log has already recorded, and the leader cannot reach it to deliver them.
    const recorded = this.#raft.configuration.members.filter(
      ({ id, address }) => id !== this.#raft.id && this.#peers.reachedAt(id) === address,
    );
    for (const { name } of this.#peers.connected) for (const each of [moved, ...recorded]) this.#send(name, each);
  }

  #send(peer: string, moved: Moved): void {
    this.#peers.send(peer, encodeNote(this.#group, { kind: "moved", moved }));
  }

  /** The moves that this node can confirm: its own, and those of members that it has reached at their announced addresses. */
  get #confirmedMoves(): readonly Moved[] {
    return [...this.#claims]
      .filter(([id, { address }]) => id === this.#raft.id || this.#peers.reachedAt(id) === address)
      .map(([id, { address }]) => ({ id, address }));
  }

  /**
   * The moves that a leader should record in the log. It needs a peer to confirm its own move, because it cannot test its own
   * address.
   */
  get due(): readonly Moved[] {
    // Fast path, because this runs on every commit.
    if (this.#claims.size === 0) return NO_MOVES;
    this.#forget();
    const raft = this.#raft;
    const isAlone = raft.configuration.members.length === 1;
    return this.#confirmedMoves.filter(({ id, address }) =>
      id === raft.id ? isAlone || this.#hints.get(id) === address : this.#mayRecord(id),
    );
  }

  /** Forgets a move once the log has the new address, has changed the address otherwise, or no longer lists the member. */
  #forget(): void {
    for (const [id, { address, from }] of this.#claims) {
      const listed = this.#listed(id);
      if (listed !== from || listed === address) this.#claims.delete(id);
    }
    for (const id of this.#unconfirmed) if (this.#listed(id) === null) this.#unconfirmed.delete(id);
    for (const [id, address] of this.#hints) {
      const listed = this.#listed(id);
      if (listed === null || listed === address) this.#hints.delete(id);
    }
  }
}
