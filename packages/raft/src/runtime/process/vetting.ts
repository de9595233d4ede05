/**
 * Tells a member that has restarted or moved from a process that runs on a copy of its data directory. Both have the same member
 * ID, and Raft is safe only while one process holds each member's vote and log. The check runs in every handshake, in both
 * directions, before the peer can have any effect.
 *
 * A process that claims its member's recorded address is accepted, unless another process is connected as that member. In every
 * other case, this node first asks who runs at the member's known address:
 *
 * - The caller itself: the two addresses lead to one process, which is accepted.
 * - Another process with the same member ID: both ran at the same time, which proves that the caller is a copy. It is told to
 *   stop.
 * - Anything else: the member has moved, or it is partitioned and the caller is a copy. `#objectionToMove` weighs the evidence.
 *
 * In a static cluster, any one of these is evidence of a move: the old address refuses connections or belongs to another node;
 * this node's `cluster` option has the new address; this node has moved too; or the old address has been silent for five election
 * timeouts, and this node reaches at least half of the voters, counting itself.
 *
 * With discovery, this node's own lookup must list the new address. In addition, the old address must be no longer listed, have
 * refused connections for five election timeouts, or belong to another replica.
 */
import { hasQuorum } from "../../core/membership/quorum.js";
import type { Raft } from "../../core/raft.js";
import type { MemberId, Micros } from "../../core/types.js";
import type { NodeOptions } from "../api/options.js";
import { isEveryAddress } from "../api/reachable-address.js";
import { memberOf } from "../member-id.js";
import type { Clock, Objection, Occupant, PeerHello, Transport } from "../ports.js";
import { encodeNote } from "../wire/payload.js";
import type { Peers } from "./peers.js";

/** For this many election timeouts, doubts about a caller are not reported, and silence does not show that a member has moved. */
const GRACE_TIMEOUTS = 5;
/** The oldest inquiry is forgotten beyond this number. */
const MAX_INQUIRIES = 256;

/** What discovery says about a caller. Each method returns null if the caller is plausible, and otherwise the reason. */
export interface AddressCheck {
  objectionToMove(id: MemberId, from: string, to: string): string | null;
  /** For a caller that is missing from this node's configuration, which may be out of date. */
  objectionToNonMember(address: string): string | null;
}

/** The state of the checks on one process. */
interface Inquiry {
  readonly since: Micros;
  /** The member's known address, and what was last found there. */
  home: string | null;
  finding: "pending" | "caller" | "original" | "vacant" | "silent";
  isAsking: boolean;
}

interface VettingProcess {
  readonly options: NodeOptions;
  readonly clock: Clock;
  readonly peers: Peers;
  flush(): void;
}

export class Vetting {
  readonly #host: VettingProcess;
  readonly #transport: Transport;
  /** By process ID. */
  readonly #inquiries = new Map<bigint, Inquiry>();
  /** Null in a cluster with a static list of members. */
  addressCheck: AddressCheck | null = null;

  constructor(host: VettingProcess, transport: Transport) {
    this.#host = host;
    this.#transport = transport;
  }

  /** `raft` is the core of the first group, whose configuration lists every process. */
  vet(raft: Raft, hello: PeerHello, dialedAt: string | null): Objection | null {
    const { processId, address } = hello;
    // A custom transport may omit these fields, and its peers then cannot be told from their copies.
    if (processId === undefined || address === undefined) return null;
    const { peers } = this.#host;
    const id = memberOf(hello);
    if (peers.helloOf(id)?.processId === processId) return null;

    const recorded = raft.reachable.find((member) => member.id === id)?.address ?? null;
    const isListed = recorded !== null && (recorded === address || recorded === dialedAt || this.#isStandIn(recorded));
    // The log overrules an earlier finding, which may have been based on an outdated address.
    const earlier = this.#inquiries.get(processId);
    const isKnownCopy = earlier?.finding === "original" && (!isListed || earlier.home === recorded);
    if (isListed && !peers.reaches(id) && !isKnownCopy) return null;

    const inquiry = this.#inquiryInto(processId);
    const home = peers.reachedAt(id) ?? recorded;
    if (!isKnownCopy) {
      if (home === null) return this.#suspectCopy(inquiry, this.addressCheck?.objectionToNonMember(address) ?? null);
      this.#ask(inquiry, home, hello);
    }
    if (inquiry.finding === "caller") return null;
    if (inquiry.finding !== "original") return this.#suspectCopy(inquiry, this.#objectionToMove(raft, id, address, inquiry));
    // A follower with an old log can mistake the two for each other, so only a leader or the original's follower stops the copy.
    const isCertain = raft.role === "leader" || (raft.leaderId === id && peers.reachedAt(id) === inquiry.home);
    return { kind: isCertain ? "copy" : "refuse", reason: `${hello.name} is already running at ${inquiry.home}` };
  }

  /** In a static cluster that was converted to discovery, this node's address stands in for those that it does not know. */
  #isStandIn(recorded: string): boolean {
    const { address, discovered } = this.#host.options;
    return discovered?.founding === null && recorded === address;
  }

  #inquiryInto(processId: bigint): Inquiry {
    const inquiries = this.#inquiries;
    const inquiry = inquiries.get(processId) ?? {
      since: this.#host.clock.now(),
      home: null,
      finding: "pending",
      isAsking: false,
    };
    inquiries.delete(processId);
    inquiries.set(processId, inquiry);
    const [oldest] = inquiries.keys();
    if (oldest !== undefined && inquiries.size > MAX_INQUIRIES) inquiries.delete(oldest);
    return inquiry;
  }

  /** Refreshes the finding in the background. The caller redials, and the next handshake uses the result. */
  #ask(inquiry: Inquiry, home: string, caller: PeerHello): void {
    if (inquiry.home !== home) Object.assign(inquiry, { home, finding: "pending" });
    if (inquiry.isAsking || inquiry.finding === "caller") return;
    inquiry.isAsking = true;
    const found = (occupant: Occupant): void => {
      inquiry.isAsking = false;
      if (inquiry.home === home) inquiry.finding = findingOf(occupant, caller);
    };
    if (this.#transport.identify === undefined) found("unknown");
    else this.#transport.identify(home, found);
  }

  /** Returns null if the evidence shows that the member has left its known address for the caller's. */
  #objectionToMove(raft: Raft, id: MemberId, address: string, inquiry: Inquiry): string | null {
    const { peers, options } = this.#host;
    const { home, finding } = inquiry;
    if (home === null || finding === "pending") return `its address ${home} is being checked`;
    const link = peers.connectionTo(id, "main");
    if (finding === "silent" && link !== null) {
      // A connection that carries no data can stay open long after its peer has gone.
      peers.send(link, encodeNote(0, { kind: "alive" }));
      this.#host.flush();
      return `the member is still connected at ${home}`;
    }
    if (address === home) return null;
    if (this.addressCheck !== null) return this.addressCheck.objectionToMove(id, home, address);

    if (finding === "vacant" || options.cluster.some((initialMember) => initialMember.address === address)) return null;
    // When all members move, the old addresses are all silent.
    const own = raft.configuration.members.find((member) => member.id === raft.id)?.address ?? options.address;
    if (own !== options.address && !isEveryAddress(options.address)) return null;
    // If the unreachable voters form a quorum, they may be running the cluster while this node is the partitioned one.
    const mayBeCutOff = hasQuorum(raft.configuration, (voter) => voter !== raft.id && !peers.reaches(voter));
    if (!mayBeCutOff && this.#isOverdue(inquiry)) return null;
    return `the member's address ${home} does not respond. If it has moved, restart ${options.id} with ${address} in its list of initial members`;
  }

  #isOverdue({ since }: Inquiry): boolean {
    const { clock, options } = this.#host;
    return clock.now() - since >= GRACE_TIMEOUTS * options.electionTimeoutMs * 1000;
  }

  #suspectCopy(inquiry: Inquiry, reason: string | null): Objection | null {
    if (reason === null) return null;
    const kind = this.#isOverdue(inquiry) ? "refuse" : "wait";
    return { kind, reason: `the caller may run on a copy of a data directory: ${reason}` };
  }
}

function findingOf(occupant: Occupant, caller: PeerHello): Inquiry["finding"] {
  if (occupant === "unknown") return "silent";
  if (occupant === "nobody" || memberOf(occupant) !== memberOf(caller)) return "vacant";
  return occupant.processId === caller.processId ? "caller" : "original";
}
