/** What the services run on: the Raft node, its background tasks, and the identity that every response header carries. */
import type { NodeStatus, PeerTlsOptions, RaftNode } from "@quorate/raft";
import type { KvMachine, ResponseOrigin } from "../store/index.js";
import type { Authority } from "./auth/authority.js";
import { type Behavior, DEFAULT_BEHAVIOR } from "./behavior.js";
import { FeatureGate } from "./feature-gate.js";
import { LeaseHost } from "./leases/lease-host.js";
import { LongReads } from "./long-reads.js";
import { DataQuota, type SpaceOptions } from "./space/data-quota.js";
import { WriteOrder } from "./write-order.js";

export class Backend {
  readonly node: RaftNode<KvMachine>;
  readonly clusterId: bigint;
  readonly memberId: bigint;
  /** Updated from the node's events, so that responses need not read the whole status. */
  term: number;
  /** The number of client writes that failed with an error from the node. */
  failedProposals = 0;
  /** When the node last shed a write, on the clock of `performance.now()`. */
  shedAt: number | null = null;
  /** The numbers of linearizable reads that the node could not confirm in time, and that it has rejected for another reason. */
  timedOutReads = 0;
  failedReads = 0;
  /** Runs long reads in steps. */
  readonly longReads = new LongReads();
  readonly order = new WriteOrder();
  readonly space: DataQuota;
  readonly features: FeatureGate;
  readonly leases: LeaseHost;
  readonly authority: Authority;
  readonly behavior: Behavior;
  /** Determines the scheme of peer URLs. */
  readonly peerTls: Pick<PeerTlsOptions, "optional"> | undefined;

  constructor(
    node: RaftNode<KvMachine>,
    authority: Authority,
    space: SpaceOptions,
    peerTls?: Backend["peerTls"],
    behavior = DEFAULT_BEHAVIOR,
  ) {
    this.behavior = behavior;
    this.peerTls = peerTls;
    this.node = node;
    this.authority = authority;
    const { clusterId, incarnation, currentTerm } = node.status();
    this.clusterId = BigInt(`0x${clusterId.slice(0, 16)}`);
    this.memberId = BigInt(`0x${incarnation}`);
    this.term = currentTerm;
    this.space = new DataQuota(node, this.memberId, space);
    this.features = new FeatureGate(node, this.memberId);
    this.leases = new LeaseHost(node, space.warn);
  }

  /** The fields of a response header other than the revision. */
  origin(raftTerm = this.term): ResponseOrigin {
    return { clusterId: this.clusterId, memberId: this.memberId, raftTerm };
  }

  /** Resumes the periodic checks, which pause while the store is idle. */
  storeChanged(): void {
    this.space.storeChanged();
    this.leases.storeChanged();
  }

  status(): NodeStatus {
    return this.node.status();
  }
}
