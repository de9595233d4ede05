/** Holds the group list for this host's backups (../list/list-hold.ts), renews those holds, and ends any that has been abandoned. */
import type { Index, Micros } from "../../../core/types.js";
import { RaftError } from "../../api/errors.js";
import type { ProposeResult } from "../../api/node.js";
import { URGENT_CALLER } from "../../api/node-call-options.js";
import { submitProposal } from "../../group/requests.js";
import type { AbortableCall } from "../../process/abortable-call.js";
import { call, type Task } from "../../task.js";
import { HOLD_MS } from "../../wire/built-in-calls.js";
import { awaitRelease } from "../common/hold-waits.js";
import { electionTimeouts, isHostDown, listOf, type Root, started } from "../common/host-view.js";
import { TIMEOUTS } from "../common/timeouts.js";
import { decodeOutcome } from "../list/group-list.js";
import { encodeHold, encodeHoldChange, RELEASE, RENEW } from "../list/list-hold.js";

/** A hold of any kind is renewed after this time, so that a renewal can fail and be repeated. */
export const RENEWAL_MICROS: Micros = Math.floor((HOLD_MS * 1000) / 3);
const MAX_PROPOSALS = 3;

/** Repeats a step whose group has changed its leader. */
export function* repeating<T>(step: () => Task<T>): Task<T> {
  for (let count = 1; ; count += 1)
    try {
      return yield* step();
    } catch (error) {
      const mayRepeat = error instanceof RaftError && error.retry === "now" && error.code !== "timeout";
      if (count === MAX_PROPOSALS || !mayRepeat) throw error;
    }
}

export class ListHolds {
  readonly #root: Root;
  readonly #own = new Set<Index>();
  /** While a hold is being proposed, the list can show it before its ID is known. */
  #acquiring = 0;
  /** When this host has first seen the latest renewal, and last seen the owner running. */
  #seen = { renewed: 0, renewedAt: 0, ownerAt: 0 };
  #isProposing = false;

  constructor(root: Root) {
    this.#root = root;
  }

  /** Waits for any other backup's hold. The caller must release the result. */
  *acquire(run: AbortableCall): Task<Index> {
    for (;;) {
      yield* awaitRelease(run, this.#root);
      this.#acquiring += 1;
      try {
        const { result, index } = yield* this.#propose(encodeHold(started(this.#root).running.raft.id));
        const { outcome } = decodeOutcome(result);
        if (outcome === "held") continue;
        if (outcome !== "recorded") throw new Error(`the list of groups has refused the hold (${outcome})`);
        this.#own.add(index);
        return index;
      } finally {
        this.#acquiring -= 1;
      }
    }
  }

  /** Returns whether the hold has lasted until now. */
  *release(id: Index): Task<boolean> {
    try {
      return decodeOutcome((yield* this.#propose(encodeHoldChange(RELEASE, id))).result).outcome === "recorded";
    } finally {
      this.abandon(id);
    }
  }

  /** The next tick releases it. */
  abandon(id: Index): void {
    this.#own.delete(id);
  }

  #propose(command: Uint8Array): Task<ProposeResult> {
    return repeating(() => call((done) => submitProposal(this.#root, command, undefined, done, URGENT_CALLER)));
  }

  /** Called once per heartbeat interval. To end a hold early is safe, because its backup then starts again. */
  tick(): void {
    const root = started(this.#root);
    const { hold } = listOf(root);
    if (hold === null) return;
    const [now, { id, role }] = [root.clock.now(), root.running.raft];
    if (this.#seen.renewed !== hold.renewed) this.#seen = { renewed: hold.renewed, renewedAt: now, ownerAt: now };
    const seen = this.#seen;
    if (!isHostDown(root, hold.owner)) seen.ownerAt = now;
    const isOwn = this.#own.has(hold.id);
    const isAbandoned = hold.owner === id && this.#acquiring === 0;
    const hasLapsed =
      now - seen.renewedAt >= HOLD_MS * 1000 || now - seen.ownerAt >= electionTimeouts(root, TIMEOUTS.orphanedHold);
    const isDue = isOwn ? now - seen.renewedAt >= RENEWAL_MICROS : isAbandoned || (role === "leader" && hasLapsed);
    if (!isDue || this.#isProposing) return;
    this.#isProposing = true;
    const settle = (): void => {
      this.#isProposing = false;
    };
    submitProposal(root, encodeHoldChange(isOwn ? RENEW : RELEASE, hold.id), undefined, settle, URGENT_CALLER);
  }
}
