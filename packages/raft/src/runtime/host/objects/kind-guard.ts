/**
 * Keeps a host from serving with a renamed kind (kind-rules.ts). A host with a history of its kinds refuses to start.
 *
 * A host without a history is judged by those of its peers, which it cannot wait for: a new host must run before it can be added. By
 * then the cluster may need its vote, so it keeps running, but is not ready, and starts no group of an added kind. The verdict follows
 * the list until group 0 has caught up. The host then adopts the peer's history, even one that refuses it, so that it can judge its own
 * next start, and other new hosts, when that peer is gone.
 */
import { MAX_MEMBERS } from "../../../core/membership/configuration-codec.js";
import type { MemberId, Micros } from "../../../core/types.js";
import { submitRead } from "../../group/requests.js";
import type { Disk } from "../../ports.js";
import type { Directory } from "../../process/data-directory.js";
import type { Exchange } from "../../process/exchange.js";
import { perform, runTask, type Task } from "../../task.js";
import { supports } from "../../wire/features.js";
import { type HostView, isRemoved, listOf, RETRY_MICROS } from "../common/host-view.js";
import { Notices } from "../common/notices.js";
import { TIMEOUTS } from "../common/timeouts.js";
import type { GroupRecord } from "../list/group-record.js";
import { type KindHistory, refusalOf, replacementIn, verdictByPeers, withStart } from "./kind-rules.js";
import { readHistory, writeHistory } from "./kinds-file.js";

type Host = Pick<HostView, "census" | "kinds" | "root" | "unstarted">;

interface Parts {
  readonly disk: Disk;
  readonly local: { readonly isStopped: boolean; readonly isListStale: boolean };
  readonly directory: () => Directory | null;
  readonly exchange: Exchange;
}

export class KindGuard {
  /** Tells the peers this host's history. */
  readonly notices: Notices;
  readonly #host: Host;
  readonly #parts: Parts;
  readonly #kinds: ReadonlySet<string>;
  #history: KindHistory = [];
  /** The histories of the peers. Null unless this host has started without one, and has yet to be accepted. */
  #peers: Map<MemberId, KindHistory> | null = null;
  #boot = 0;
  /** When to repeat a write that has failed. */
  #retryAt: Micros = Number.POSITIVE_INFINITY;

  constructor(host: Host, parts: Parts) {
    this.#host = host;
    this.#parts = parts;
    this.#kinds = new Set(host.kinds.keys());
    this.notices = new Notices(host.root, (peer) =>
      this.#history.length > 0 && supports(peer, "kindHistory")
        ? { kind: "kindHistory", starts: this.#history.map((kinds) => [...kinds]) }
        : null,
    );
    parts.exchange.on("kindHistory", ({ starts }, from) => {
      const peers = this.#peers;
      if (peers === null || (peers.size >= MAX_MEMBERS && !peers.has(from))) return;
      peers.set(
        from,
        Array.from(starts, (kinds) => new Set(kinds)),
      );
    });
  }

  /** Records this start's kinds, unless `check` or `review` must decide on them. A host without kinds lets the file expire. */
  *beforeBoot(boot: number): Task<void> {
    if (this.#kinds.size === 0) return;
    const { disk } = this.#parts;
    const history = yield* readHistory(disk, boot);
    this.#boot = boot;
    if (history.length === 0) {
      this.#peers = new Map();
      return;
    }
    this.#history = replacementIn(history, this.#kinds) === null ? withStart(history, this.#kinds) : history;
    yield* writeHistory(disk, boot, this.#history);
  }

  /**
   * Throws if the start is refused. Call it once group 0 is open, and before the other groups are opened. This host's list may lack the
   * latest creations and removals, so it decides alone only if no majority responds.
   */
  *check(): Task<void> {
    const replacement = replacementIn(this.#history, this.#kinds);
    if (replacement === null || this.#peers !== null) return;
    const { root } = this.#host;
    const timeoutMs = TIMEOUTS.listAtStart * root.options.electionTimeoutMs;
    yield* perform((done) => submitRead(root, "stale", undefined, () => done(null)));
    yield* perform((done) => submitRead(root, "linearizable", timeoutMs, () => done(null)));
    const refusal = refusalOf(replacement, this.#knownGroups());
    if (refusal !== null) throw refusal;
    this.#adopt(withStart(this.#history, this.#kinds));
    yield* this.#save();
  }

  /** Judges a host without a history. Called after each turn of group 0, before any new group is opened. */
  review(): void {
    if (this.#peers === null) return;
    const { root, census } = this.#host;
    const { history, rename } = verdictByPeers(this.#peers.values(), this.#kinds, () => this.#knownGroups());
    census.rename = rename;
    // The leader's history has arrived by then, because it precedes the entries.
    if (root.running?.catchUp.hasCaughtUp !== true) return;
    if (rename === null) this.#peers = null;
    else if (this.#history.length > 0) return;
    else root.warning(`this host is not ready, because ${rename.reason}`);
    this.#adopt(rename === null ? withStart(history, this.#kinds) : history);
    this.#saveSoon();
  }

  /** Called once per heartbeat interval. */
  tick(): void {
    this.review();
    this.notices.tick();
    if (this.#host.root.clock.now() >= this.#retryAt) this.#saveSoon();
  }

  #adopt(history: KindHistory): void {
    this.#history = history;
    this.notices.announceToAll();
  }

  *#save(): Task<void> {
    const { disk, local, directory } = this.#parts;
    if (!local.isStopped) yield* directory()?.whileLocked(() => writeHistory(disk, this.#boot, this.#history)) ?? [];
  }

  #saveSoon(): void {
    this.#retryAt = Number.POSITIVE_INFINITY;
    runTask(
      () => this.#save(),
      (error) => {
        if (error !== null) this.#retryAt = this.#host.root.clock.now() + RETRY_MICROS;
      },
    );
  }

  /** The list also has the objects without a replica here, and the replicas of a dropped kind can be newer than the list. */
  *#knownGroups(): Iterable<GroupRecord> {
    const { root, unstarted } = this.#host;
    const list = listOf(root);
    if (list !== "notStarted" && !this.#parts.local.isListStale) yield* list.groups;
    for (const record of unstarted) if (!isRemoved(root, record.group)) yield record;
  }
}
