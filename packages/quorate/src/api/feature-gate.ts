/**
 * Announces this member's feature version, and holds back a feature until every member supports it. See
 * ../store/cluster/feature-version.ts.
 */

import { setTimeout as sleep } from "node:timers/promises";
import type { MemberStatus, RaftNode } from "@quorate/raft";
import { WITHOUT_COMMITS } from "@quorate/raft/internal";
import {
  announcedVersion,
  announcementCommand,
  FeatureVersion,
  type KvMachine,
  raiseFeatureVersionCommand,
  SUPPORTED_FEATURE_VERSION,
} from "../store/index.js";
import { GrpcCode, GrpcError } from "../transport/grpc/status.js";
import { isUnheard } from "./cluster/ids.js";
import { Lane } from "./lanes.js";

/** How often a member checks that its announcement is still there. Newer records can evict it from the table. */
const ANNOUNCEMENT_CHECK_MS = 10_000;
const ANNOUNCEMENT_RETRY_MS = 100;
const POLL_MS = 20;

export class FeatureGate {
  readonly #node: RaftNode<KvMachine>;
  readonly #memberId: bigint;
  /** The boot number with which each other member last connected, by name. */
  readonly #boots = new Map<string, number>();
  /** The highest cluster version seen so far. Features up to this version need no further checks. */
  #clusterVersion: number = FeatureVersion.base;
  #isStopped = false;
  #isAnnouncing = false;
  /** What this member has to announce may have changed since the announcement in progress began. */
  #isOutdated = false;
  #timer: NodeJS.Timeout | undefined;

  constructor(node: RaftNode<KvMachine>, memberId: bigint) {
    this.#node = node;
    this.#memberId = memberId;
  }

  start(): void {
    void this.#keepAnnounced();
    // Rejects only when the node closes.
    this.#followEvents().catch(() => undefined);
  }

  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timer);
  }

  /**
   * Resolves when commands of this version may be proposed, and raises the cluster's version if necessary. That rules out a
   * rollback, so call it only when a client uses the feature. `feature` names it in the error, as in "adding a user or role".
   */
  async require(version: number, feature: string, timeoutMs: number): Promise<void> {
    const deadline = performance.now() + timeoutMs;
    await untilNoneMissing(
      deadline,
      () => this.#membersBelow(version, timeoutMs),
      (missing) => `${feature} requires feature version ${version} on every member; start or upgrade ${missing}`,
    );
    if (version <= this.#clusterVersion) return;
    const remainingMs = Math.max(1, Math.ceil(deadline - performance.now()));
    await this.#node.propose(raiseFeatureVersionCommand(version), { caller: Lane.system, timeoutMs: remainingMs });
  }

  /**
   * Resolves when every member is sealed (see `Announcement.isSealed`), so that no build without authentication can get the data.
   * Members seal themselves as soon as the cluster has a user.
   */
  async requireSealed(timeoutMs: number): Promise<void> {
    const unsealed = async (): Promise<readonly string[]> => {
      const announcements = await this.#node.read((machine) => machine.announcements, { timeoutMs });
      const isSealed = (member: MemberStatus): boolean =>
        !isUnheard(member) && announcements.get(BigInt(`0x${member.incarnation}`))?.isSealed === true;
      return this.#node
        .status()
        .members.filter((member) => !isSealed(member))
        .map(({ name }) => name);
    };
    await untilNoneMissing(
      performance.now() + timeoutMs,
      unsealed,
      (missing) =>
        `authentication can be enabled once every member has written a snapshot that older versions refuse; ` +
        `make sure that ${missing} is running and upgraded, and try again`,
    );
  }

  /** The names of the members that keep the cluster from using this version. */
  async #membersBelow(version: number, timeoutMs: number): Promise<readonly string[]> {
    if (version <= this.#clusterVersion) return [];
    const { featureVersion, announcements } = await this.#node.read(
      (machine) => ({ featureVersion: machine.featureVersion, announcements: machine.announcements }),
      { timeoutMs },
    );
    this.#clusterVersion = Math.max(this.#clusterVersion, featureVersion);
    if (version <= this.#clusterVersion) return [];
    // After the linearizable read, the status includes every member that was added before the call.
    const { members, boot, id } = this.#node.status();
    const isBelow = (member: MemberStatus): boolean => {
      // A member that was added but never started may run any build.
      if (isUnheard(member)) return true;
      const currentBoot = member.name === id ? boot : (this.#boots.get(member.name) ?? null);
      return announcedVersion(announcements.get(BigInt(`0x${member.incarnation}`)), currentBoot) < version;
    };
    return members.filter(isBelow).map(({ name }) => name);
  }

  async #followEvents(): Promise<void> {
    for await (const event of this.#node.events(WITHOUT_COMMITS)) {
      if (event.type === "peerConnected") this.#boots.set(event.name, event.boot);
      else if (event.type === "dropped") this.#boots.clear();
      else if (event.type === "configurationCommitted") this.#forgetFormerPeers();
      else if (event.type === "snapshotTaken" || event.type === "snapshotRestored") void this.#keepAnnounced();
    }
  }

  #forgetFormerPeers(): void {
    const { peers } = this.#node.status();
    for (const name of this.#boots.keys()) if (!peers.some((peer) => peer.name === name)) this.#boots.delete(name);
  }

  async #keepAnnounced(): Promise<void> {
    this.#isOutdated = this.#isAnnouncing;
    if (this.#isAnnouncing || this.#isStopped) return;
    clearTimeout(this.#timer);
    this.#isAnnouncing = true;
    // Announcing fails while there is no leader.
    const delayMs = await this.#announce().then(
      () => (this.#isOutdated ? 0 : ANNOUNCEMENT_CHECK_MS),
      () => ANNOUNCEMENT_RETRY_MS,
    );
    this.#isAnnouncing = false;
    if (!this.#isStopped) this.#timer = setTimeout(() => void this.#keepAnnounced(), delayMs).unref();
  }

  async #announce(): Promise<void> {
    const memberId = this.#memberId;
    const { stored, logBarrier } = await this.#node.read(
      (machine) => ({ stored: machine.announcements.get(memberId), logBarrier: machine.logBarrier }),
      { consistency: "stale" },
    );
    const { boot, firstLogIndex } = this.#node.status();
    const isSealed = logBarrier > 0 && firstLogIndex > logBarrier;
    if (announcedVersion(stored, boot) === SUPPORTED_FEATURE_VERSION && isSealed === (stored?.isSealed === true)) return;
    const command = announcementCommand({ memberId, boot, version: SUPPORTED_FEATURE_VERSION, isSealed });
    await this.#node.propose(command, { caller: Lane.system });
  }
}

/** Polls for the names of members that are not ready. At the deadline, fails with the message that `explain` gives for them. */
async function untilNoneMissing(
  deadline: number,
  findMissing: () => Promise<readonly string[]>,
  explain: (missing: string) => string,
): Promise<void> {
  for (;;) {
    const missing = await findMissing();
    if (missing.length === 0) return;
    if (performance.now() + POLL_MS >= deadline)
      throw new GrpcError(GrpcCode.UNAVAILABLE, `quorate: ${explain(missing.join(", "))}`);
    await sleep(POLL_MS);
  }
}
