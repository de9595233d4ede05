/**
 * Keeps the removal of hosts from costing a group its quorum. A removed host stops all its groups and never returns, so such a group
 * could not even replace it.
 *
 * A call marks the hosts, waits until every group has released them (verdict.ts), and lets them leave service (lame-duck.ts). Its
 * change then names the configuration of group 0 that was checked, so two concurrent removals cannot pass separately: the later
 * one is checked again.
 */

import { isJoint } from "../../../core/membership/quorum.js";
import type { Index, MemberId, Micros } from "../../../core/types.js";
import { RaftError } from "../../api/errors.js";
import { invalid } from "../../api/given-options.js";
import type { MembershipResult } from "../../api/node.js";
import {
  DEFAULT_CHANGE_TIMEOUT_MS,
  refusalError,
  type SubmitChangeOptions,
  type WantedChange,
} from "../../group/membership/membership.js";
import { notExecuted } from "../../group/outcomes.js";
import { deadline, type SubmitChange, submitChange } from "../../group/requests.js";
import { memberName } from "../../member-id.js";
import type { AbortableCall, Interruption, Listeners } from "../../process/abortable-call.js";
import { attempt, notify, startCall } from "../../process/abortable-call.js";
import type { Task } from "../../task.js";
import { asError } from "../../task.js";
import { electionTimeouts, hostsOf, placementOf, readList } from "../common/host-view.js";
import { TIMEOUTS } from "../common/timeouts.js";
import type { LameDuck } from "./lame-duck.js";
import { type ReleaseParts, Releases, type Round } from "./releases.js";
import { RemovalMarks } from "./removal-marks.js";
import { refusalOfRemoval, warningsOfRemoval } from "./removal-texts.js";

interface Parts extends ReleaseParts {
  readonly lameDuck: LameDuck;
}

interface Removal {
  readonly call: AbortableCall;
  readonly wanted: WantedChange;
  readonly options: SubmitChangeOptions;
  /** The call itself has no deadline, because the change still gets some time after this deadline. */
  readonly expiresAt: Micros;
  /** The index of its mark in the list. */
  mark: Index | null;
}

interface Checked {
  readonly options: SubmitChangeOptions;
  readonly warnings: readonly string[];
}

export class HostRemoval {
  readonly #parts: Parts;
  readonly #marks: RemovalMarks;
  /** Keeps the calls in order, so that `wait` and `cancel` apply to a removal that is still being checked. */
  readonly #queue = new Set<Removal>();
  readonly #turns: Listeners = new Set();

  constructor(parts: Parts) {
    this.#parts = parts;
    this.#marks = new RemovalMarks(parts.root);
  }

  /** Called once per heartbeat interval. */
  tick(): void {
    this.#marks.tick();
  }

  /** Takes the place of `submitChange` for every change of the hosts. It checks the change first, and then passes it to group 0. */
  readonly submit: SubmitChange = (wanted, options, settle) => {
    const { root } = this.#parts;
    const expiresAt = deadline(root, options.timeoutMs ?? DEFAULT_CHANGE_TIMEOUT_MS);
    return startCall(root, { explain }, (call) => this.#change({ call, wanted, options, expiresAt, mark: null }), settle);
  };

  *#change(removal: Removal): Task<MembershipResult> {
    try {
      for (;;) {
        const result = yield* this.#checkAndSubmit(removal);
        if (result !== "repeat") return result;
      }
    } catch (thrown) {
      const error = thrown instanceof RaftError ? thrown : malformed(asError(thrown));
      const { mark } = removal;
      if (mark === null || error.outcome !== "not-executed") throw error;
      // After a refusal, the hosts take replicas again by the time the caller gets the error. An abort does not wait for that.
      if (error.code === "aborted") this.#marks.withdraw(mark);
      else yield* removal.call.wait((done) => this.#marks.withdraw(mark, () => done(null)));
      throw error;
    } finally {
      if (removal.mark !== null) this.#marks.release(removal.mark);
    }
  }

  *#checkAndSubmit(removal: Removal): Task<MembershipResult | "repeat"> {
    const { root } = this.#parts;
    const { call, wanted, expiresAt } = removal;
    const leaveQueue = (): void => (this.#queue.delete(removal) ? notify(this.#turns) : undefined);
    this.#queue.add(removal);
    try {
      // The check of an earlier removal can last until its own deadline.
      yield* call.until(() => this.#queue.values().next().value === removal, [this.#turns], { expiresAt });
      const { options, warnings } = yield* this.#check(removal);
      const result = yield* attempt(
        call.request<MembershipResult>((done) => {
          const giveUp = submitChange(root, wanted, options, done);
          leaveQueue();
          return giveUp;
        }),
      );
      const error = result instanceof RaftError ? result : null;
      const mayRepeat = removal.options.expectedIndex === null && root.clock.now() < expiresAt;
      if (error?.code === "configurationMoved" && mayRepeat) return "repeat";
      if (error?.outcome !== "not-executed") for (const warning of warnings) root.warning(warning);
      if (result instanceof RaftError) throw result;
      return warnings.length === 0 ? result : { ...result, warnings };
    } finally {
      leaveQueue();
    }
  }

  /** Throws a RaftError to refuse the change. */
  *#check(removal: Removal): Task<Checked> {
    const { root, lameDuck } = this.#parts;
    const { call, wanted, options, expiresAt } = removal;
    const names = wanted.kind === "members" ? (wanted.remove ?? []) : [];
    // `submitChange` refuses the call itself if the host has stopped, or knows no leader or no such member.
    if (!root.isUp || root.running.raft.leaderId === null || !hostsOf(root).some((id) => names.includes(memberName(id))))
      return { options, warnings: [] };
    yield* readList(call, root, this.#remainingMs(removal));
    const { configuration, configurationIndex, commitIndex } = root.running.raft;
    const expectedIndex = options.expectedIndex ?? configurationIndex;
    const leaving = hostsOf(root).filter((id) => names.includes(memberName(id)));
    // With this index, group 0 is certain to refuse the change, even if the one in progress ends first.
    if (configuration.staged !== null || isJoint(configuration))
      return { options: { ...options, expectedIndex: configurationIndex }, warnings: [] };
    if (configurationIndex > commitIndex) throw refusalError("changePending", root.leader());
    if (expectedIndex !== configurationIndex) throw refusalError("configurationMoved", root.leader());

    const releases = new Releases(this.#parts, { kind: "removal", leaving }, yield* this.#mark(removal, leaving));
    let round = yield* this.#awaitReleases(removal, releases, leaving);
    const hasTime = (): boolean => root.clock.now() < expiresAt - electionTimeouts(root, TIMEOUTS.minHostChange);
    // A replica can have failed during a long wait.
    if (yield* lameDuck.awaitIdle(call, leaving, hasTime)) round = yield* this.#awaitReleases(removal, releases, leaving);
    const warnings = warningsOfRemoval(leaving, round, placementOf(root) !== null);
    return { options: { ...options, expectedIndex, timeoutMs: this.#remainingMs(removal) }, warnings };
  }

  #remainingMs({ expiresAt }: Removal): number {
    const { root } = this.#parts;
    return Math.ceil(Math.max(expiresAt - root.clock.now(), electionTimeouts(root, TIMEOUTS.minHostChange)) / 1000);
  }

  /** Returns the index of the list after which leaders must be confirmed. */
  *#mark(removal: Removal, leaving: readonly MemberId[]): Task<Index> {
    if (removal.mark !== null) this.#marks.withdraw(removal.mark);
    removal.mark = null;
    try {
      removal.mark = yield* this.#marks.set(
        removal.call,
        leaving,
        (removal.options.force ?? false) !== false,
        this.#remainingMs(removal),
      );
      return removal.mark;
    } catch (error) {
      removal.call.check();
      // Whatever became of the mark, no host was removed.
      const { code, message, retry } = error as RaftError;
      throw new RaftError(code, `the removal could not begin: ${message}`, { outcome: "not-executed", retry });
    }
  }

  *#awaitReleases(removal: Removal, releases: Releases, leaving: readonly MemberId[]): Task<Round> {
    const { root } = this.#parts;
    const { force = false } = removal.options;
    const isGivenUp = (name: string): boolean => force === true || (force !== false && force.includes(name));
    const startedAt = root.clock.now();
    const givesUpAt = Math.min(removal.expiresAt, startedAt + electionTimeouts(root, TIMEOUTS.forcedRemoval));
    for (;;) {
      const round = yield* releases.nextRound(removal.call);
      const [needed = [], unconfirmed = []] = [round.needed, round.unconfirmed].map((all) =>
        all.filter((name) => !isGivenUp(name)),
      );
      const now = root.clock.now();
      if (needed.length > 0 || (unconfirmed.length > 0 && now >= removal.expiresAt))
        throw refusalOfRemoval(leaving, { ...round, needed, unconfirmed }, placementOf(root) !== null);
      if (round.unconfirmed.length === 0 || (unconfirmed.length === 0 && now >= givesUpAt)) return round;
      // Each round makes every host report on all its groups, so the pauses grow to an election timeout.
      const resumesAt = Math.min(removal.expiresAt, now + Math.min(now - startedAt, electionTimeouts(root, 1)));
      do yield* removal.call.pause();
      while (root.isUp && root.clock.now() < resumesAt);
    }
  }
}

/** Only the wait in the queue can time out. */
function explain(cause: Interruption): RaftError {
  return cause === "timeout"
    ? notExecuted(cause, "timeoutMs elapsed while this host was checking an earlier removal: wait for that call, or abort it")
    : notExecuted(cause, "the signal was aborted before the change was requested");
}

/** A malformed change throws a TypeError, which must not crash the process. */
function malformed({ message }: Error): RaftError {
  return invalid(`the change is malformed (${message}): a new member is { name, address }, and replace takes two arrays`);
}
