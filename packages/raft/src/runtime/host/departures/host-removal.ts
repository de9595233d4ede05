/**
 * Keeps the removal of hosts from costing a group its quorum. A removed host stops all its groups and never returns, so such a group
 * could not even replace it.
 *
 * A call marks the hosts, waits until every group has released them (verdict.ts), and lets them leave service (farewell.ts). Its change
 * then names the configuration of group 0 that was checked, so two concurrent removals cannot pass separately: the later one is checked
 * again.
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
import { notExecuted, type Settle } from "../../group/outcomes.js";
import { type SubmitChange, submitChange, submitRead } from "../../group/requests.js";
import { memberName } from "../../member-id.js";
import { call, OneByOne, type Task } from "../../task.js";
import { electionTimeouts, hostsOf, pause, placementOf } from "../host-view.js";
import type { Farewell } from "./farewell.js";
import { type ReleaseParts, Releases, type Round } from "./releases.js";
import { RemovalMarks } from "./removal-marks.js";
import { refusalOfRemoval, warningsOfRemoval } from "./removal-texts.js";

/** How many election timeouts a forced removal waits for leaders, so that it does not report healthy groups as lost. */
const FORCED_TIMEOUTS = 3;
/** The change itself gets at least this many election timeouts, however long the check took. */
const MIN_CHANGE_TIMEOUTS = 2;

const QUEUED = "timeoutMs elapsed while this host was checking an earlier removal: wait for that call, or abort it";

interface Parts extends ReleaseParts {
  readonly farewell: Farewell;
}

interface Call {
  readonly wanted: WantedChange;
  readonly options: SubmitChangeOptions;
  readonly expiresAt: Micros;
  readonly settle: Settle<MembershipResult>;
  /** The index of its mark in the list. */
  mark: Index | null;
  isAborted: boolean;
  /** Set while group 0 has the change. */
  abandon: ReturnType<SubmitChange>;
}

interface Checked {
  readonly options: SubmitChangeOptions;
  readonly warnings: readonly string[];
}

export class HostRemoval {
  readonly #parts: Parts;
  readonly #marks: RemovalMarks;
  /** Keeps the calls in order, so that `wait` and `cancel` apply to a removal that is still being checked. */
  readonly #calls = new OneByOne();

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
    const expiresAt = this.#parts.root.clock.now() + (options.timeoutMs ?? DEFAULT_CHANGE_TIMEOUT_MS) * 1000;
    const current: Call = { wanted, options, expiresAt, settle, mark: null, isAborted: false, abandon: null };
    this.#enqueue(current);
    return (error) => {
      if (current.abandon !== null) return current.abandon(error);
      if (!current.isAborted) settle(notExecuted("aborted", "the signal was aborted before the change was requested"), null);
      current.isAborted = true;
    };
  };

  #enqueue(current: Call): void {
    const queued = this.#parts.root.timers.create();
    // The check of an earlier removal can last until its own deadline.
    if (this.#calls.isBusy) queued.startAt(current.expiresAt, () => this.#finish(current, notExecuted("timeout", QUEUED), null));
    this.#calls.run(
      () => {
        queued.cancel();
        return this.#checkAndSubmit(current);
      },
      // A malformed change throws. Outside the task, that would crash the process, or block all later calls.
      (error) => {
        if (error !== null) this.#finish(current, error instanceof RaftError ? error : malformed(error), null);
      },
    );
  }

  *#checkAndSubmit(current: Call): Task<void> {
    const { root } = this.#parts;
    const { options, warnings } = yield* this.#check(current);
    if (current.isAborted) return this.#finish(current, null, null);
    current.abandon = submitChange(root, current.wanted, options, (error, result) => {
      current.abandon = null;
      const mayRepeat = current.options.expectedIndex === null && root.clock.now() < current.expiresAt;
      if (error?.code === "configurationMoved" && mayRepeat) return this.#enqueue(current);
      if (error?.outcome !== "not-executed") for (const warning of warnings) root.warning(warning);
      this.#finish(current, error, result === null || warnings.length === 0 ? result : { ...result, warnings });
    });
  }

  /** After a refusal, the hosts take replicas again by the time that the caller hears of it. */
  #finish(current: Call, error: RaftError | null, result: MembershipResult | null): void {
    const { mark, isAborted } = current;
    current.isAborted = true;
    const settle = (): void => (isAborted ? undefined : current.settle(error, result));
    if (mark !== null && error?.outcome === "not-executed") return this.#marks.withdraw(mark, settle);
    if (mark !== null) this.#marks.release(mark);
    settle();
  }

  /** Throws a RaftError to refuse the change. */
  *#check(current: Call): Task<Checked> {
    const { root, farewell } = this.#parts;
    const { wanted, options, expiresAt } = current;
    const names = wanted.kind === "members" ? (wanted.remove ?? []) : [];
    // `submitChange` refuses the call itself if the host has stopped, or knows no leader or no such member.
    if (
      !root.isUp ||
      root.running.raft.leaderId === null ||
      current.isAborted ||
      !hostsOf(root).some((id) => names.includes(memberName(id)))
    )
      return { options, warnings: [] };
    yield* call((done) => submitRead(root, "linearizable", this.#remainingMs(current), done));
    const { configuration, configurationIndex, commitIndex } = root.running.raft;
    const expectedIndex = options.expectedIndex ?? configurationIndex;
    const leaving = hostsOf(root).filter((id) => names.includes(memberName(id)));
    // With this index, group 0 is certain to refuse the change, even if the one in progress ends first.
    if (configuration.staged !== null || isJoint(configuration))
      return { options: { ...options, expectedIndex: configurationIndex }, warnings: [] };
    if (configurationIndex > commitIndex) throw refusalError("changePending", root.leader());
    if (expectedIndex !== configurationIndex) throw refusalError("configurationMoved", root.leader());

    const releases = new Releases(this.#parts, { kind: "removal", leaving }, yield* this.#mark(current, leaving));
    let round = yield* this.#awaitReleases(current, releases, leaving);
    const hasTime = (): boolean =>
      !current.isAborted && root.clock.now() < expiresAt - electionTimeouts(root, MIN_CHANGE_TIMEOUTS);
    // A replica can have failed during a long wait.
    if (yield* farewell.awaitIdle(leaving, hasTime)) round = yield* this.#awaitReleases(current, releases, leaving);
    const warnings = warningsOfRemoval(leaving, round, placementOf(root) !== null);
    return { options: { ...options, expectedIndex, timeoutMs: this.#remainingMs(current) }, warnings };
  }

  #remainingMs({ expiresAt }: Call): number {
    const { root } = this.#parts;
    return Math.ceil(Math.max(expiresAt - root.clock.now(), electionTimeouts(root, MIN_CHANGE_TIMEOUTS)) / 1000);
  }

  /** Returns the index of the list after which leaders must be confirmed. */
  *#mark(current: Call, leaving: readonly MemberId[]): Task<Index> {
    if (current.mark !== null) this.#marks.withdraw(current.mark);
    current.mark = null;
    try {
      current.mark = yield* this.#marks.set(leaving, (current.options.force ?? false) !== false, this.#remainingMs(current));
      return current.mark;
    } catch (error) {
      // Whatever became of the mark, no host was removed.
      const { code, message, retry } = error as RaftError;
      throw new RaftError(code, `the removal could not begin: ${message}`, { outcome: "not-executed", retry });
    }
  }

  *#awaitReleases(current: Call, releases: Releases, leaving: readonly MemberId[]): Task<Round> {
    const { root } = this.#parts;
    const { force = false } = current.options;
    const isGivenUp = (name: string): boolean => force === true || (force !== false && force.includes(name));
    const startedAt = root.clock.now();
    const givesUpAt = Math.min(current.expiresAt, startedAt + electionTimeouts(root, FORCED_TIMEOUTS));
    for (;;) {
      const round = yield* releases.nextRound();
      const [needed = [], unconfirmed = []] = [round.needed, round.unconfirmed].map((all) =>
        all.filter((name) => !isGivenUp(name)),
      );
      const now = root.clock.now();
      if (needed.length > 0 || current.isAborted || (unconfirmed.length > 0 && now >= current.expiresAt))
        throw refusalOfRemoval(leaving, { ...round, needed, unconfirmed }, placementOf(root) !== null);
      if (round.unconfirmed.length === 0 || (unconfirmed.length === 0 && now >= givesUpAt)) return round;
      // Each round makes every host report on all its groups, so the pauses grow to an election timeout.
      const resumesAt = Math.min(current.expiresAt, now + Math.min(now - startedAt, electionTimeouts(root, 1)));
      do yield* pause(root);
      while (root.isUp && !current.isAborted && root.clock.now() < resumesAt);
    }
  }
}

function malformed({ message }: Error): RaftError {
  return invalid(`the change is malformed (${message}): a new member is { name, address }, and replace takes two arrays`);
}
