/**
 * A simulated client that uses a session to execute each command exactly once. It keeps its commands until it knows their
 * outcome. If a node dies or does not respond, it resumes the session on another node and proposes the same commands in the same
 * order. It has several commands in flight, sometimes closes its session, and sometimes stays idle until the session expires.
 *
 * A burst of writes goes through these steps:
 *
 * 1. `#attempt` picks a node, or completes the burst if every write has settled or no attempts are left.
 * 2. `#open` opens or resumes the session on that node, unless the current handle can be reused.
 * 3. `#propose` sends the writes. Once all the requests have ended, `#scheduleAttempt` returns to step 1.
 *
 * The client checks Exactly once (docs/internals/invariants.md): every response to a command is the same, and no session expires
 * early. The apply-order checker verifies that each command is applied only once.
 */
import type { Index, Micros } from "../../core/types.js";
import { crc32c } from "../../runtime/crc32c.js";
import { submitSessionRequest } from "../../runtime/group/requests.js";
import { encodeSessionRequest, type SessionCommand } from "../../runtime/group/session-table/request.js";
import { type ClientSession, openClientSession } from "../../runtime/group/sessions/client-session.js";
import type { ProposeResult, RaftError, StateMachine } from "../../runtime/index.js";
import type { CheckedMachine } from "../checks/apply-order-checker.js";
import type { PlannedSessions } from "../plans/plan.js";
import type { SeededRandom } from "../ports/random.js";
import type { Scheduler } from "../ports/scheduler.js";
import type { Coverage } from "../reports/coverage.js";
import type { ReachableNode } from "./clients.js";

/** A command and its callbacks. One of `done`, `refused` and `unknown` is called, once. */
export interface SessionWrite {
  readonly command: Uint8Array;
  readonly revealsIndex: boolean;
  readonly done: (result: ProposeResult) => void;
  readonly refused: (error: RaftError | null) => void;
  readonly unknown: () => void;
  /** Called in addition to `unknown` when a node reports that the command was executed but its result is no longer stored. */
  readonly executed: () => void;
}

export interface SessionClientOptions<Machine extends StateMachine> {
  readonly plan: PlannedSessions;
  readonly timeoutMs: number;
  readonly scheduler: Scheduler;
  readonly coverage: Coverage;
  readonly random: SeededRandom;
  /** Fails the run with this message. */
  readonly complain: (text: string) => never;
  /** Chooses the node for the next attempt. Returns null if no node is up. */
  readonly pickNode: () => ReachableNode<Machine> | null;
  /**
   * Registers a request to a node. `onNoResponse` is called if the node exits or the client times out. Call the returned function
   * once, when the response arrives. It unregisters the request, and returns false if the response is too late to be used.
   */
  readonly trackRequest: (node: ReachableNode<Machine>, onNoResponse: () => void) => () => boolean;
  /** No clock jumps, so there is a bound on how far cluster time can have advanced. */
  readonly clocksAreFair: boolean;
}

/** The writes of one call to `write`. They have consecutive sequence numbers, and are retried together. */
interface Burst {
  /** Each attempt removes the settled writes at the front. Settled writes after an unsettled one are sent again. */
  writes: readonly PendingWrite[];
  /** The sequence number of the first write, or null until the burst is first proposed. */
  firstSequence: number | null;
  attemptsLeft: number;
  readonly onComplete: () => void;
}

interface PendingWrite extends SessionWrite {
  /** True once `done`, `refused` or `unknown` has been called. */
  settled: boolean;
  /** True if an earlier attempt may have been executed. */
  inDoubt: boolean;
  /** The first response, which the response to every retry must equal. */
  response: { readonly index: Index; readonly digest: number } | null;
}

type Handle<Machine extends StateMachine> = ClientSession<CheckedMachine<Machine>>;

const RETRY_DELAY_MICROS = 20_000;
/** After this many attempts, the client gives up on a burst's unsettled writes. */
const MAX_ATTEMPTS = 12;
/** A clock may be fast by 5% (draw-plan.ts), and stamps are rounded. */
const MAX_CLOCK_RATE = 1.06;

export class SessionClient<Machine extends StateMachine> {
  readonly #options: SessionClientOptions<Machine>;
  /** Null if the next attempt must open a new session. */
  #sessionId: Index | null = null;
  /** The lowest sequence number that no write has been given. */
  #nextSequence = 1;
  #busy = false;
  #isIdle = false;
  /** The session's handle on the node where it was last opened or resumed. */
  #handle: { readonly host: ReachableNode<Machine>["host"]; readonly session: Handle<Machine> } | null = null;
  /** When the newest request that kept the session alive was sent. */
  #lastUsedAt: Micros = 0;

  constructor(options: SessionClientOptions<Machine>) {
    this.#options = options;
  }

  /** True while a burst is in progress. */
  get busy(): boolean {
    return this.#busy;
  }

  /** Stops keeping the session alive until the next write. */
  goIdle(): void {
    this.#isIdle = true;
    if (this.#busy) return;
    this.#handle?.session.detach();
    this.#handle = null;
  }

  /** Writes all commands at once. Must not be called while busy. Calls `onComplete` when every outcome is reported. */
  write(writes: readonly SessionWrite[], onComplete: () => void): void {
    this.#busy = true;
    this.#isIdle = false;
    const pending = writes.map((write): PendingWrite => ({ ...write, settled: false, inDoubt: false, response: null }));
    this.#attempt({
      writes: pending,
      firstSequence: null,
      attemptsLeft: MAX_ATTEMPTS,
      onComplete: () => {
        this.#busy = false;
        if (this.#isIdle) this.goIdle();
        onComplete();
      },
    });
  }

  #attempt(burst: Burst): void {
    const { pickNode, random, plan } = this.#options;
    if (burst.writes.every(({ settled }) => settled)) {
      if (this.#handle !== null && random.chance(plan.closePerMille)) return this.#close(burst.onComplete);
      return burst.onComplete();
    }
    if (burst.attemptsLeft === 0) return this.#giveUp(burst);
    burst.attemptsLeft -= 1;
    const settledCount = burst.writes.findIndex(({ settled }) => !settled);
    burst.writes = burst.writes.slice(settledCount);
    if (burst.firstSequence !== null) burst.firstSequence += settledCount;
    const node = pickNode();
    if (node === null) return this.#scheduleAttempt(burst);
    const next = burst.firstSequence ?? this.#nextSequence;
    const handle = this.#handle;
    if (this.#sessionId !== null && handle?.host === node.host && handle.session.nextSequence === next)
      return this.#propose(burst, node, handle.session);
    this.#open(burst, node, next);
  }

  #scheduleAttempt(burst: Burst): void {
    this.#options.scheduler.schedule(RETRY_DELAY_MICROS, () => this.#attempt(burst));
  }

  /** Opens or resumes the session at this node, so that its next command has number `nextSequence`. */
  #open(burst: Burst, node: ReachableNode<Machine>, nextSequence: number): void {
    const { plan, timeoutMs, trackRequest, coverage, scheduler } = this.#options;
    const id = this.#sessionId;
    const sentAt = scheduler.now();
    const acceptResponse = trackRequest(node, () => this.#scheduleAttempt(burst));
    const request = {
      expireAfterMs: plan.expireAfterMs,
      keepAlive: plan.keepAlive,
      timeoutMs,
      resume: id === null ? undefined : { id, nextSequence },
    };
    openClientSession(node.host, request, (error, session) => {
      if (!acceptResponse()) return;
      if (session === null) {
        if (error?.code === "sessionExpired") this.#onExpired(burst);
        else this.#scheduleAttempt(burst);
        return;
      }
      if (id === null) this.#nextSequence = 1;
      else coverage.note("sessionResumed");
      this.#handle?.session.detach();
      this.#sessionId = session.id;
      this.#lastUsedAt = sentAt;
      this.#handle = { host: node.host, session };
      this.#propose(burst, node, session);
    });
  }

  /**
   * Proposes the burst's writes in order, so that each gets the same sequence number as before. If the session refuses a write
   * because too many are pending, that write and all later ones wait for the next attempt.
   */
  #propose(burst: Burst, node: ReachableNode<Machine>, session: Handle<Machine>): void {
    const { timeoutMs, trackRequest, scheduler, complain, plan } = this.#options;
    burst.firstSequence ??= this.#nextSequence;
    const { firstSequence } = burst;
    this.#nextSequence = Math.max(this.#nextSequence, burst.firstSequence + burst.writes.length);
    const sentAt = scheduler.now();
    let outstanding = burst.writes.length;
    let expired = false;
    const onSettled = (): void => {
      outstanding -= 1;
      if (outstanding > 0) return;
      if (expired) this.#onExpired(burst);
      else this.#scheduleAttempt(burst);
    };
    const propose = (write: PendingWrite, offset: number): void => {
      if (session.nextSequence > firstSequence + offset)
        complain(`command ${firstSequence + offset} of session ${session.id} would get the number ${session.nextSequence}`);
      // A refused write uses no sequence number, so this write would take its predecessor's.
      if (session.nextSequence < firstSequence + offset || node.isOver()) return onSettled();
      const acceptResponse = trackRequest(node, () => {
        write.inDoubt = true;
        onSettled();
      });
      this.#sendEarlyDuplicate(node, write, {
        session: session.id,
        sequence: firstSequence + offset,
        lowestWaiting: firstSequence,
      });
      session.propose(
        write.command,
        timeoutMs,
        (error, result) => {
          if (!acceptResponse()) return;
          if (error?.code === "sessionExpired") expired = true;
          if (error?.outcome !== "not-executed") write.inDoubt = true;
          if (result !== null) this.#onResult(write, result, sentAt);
          else if (error?.code === "resultUnavailable" && error.outcome === "executed") this.#onResultUnavailable(write);
          onSettled();
        },
        write.revealsIndex,
      );
    };
    const gap = plan.gapMicros ?? 0;
    for (const [offset, write] of burst.writes.entries()) {
      if (gap === 0) propose(write, offset);
      else scheduler.schedule(offset * gap, () => propose(write, offset));
    }
  }

  /**
   * Sometimes sends a duplicate shortly after the original, and ignores its response. An ordinary retry hardly ever reaches a
   * leader that has yet to apply the original, because resuming a session takes a commit.
   */
  #sendEarlyDuplicate(
    node: ReachableNode<Machine>,
    write: PendingWrite,
    numbers: Omit<SessionCommand, "kind" | "command">,
  ): void {
    const { plan, random, timeoutMs } = this.#options;
    if (plan.hastyPerMille === undefined || !random.chance(plan.hastyPerMille)) return;
    write.inDoubt = true;
    const { clock } = node.host;
    const request = encodeSessionRequest({ kind: "command", ...numbers, command: write.command });
    clock.setTimer(clock.now() + random.below(2 ** random.between(10, 17)), () => {
      submitSessionRequest(node.host, request, { time: clock.now() + timeoutMs * 1000 }, () => undefined, "");
    });
  }

  #onResult(write: PendingWrite, result: ProposeResult, sentAt: Micros): void {
    const { complain } = this.#options;
    this.#lastUsedAt = Math.max(this.#lastUsedAt, sentAt);
    const response = { index: result.index, digest: crc32c(result.result) };
    const previous = write.response;
    if (previous !== null && (previous.index !== response.index || previous.digest !== response.digest))
      complain(
        `a command of session ${this.#sessionId} returned one result at index ${previous.index} and a different one at ${response.index}`,
      );
    write.response = response;
    if (write.settled) return;
    write.settled = true;
    write.done(result);
  }

  /** The command was executed, but its result is no longer stored. */
  #onResultUnavailable(write: PendingWrite): void {
    this.#options.coverage.note("sessionResultNotKept");
    write.executed();
    if (write.settled) return;
    write.settled = true;
    write.unknown();
  }

  #giveUp({ writes, onComplete }: Burst): void {
    for (const write of writes) this.#settleWithoutResult(write);
    onComplete();
  }

  /** Reports a write without a result as refused only if none of its attempts can have been executed. */
  #settleWithoutResult(write: PendingWrite): void {
    if (write.settled) return;
    write.settled = true;
    if (write.inDoubt) write.unknown();
    else write.refused(null);
  }

  /** A node reports that the session has expired. Outcomes that are unknown now stay unknown. */
  #onExpired(burst: Burst): void {
    const { coverage, plan, scheduler, clocksAreFair, complain } = this.#options;
    coverage.note("sessionToldExpired");
    const idleMicros = scheduler.now() - this.#lastUsedAt;
    if (clocksAreFair && idleMicros * MAX_CLOCK_RATE < plan.expireAfterMs * 1000)
      complain(
        `session ${this.#sessionId} expired ${idleMicros / 1000} ms after its last use, but may be idle for ${plan.expireAfterMs} ms`,
      );
    this.#discardSession();
    this.#giveUp(burst);
  }

  /** Closes the session and forgets it, whether or not the request succeeds. */
  #close(onComplete: () => void): void {
    const session = this.#handle?.session;
    this.#discardSession();
    if (session === undefined) return onComplete();
    session.close(this.#options.timeoutMs, () => undefined);
    onComplete();
  }

  #discardSession(): void {
    this.#handle?.session.detach();
    this.#sessionId = null;
    this.#handle = null;
  }
}
