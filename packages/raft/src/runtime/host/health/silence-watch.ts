/**
 * Monitors peer processes on behalf of quiescent groups, which send no heartbeats. Each process sends one liveness message per
 * heartbeat interval, for all its groups. If a peer is silent for an election timeout, every local group is notified, and again
 * when the silence ends.
 */
import { MAX_EXCUSED_TIMEOUTS } from "../../../core/election/signs-of-life.js";
import type { MemberId, Micros } from "../../../core/types.js";
import type { PeerWatch } from "../../process/many-groups.js";
import type { ProcessResources } from "../../process/process-resources.js";
import { Timers } from "../../timers.js";
import type { Echo } from "../../wire/notes.js";
import { encodeNote } from "../../wire/payload.js";
import { Echoes } from "./echoes.js";

/** A leader sends a heartbeat between any two liveness messages. The other two are a margin for late timers. */
const REMEMBERED_MESSAGES = 4;

interface Peer {
  /** When its last complete message arrived. */
  at: Micros;
  signOfLifeAt: Micros;
  /** When its last liveness messages arrived, oldest first. */
  readonly aliveAt: Micros[];
  isSilent: boolean;
  /** When it connected, or last ended a silence. */
  upSince: Micros;
  readonly echoes: Echoes;
}

export class SilenceWatch implements PeerWatch {
  readonly #process: ProcessResources;
  readonly #peers = new Map<MemberId, Peer>();
  readonly #timers: Timers;

  constructor(hostProcess: ProcessResources) {
    this.#process = hostProcess;
    this.#timers = new Timers(hostProcess.clock);
  }

  begin(): void {
    const { clock, options } = this.#process;
    const heartbeatMicros = options.heartbeatIntervalMs * 1000;
    const due = clock.now() + heartbeatMicros;
    this.#timers.create().startAt(due, () => {
      // Late is not dead: a local pause does not count as a peer's silence, because its messages are still unread. Liveness
      // messages are sent regardless, or peers would soon consider a process with long turns dead.
      const now = clock.now();
      const late = now - due;
      const wasPaused = late > heartbeatMicros / 2;
      if (wasPaused) for (const peer of this.#peers.values()) peer.at = Math.min(now, peer.at + late);
      const isLate = wasPaused || this.#process.passes?.isBehind === true;
      for (const { echoes } of this.#peers.values()) echoes.check(isLate);
      this.#sendLiveness(now);
      this.#check(now);
      this.#process.afterSilenceCheck(heartbeatMicros + late, isLate);
      this.begin();
    });
  }

  end(): void {
    this.#timers.stop();
  }

  opened(member: MemberId): void {
    const now = this.#process.clock.now();
    this.#peers.set(member, {
      at: now,
      signOfLifeAt: 0,
      aliveAt: [],
      isSilent: false,
      upSince: now,
      echoes: new Echoes(),
    });
  }

  /** Since when this member's process has been connected and responsive without interruption, or null if it is not. */
  upSince(member: MemberId): Micros | null {
    const peer = this.#peers.get(member);
    return peer === undefined || peer.isSilent || !this.#process.peers.reaches(member) ? null : peer.upSince;
  }

  /** When this member's process last showed a sign of life, or null if it is down. */
  heardAt(member: MemberId): Micros | null {
    const peer = this.#peers.get(member);
    return peer === undefined || this.upSince(member) === null ? null : Math.max(peer.at, peer.signOfLifeAt);
  }

  /** Records activity from this member's process. */
  noteActivity(member: MemberId): void {
    const peer = this.#peers.get(member);
    if (peer === undefined) return;
    peer.at = this.#process.clock.now();
    if (!peer.isSilent) return;
    peer.isSilent = false;
    peer.upSince = peer.at;
    this.#process.groups.regained(member);
  }

  /** Call this after `noteActivity` if the message was a liveness message. */
  noteAlive(member: MemberId, echo: Echo | null): void {
    const peer = this.#peers.get(member);
    if (peer === undefined) return;
    if (peer.aliveAt.push(peer.at) > REMEMBERED_MESSAGES) peer.aliveAt.shift();
    if (echo !== null) peer.echoes.receive(echo);
  }

  /** This member's process has reacted to everything that this process sent it before the result. */
  handledThrough(member: MemberId): Micros {
    return this.#peers.get(member)?.echoes.handledByPeer ?? 0;
  }

  /**
   * Every awake group that this member leads has had a heartbeat since this time, however slow the link is, because heartbeats and
   * liveness messages share a connection. The exception is a leader that waits for a response, which `handledThrough` excuses instead.
   */
  heartbeatsDueSince(member: MemberId): Micros {
    return this.#peers.get(member)?.aliveAt.at(-REMEMBERED_MESSAGES) ?? 0;
  }

  /** Data from this member's process is still arriving. */
  noteSignOfLife(member: MemberId): void {
    const { clock, options } = this.#process;
    const peer = this.#peers.get(member);
    const now = clock.now();
    if (peer !== undefined && now - peer.at < MAX_EXCUSED_TIMEOUTS * options.electionTimeoutMs * 1000) peer.signOfLifeAt = now;
  }

  #sendLiveness(now: Micros): void {
    const { peers } = this.#process;
    for (const { name, member } of peers.connected) {
      const echo = this.#peers.get(member)?.echoes.message(now);
      peers.send(name, encodeNote(0, echo ?? { kind: "alive" }));
    }
  }

  #check(now: Micros): void {
    const { peers, options } = this.#process;
    for (const [member, peer] of this.#peers) {
      if (!peers.reaches(member)) this.#peers.delete(member);
      if (peer.isSilent || now - Math.max(peer.at, peer.signOfLifeAt) < options.electionTimeoutMs * 1000) continue;
      peer.isSilent = true;
      this.#process.groups.lost(member);
    }
  }
}
