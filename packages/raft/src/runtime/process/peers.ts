/**
 * Manages the peer connections for all groups of a process: which addresses to dial, who answers there, and how messages are
 * routed.
 *
 * Messages are addressed to a member ID, not a name. They are sent only on a connection whose handshake showed the incarnation
 * that the configuration lists. A wiped node that kept its name can connect, but takes no part in the protocol (dissertation
 * section 3.8).
 *
 * Members are dialed at the addresses in the groups' configurations. Until the node has bootstrapped or joined, it knows only the
 * initial members from its options. A group without a leader also tries addresses to which members may have moved
 * (group/leadership/leader-search.ts).
 *
 * Unlisted nodes connect too: a candidate from a newer configuration, a leader that is adding this node, a removed member that
 * does not know it, or a member that has moved. They need responses (dissertation section 4.1), and a node sends only on
 * connections that it dialed, so it dials them back at the address they announce. At most `MAX_NON_MEMBERS` non-members are kept.
 * The longest silent is evicted first, and silent ones expire. Members are always kept, whatever their address, because a moved
 * learner only waits to be contacted, and the configuration with its address may be rolled back.
 */

import type { MemberRecord } from "../../core/membership/configuration.js";
import type { MemberId, Micros } from "../../core/types.js";
import type { NodeOptions } from "../api/options.js";
import type { Handshake } from "../group/context.js";
import { memberName, memberOf } from "../member-id.js";
import type { Channel, Clock, Hello, PeerAddress, PeerHello, Transport } from "../ports.js";
import { printable } from "../printable.js";
import { type Timer, Timers } from "../timers.js";
import { AnnouncedAddresses, isSameMember } from "./announced-addresses.js";

const MAX_NON_MEMBERS = 16;
const MAX_REASON_LENGTH = 512;
/** A non-member is kept for this many election timeouts after its last message. */
const NON_MEMBER_TIMEOUTS = 20;

/** An outgoing connection, identified by the name under which it is dialed. */
interface Link {
  readonly name: string;
  /** The member at the other end, or null while there is no connection. */
  main: MemberId | null;
  bulk: MemberId | null;
  /**
   * The member that was connected before the main connection was lost. Kept until it is known whether the address is still
   * listening.
   */
  lost: MemberId | null;
  /** From the main connection, once there is one. */
  hello: PeerHello;
  /** Right after a restart of the peer, the two connections can lead to different processes. */
  bulkHello: PeerHello | null;
}

/** How an attempt to open a main connection ended. */
interface Dial {
  /** Null if no node responded. */
  readonly handshake: Handshake | null;
  readonly failure: string | null;
}

interface Caller extends PeerAddress {
  readonly id: MemberId;
  readonly activeAt: Micros;
}

export class Peers {
  readonly #options: NodeOptions;
  readonly #clock: Clock;
  readonly #transport: Transport;
  readonly #links = new Map<string, Link>();
  /** The same links, by the member at the other end of the main connection. Used to route messages. */
  readonly #linkTo = new Map<MemberId, Link>();
  /** The latest boot of each peer that has completed a handshake, by name. */
  readonly #boots = new Map<string, { readonly member: MemberId; readonly boot: number }>();
  /** The peers currently dialed. This includes the local node if a configuration lists it. */
  dialed: readonly PeerAddress[];
  /** The members that each group needs to reach. */
  readonly #members = new Map<number, readonly MemberRecord[]>();
  /** The needed members by ID and address, each with a count of the groups that need it. */
  readonly #wanted = new Map<string, { readonly member: MemberRecord; groups: number }>();
  /** Additional addresses to try, for groups that cannot find their members. */
  readonly #extraAddresses = new Map<number, readonly PeerAddress[]>();
  /** The peers that are dialed back, by name, with the longest silent first. */
  readonly #callers = new Map<string, Caller>();
  /** The address that each connected peer has announced. */
  readonly #announced = new WeakMap<Hello, string>();
  /** The connected peers whose announced address matches a configuration. */
  #atKnownAddress = new WeakSet<Hello>();
  /** The latest attempt at each dialed address. */
  readonly #dials = new Map<string, Dial>();
  readonly #announcements: AnnouncedAddresses;
  #isEnded = false;
  readonly #lost: (member: MemberId) => void;
  readonly #timers: Timers;
  readonly #renewal: Timer;
  readonly #pruning: Timer;

  /** `lost` is called when the connection to a member is dropped, because it is dialed differently or no longer needed. */
  constructor(options: NodeOptions, clock: Clock, transport: Transport, lost: (member: MemberId) => void) {
    this.#options = options;
    this.#clock = clock;
    this.#transport = transport;
    this.dialed = options.cluster;
    this.#lost = lost;
    this.#timers = new Timers(clock);
    this.#renewal = this.#timers.create();
    this.#pruning = this.#timers.create();
    this.#announcements = new AnnouncedAddresses(this.#timers, transport, options.electionTimeoutMs);
  }

  end(): void {
    this.#isEnded = true;
    this.#timers.stop();
  }

  // ---- Selecting peers ----

  /** Sets the members that a group needs. `extra` lists other addresses to try, and is empty while the group knows a leader. */
  setNeeded(group: number, members: readonly MemberRecord[], extra: readonly PeerAddress[] = []): void {
    for (const member of members) this.#count(member, 1);
    for (const member of this.#members.get(group) ?? []) this.#count(member, -1);
    this.#members.set(group, members);
    if (extra.length > 0) this.#extraAddresses.set(group, extra);
    else this.#extraAddresses.delete(group);
    this.renewSoon();
  }

  #count(member: MemberRecord, groups: number): void {
    const key = keyOf(member);
    const wanted = this.#wanted.get(key) ?? { member, groups: 0 };
    wanted.groups += groups;
    if (wanted.groups > 0) this.#wanted.set(key, wanted);
    else this.#wanted.delete(key);
  }

  /** A group has ended. */
  forget(group: number): void {
    this.setNeeded(group, []);
    this.#members.delete(group);
  }

  #isMember(id: MemberId): boolean {
    for (const { member } of this.#wanted.values()) if (member.id === id) return true;
    return false;
  }

  /** Schedules one `renew` for all changes in this turn. */
  renewSoon(): void {
    this.#renewal.nextTurnIfIdle(() => this.renew());
  }

  /** Updates the transport's peer list to exactly the peers that are needed. */
  renew(): void {
    this.#dial(this.#dialTargets());
  }

  /** Closes the connections that were dialed under this name, so that the peer must pass another handshake. */
  redial(name: string): void {
    this.#dial(this.dialed.filter((peer) => peer.name !== name));
    this.renewSoon();
  }

  #dial(targets: readonly PeerAddress[]): void {
    this.dialed = targets;
    this.#atKnownAddress = new WeakSet();
    const names = new Set(this.dialed.map(({ name }) => name));
    const gone = [...this.#links.values()].filter(({ name }) => !names.has(name));
    for (const { name } of gone) this.#links.delete(name);
    for (const address of this.#dials.keys())
      if (!this.dialed.some((peer) => peer.address === address)) this.#dials.delete(address);
    for (const name of this.#boots.keys()) if (!this.#isListed(name)) this.#boots.delete(name);
    this.#index();
    this.#transport.setPeers(this.dialed.filter(({ name }) => name !== this.#options.id));
    // Messages in flight to these members are lost.
    for (const { main } of gone) if (main !== null && !this.reaches(main)) this.#lost(main);
    this.#pruneLater();
  }

  /**
   * Each address is dialed once. If several members claim one address, or one name has several addresses, the peer is dialed by
   * address, which accepts any process there. This node's own address is never dialed for another member.
   */
  #dialTargets(): readonly PeerAddress[] {
    const { id: ownName, address: ownAddress, cluster } = this.#options;
    const list = new Map<string, PeerAddress>();
    const addAddress = (address: string): void => {
      list.set(address, { name: address, address });
    };
    const add = ({ name, address }: PeerAddress): void => {
      const known = list.get(address);
      const isElsewhere = name !== ownName && list.values().some((peer) => peer.name === name && peer.address !== address);
      if ((known === undefined || known.name === name) && !isElsewhere) list.set(address, { name, address });
      else addAddress(address);
    };
    const participates = this.#members.size > 0;
    const members = participates ? [...this.#wanted.values()].map(({ member }) => member) : cluster;
    for (const member of members) if (member.name === ownName || member.address !== ownAddress) add(member);
    if (!participates) return [...list.values()];
    for (const caller of this.#callers.values()) {
      const { id, name, address } = caller;
      if (address === ownAddress) continue;
      if (!members.some((member) => member.name === name) || list.get(address)?.name === name) add(caller);
      // The peer has a member's name, but a different address.
      else if (this.connectedAs(name) !== id) addAddress(address);
    }
    // Keep a connection to a member as long as it is the only one.
    for (const { name, main } of this.#links.values())
      if (main !== null && this.#isMember(main) && this.reachedAt(main) === name) addAddress(name);
    for (const { name, address } of [...this.#extraAddresses.values()].flat()) {
      if (name === ownName || address === ownAddress) continue;
      if (this.connectedAs(name) !== null || this.connectedAs(address) !== null) continue;
      // The process at that address may now be another member, or belong to another cluster. The handshake will show which.
      const existing = list.get(address);
      if (existing === undefined || (existing.name !== name && this.connectedAs(existing.name) === null)) addAddress(address);
    }
    return [...list.values()];
  }

  // ---- Incoming connections ----

  /** Records the address that a peer has announced. */
  noteAddress(hello: Hello, address: string): void {
    this.#announced.set(hello, address);
    this.#dialBack(hello, address);
  }

  /** Records activity from a peer. Called for every payload. */
  noteActivity(hello: Hello): void {
    if (this.#atKnownAddress.has(hello)) return;
    const address = this.#announced.get(hello);
    if (this.#isAtKnownAddress(hello, address)) this.#atKnownAddress.add(hello);
    else if (address !== undefined) this.#dialBack(hello, address);
  }

  #isAtKnownAddress(hello: Hello, announced: string | undefined): boolean {
    const id = memberOf(hello);
    for (const { member } of this.#wanted.values())
      if (member.id === id && (announced === undefined || announced === member.address)) return true;
    return false;
  }

  /** Dials back peers that are not members or have moved, so that responses can reach them. */
  #dialBack(hello: Hello, address: string): void {
    const { name } = hello;
    const id = memberOf(hello);
    const known = this.#callers.get(name);
    this.#callers.delete(name);
    this.#callers.set(name, { id, name, address, activeAt: this.#clock.now() });
    const nonMembers = this.#nonMembers;
    if (nonMembers.length > MAX_NON_MEMBERS) this.#callers.delete(nonMembers[0]?.name ?? "");
    // Fast path: nearly every peer is at its configured address.
    if (known?.id === id ? known.address !== address : !this.#isAtKnownAddress(hello, address)) this.renewSoon();
  }

  get #nonMembers(): readonly Caller[] {
    return [...this.#callers.values()].filter(({ id }) => !this.#isMember(id));
  }

  get #nonMemberMicros(): Micros {
    return NON_MEMBER_TIMEOUTS * this.#options.electionTimeoutMs * 1000;
  }

  /** The first wait is a whole one, because a peer's activity is not recorded while it is a member. */
  #pruneLater(): void {
    if (this.#nonMembers.length > 0) this.#pruning.startIfIdle(this.#nonMemberMicros, () => this.#prune());
  }

  #prune(): void {
    const since = this.#clock.now() - this.#nonMemberMicros;
    const silent = this.#nonMembers.filter(({ activeAt }) => activeAt <= since);
    for (const { name } of silent) this.#callers.delete(name);
    const [next] = this.#nonMembers;
    if (next !== undefined) this.#pruning.startAt(next.activeAt + this.#nonMemberMicros, () => this.#prune());
    if (silent.length > 0) this.renew();
  }

  // ---- Connections ----

  opened(name: string, channel: Channel, hello: PeerHello): MemberId {
    const member = memberOf(hello);
    const link = this.#links.get(name) ?? { name, main: null, bulk: null, lost: null, hello, bulkHello: null };
    link[channel] = member;
    Object.assign(link, channel === "main" ? { lost: null, hello } : { bulkHello: hello });
    if (channel === "main") this.#noteDial(name, { handshake: hello, failure: null });
    this.#links.set(name, link);
    this.#index();
    // One of several connections to the same member is enough.
    if (this.#extraAddresses.size > 0) this.renewSoon();
    return member;
  }

  /** A main connection could not be opened. `rejection` is null if no node responded. Both texts are untrusted. */
  dialFailed(name: string, rejection: string | null, reason = "no response"): void {
    const failure = printable(rejection ?? reason).slice(0, MAX_REASON_LENGTH);
    this.#noteDial(name, { handshake: rejection === null ? null : { rejection: failure }, failure });
  }

  #noteDial(name: string, dial: Dial): void {
    const address = this.#addressOf(name);
    if (address !== null) this.#dials.set(address, dial);
  }

  /** Why the latest attempt to connect to this address failed, or null if it did not. */
  dialFailureAt(address: string): string | null {
    return this.#dials.get(address)?.failure ?? null;
  }

  /** The latest handshake at a dialed address, or null if no node responded to the latest attempt. */
  handshakeAt(address: string): Handshake | null {
    return this.#dials.get(address)?.handshake ?? null;
  }

  /** Checks the address that a peer announces, while this connection lasts. See `Announcement` for the callbacks. */
  checkAnnounced(name: string, hello: PeerHello, onChange: () => void, maySpread = (): boolean => true): void {
    const isConnected = (): boolean =>
      !this.#isEnded && this.connectedAs(name) !== null && this.#links.get(name)?.hello === hello;
    const dialedAt = this.#addressOf(name);
    if (dialedAt !== null) this.#announcements.watch({ hello, dialedAt, isConnected, maySpread, onChange });
  }

  /** Probes an address, and calls back unless this member responds there. */
  whenAbsent(hello: Hello, address: string, then: () => void): void {
    this.#transport.identify?.(address, (occupant) => {
      if (!this.#isEnded && !isSameMember(occupant, hello)) then();
    });
  }

  /** The address that a connected member announces, if it has failed `checkAnnounced`. */
  unreachableAddressOf(id: MemberId): string | null {
    const hello = this.helloOf(id);
    return hello !== null && this.#announcements.isUnreachable(hello) ? printable(hello.address ?? "") : null;
  }

  #addressOf(name: string | undefined): string | null {
    return this.dialed.find((peer) => peer.name === name)?.address ?? null;
  }

  /** Returns the member that was at the other end, if the handshake had completed. */
  closed(name: string, channel: Channel): MemberId | null {
    const link = this.#links.get(name);
    const member = link?.[channel] ?? null;
    if (link === undefined || member === null) return null;
    link[channel] = null;
    this.#index();
    if (channel === "bulk") return member;
    link.lost = member;
    // The member may be reachable at the address that it announced.
    const announced = this.#callers.values().find(({ id }) => id === member)?.address;
    if (announced !== undefined && !this.#wanted.has(keyOf({ id: member, address: announced }))) this.renewSoon();
    return member;
  }

  /**
   * Handles a refused connection. Returns the member that was last connected there, or null if there was none or it was already
   * reported.
   */
  refused(name: string): MemberId | null {
    const link = this.#links.get(name);
    const member = link?.lost ?? null;
    if (link !== undefined) link.lost = null;
    return member;
  }

  /** Returns true if this member has restarted since its last handshake, in which case it no longer leads. */
  hasRestarted(hello: Hello): boolean {
    const { name, boot } = hello;
    const member = memberOf(hello);
    // Forget peers that no group lists. This is also needed for correctness, because a peer that rejoins a group may be its
    // leader when it is next seen.
    if (!this.#isListed(name)) {
      this.#boots.delete(name);
      return false;
    }
    const known = this.#boots.get(name);
    if (known?.member === member && boot <= known.boot) return false;
    this.#boots.set(name, { member, boot });
    return known?.member === member;
  }

  #isListed(name: string): boolean {
    const listed = [...this.#wanted.values()].map((wanted) => wanted.member);
    return [...this.dialed, ...listed].some((peer) => peer.name === name);
  }

  /**
   * Rebuilds the routing table. A member's messages use a connection whose handshake showed that member, preferably one dialed by
   * its name.
   */
  #index(): void {
    this.#linkTo.clear();
    for (const link of this.#links.values()) {
      const { name, main } = link;
      if (main !== null && (memberName(main) === name || !this.#linkTo.has(main))) this.#linkTo.set(main, link);
    }
  }

  /** The member at the other end of the connection dialed under this name. Null if there is no connection. */
  connectedAs(name: string): MemberId | null {
    return this.#links.get(name)?.main ?? null;
  }

  /** All connections, by the name under which they were dialed. */
  get connected(): readonly { readonly name: string; readonly member: MemberId; readonly boot: number }[] {
    return [...this.#links.values()].flatMap(({ name, main, hello }) =>
      main === null ? [] : [{ name, member: main, boot: hello.boot }],
    );
  }

  /** Whether a message to this member can be sent now. */
  reaches(id: MemberId): boolean {
    return this.#linkTo.has(id);
  }

  /** The hello of the process that receives this member's messages, or null if there is no connection. */
  helloOf(id: MemberId, channel: Channel = "main"): PeerHello | null {
    const link = this.#linkTo.get(id);
    return link === undefined || link[channel] !== id ? null : channel === "main" ? link.hello : link.bulkHello;
  }

  /** The address of the connection used for this member, or null if there is none. */
  reachedAt(id: MemberId): string | null {
    return this.#addressOf(this.#linkTo.get(id)?.name);
  }

  /** The name of the connection used for this member, or null if there is none. */
  connectionTo(to: MemberId, channel: Channel): string | null {
    const link = this.#linkTo.get(to);
    return link === undefined || link[channel] === null ? null : link.name;
  }

  /** Sends on the connection dialed under this name. Returns false if the payload was dropped and will certainly not arrive. */
  send(name: string, payload: Uint8Array, channel: Channel = "main"): boolean {
    return this.#transport.send(name, channel, payload);
  }

  /** See `Transport.free`. */
  free(bytes: Uint8Array): void {
    this.#transport.free?.(bytes);
  }
}

function keyOf({ id, address }: Pick<MemberRecord, "id" | "address">): string {
  return `${id} ${address}`;
}
