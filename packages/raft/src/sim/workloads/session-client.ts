/**
 * A simulated client that uses a session to execute each command exactly once. It keeps its commands until it knows their
 * outcome. If a node dies or does not respond, it resumes the session on another node and proposes the same commands in the same
 * order. It has several commands in flight, sometimes closes its session, and sometimes stays idle until the session expires.
 *
 * It checks Exactly once (docs/internals/invariants.md): every response to a command is the same, and no session expires early.
 * The apply-order checker verifies that each command is applied only once.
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
  readonly complain: (text: string) => never;
  /** The node to ask now. Null: no node is up. */
  readonly node: () => ReachableNode<Machine> | null;
  /**
   * Registers a request to a node. `gone` is called if the node will never respond. The returned function reports whether the
   * response is still wanted.
   */
  readonly expect: (node: ReachableNode<Machine>, gone: () => void) => () => boolean;
  /** No clock jumps, so there is a bound on how far cluster time can have advanced. */
  readonly clocksAreFair: boolean;
}

interface Burst {
  /** Answered commands are removed from the front. */
  commands: readonly Asked[];
  /** The sequence number of the first command. Null: none has been numbered. */
  from: number | null;
  rounds: number;
  readonly over: () => void;
}

interface Asked extends SessionWrite {
  settled: boolean;
  /** True if an earlier attempt may have been executed. */
  inDoubt: boolean;
  /** The first answer. Later answers must be the same. */
  response: { readonly index: Index; readonly digest: number } | null;
}

type Handle<Machine extends StateMachine> = ClientSession<CheckedMachine<Machine>>;

const PAUSE_MICROS = 20_000;
/** After this many attempts the outcome is reported as unknown. */
const ROUNDS = 12;
/** A clock may be fast by a twentieth (draw-plan.ts), and stamps are rounded. */
const FASTEST_CLOCK = 1.06;

export class SessionClient<Machine extends StateMachine> {
  readonly #options: SessionClientOptions<Machine>;
  #id: Index | null = null;
  #nextSequence = 1;
  #busy = false;
  #isIdle = false;
  #handle: { readonly at: ReachableNode<Machine>["host"]; readonly session: Handle<Machine> } | null = null;
  /** When the newest request that kept the session alive was sent. */
  #usedAt: Micros = 0;

  constructor(options: SessionClientOptions<Machine>) {
    this.#options = options;
  }

  /** Some write has not been reported yet. */
  get busy(): boolean {
    return this.#busy;
  }

  /** Stops keeping the session alive until the next write. */
  rest(): void {
    this.#isIdle = true;
    if (this.#busy) return;
    this.#handle?.session.detach();
    this.#handle = null;
  }

  /** Writes all commands at once. Must not be called while busy. Calls `over` when every outcome is reported. */
  write(writes: readonly SessionWrite[], over: () => void): void {
    this.#busy = true;
    this.#isIdle = false;
    const commands = writes.map((write): Asked => ({ ...write, settled: false, inDoubt: false, response: null }));
    this.#round({
      commands,
      from: null,
      rounds: ROUNDS,
      over: () => {
        this.#busy = false;
        if (this.#isIdle) this.rest();
        over();
      },
    });
  }

  #round(burst: Burst): void {
    const { node, random, plan } = this.#options;
    if (burst.commands.every(({ settled }) => settled)) {
      if (this.#handle !== null && random.chance(plan.closePerMille)) return this.#close(burst.over);
      return burst.over();
    }
    if (burst.rounds === 0) return this.#giveUp(burst);
    burst.rounds -= 1;
    const responded = burst.commands.findIndex(({ settled }) => !settled);
    burst.commands = burst.commands.slice(responded);
    if (burst.from !== null) burst.from += responded;
    const chosen = node();
    if (chosen === null) return this.#again(burst);
    const next = burst.from ?? this.#nextSequence;
    const known = this.#handle;
    if (this.#id !== null && known?.at === chosen.host && known.session.nextSequence === next)
      return this.#propose(burst, chosen, known.session);
    this.#open(burst, chosen, next);
  }

  #again(burst: Burst): void {
    this.#options.scheduler.schedule(PAUSE_MICROS, () => this.#round(burst));
  }

  /** Opens or resumes the session at this node, so that its next command has number `nextSequence`. */
  #open(burst: Burst, node: ReachableNode<Machine>, nextSequence: number): void {
    const { plan, timeoutMs, expect, coverage, scheduler } = this.#options;
    const id = this.#id;
    const askedAt = scheduler.now();
    const isWanted = expect(node, () => this.#again(burst));
    const request = {
      expireAfterMs: plan.expireAfterMs,
      keepAlive: plan.keepAlive,
      timeoutMs,
      resume: id === null ? undefined : { id, nextSequence },
    };
    openClientSession(node.host, request, (error, session) => {
      if (!isWanted()) return;
      if (session === null) {
        if (error?.code === "sessionExpired") this.#expired(burst);
        else this.#again(burst);
        return;
      }
      if (id === null) this.#nextSequence = 1;
      else coverage.note("sessionResumed");
      this.#handle?.session.detach();
      this.#id = session.id;
      this.#usedAt = askedAt;
      this.#handle = { at: node.host, session };
      this.#propose(burst, node, session);
    });
  }

  /**
   * Proposes all commands from the first unanswered one, in order, so that each gets the same number as before. If the session
   * refuses one because too many are waiting, that one and all after it wait for the next round.
   */
  #propose(burst: Burst, node: ReachableNode<Machine>, session: Handle<Machine>): void {
    const { timeoutMs, expect, scheduler, complain, plan } = this.#options;
    burst.from ??= this.#nextSequence;
    const from = burst.from;
    this.#nextSequence = Math.max(this.#nextSequence, burst.from + burst.commands.length);
    const askedAt = scheduler.now();
    let waitedFor = burst.commands.length;
    let expired = false;
    const one = (): void => {
      waitedFor -= 1;
      if (waitedFor > 0) return;
      if (expired) this.#expired(burst);
      else this.#again(burst);
    };
    const propose = (asked: Asked, offset: number): void => {
      if (session.nextSequence > from + offset)
        complain(`command ${from + offset} of session ${session.id} would get the number ${session.nextSequence}`);
      if (session.nextSequence < from + offset || node.isOver()) return one();
      const isWanted = expect(node, () => {
        asked.inDoubt = true;
        one();
      });
      this.#retryHastily(node, asked, { session: session.id, sequence: from + offset, lowestWaiting: from });
      session.propose(asked.command, timeoutMs, (error, result) => {
        if (!isWanted()) return;
        if (error?.code === "sessionExpired") expired = true;
        if (error?.outcome !== "not-executed") asked.inDoubt = true;
        if (result !== null) this.#responded(asked, result, askedAt);
        else if (error?.code === "resultUnavailable" && error.outcome === "executed") this.#notKept(asked);
        one();
      });
    };
    const gap = plan.gapMicros ?? 0;
    for (const [offset, asked] of burst.commands.entries()) {
      if (gap === 0) propose(asked, offset);
      else scheduler.schedule(offset * gap, () => propose(asked, offset));
    }
  }

  /** Resuming a session takes a commit, so an ordinary retry hardly ever reaches a leader that has yet to apply the original. */
  #retryHastily(node: ReachableNode<Machine>, asked: Asked, numbers: Omit<SessionCommand, "kind" | "command">): void {
    const { plan, random, timeoutMs } = this.#options;
    if (plan.hastyPerMille === undefined || !random.chance(plan.hastyPerMille)) return;
    asked.inDoubt = true;
    const { clock } = node.host;
    const request = encodeSessionRequest({ kind: "command", ...numbers, command: asked.command });
    clock.setTimer(clock.now() + random.below(2 ** random.between(10, 17)), () => {
      submitSessionRequest(node.host, request, { time: clock.now() + timeoutMs * 1000 }, () => undefined, "");
    });
  }

  #responded(asked: Asked, result: ProposeResult, askedAt: Micros): void {
    const { complain } = this.#options;
    this.#usedAt = Math.max(this.#usedAt, askedAt);
    const response = { index: result.index, digest: crc32c(result.result) };
    const before = asked.response;
    if (before !== null && (before.index !== response.index || before.digest !== response.digest))
      complain(
        `a command of session ${this.#id} returned one result at index ${before.index} and a different one at ${response.index}`,
      );
    asked.response = response;
    if (asked.settled) return;
    asked.settled = true;
    asked.done(result);
  }

  /** The command was executed, but its result is no longer stored. */
  #notKept(asked: Asked): void {
    this.#options.coverage.note("sessionResultNotKept");
    asked.executed();
    if (asked.settled) return;
    asked.settled = true;
    asked.unknown();
  }

  #giveUp({ commands, over }: Burst): void {
    for (const asked of commands) this.#settle(asked);
    over();
  }

  #settle(asked: Asked): void {
    if (asked.settled) return;
    asked.settled = true;
    if (asked.inDoubt) asked.unknown();
    else asked.refused(null);
  }

  /** A node reports that the session has expired. Outcomes that are unknown now stay unknown. */
  #expired(burst: Burst): void {
    const { coverage, plan, scheduler, clocksAreFair, complain } = this.#options;
    coverage.note("sessionToldExpired");
    const unused = scheduler.now() - this.#usedAt;
    if (clocksAreFair && unused * FASTEST_CLOCK < plan.expireAfterMs * 1000)
      complain(
        `session ${this.#id} expired ${unused / 1000} ms after its last use, but may be idle for ${plan.expireAfterMs} ms`,
      );
    this.#forget();
    this.#giveUp(burst);
  }

  /** Closes the session and forgets it, whether or not the request succeeds. */
  #close(over: () => void): void {
    const session = this.#handle?.session;
    this.#forget();
    if (session === undefined) return over();
    session.close(this.#options.timeoutMs, () => undefined);
    over();
  }

  #forget(): void {
    this.#handle?.session.detach();
    this.#id = null;
    this.#handle = null;
  }
}
