/**
 * The four ways in which a group's replica ends: it leaves its cluster, fails, is closed, or is discarded by its host. They all
 * lead to `#stop`, which settles every pending request, and releases the address and the directory.
 */
import { InvariantViolation } from "../../core/invariants.js";
import { RaftError } from "../api/errors.js";
import type { EventStream } from "../api/event-stream.js";
import type { NodeEvent } from "../api/node.js";
import type { StateMachine } from "../api/state-machine.js";
import type { GroupContext } from "./context.js";
import { handOver } from "./hand-over.js";
import type { Lifecycle, StopCode } from "./lifecycle.js";
import { type ErrorDetail, notExecuted, unknownOutcome } from "./outcomes.js";
import type { RequestTarget } from "./requests.js";
import type { StartedGroup } from "./start-group.js";
import type { StateLoader } from "./state-loader.js";
import type { Health } from "./status/health.js";
import type { NodeStorage } from "./storage.js";

/** How long a removed node keeps running, so that its last messages are delivered. */
const FINAL_HEARTBEATS = 3;

interface Stop {
  readonly code: StopCode;
  /** The message with which pending requests fail. */
  readonly reason: string;
  /** Completes the errors of those requests. */
  readonly detail?: ErrorDetail;
  /** Listeners see this event before any request is settled. */
  readonly event?: NodeEvent;
  /** Called once the address and the directory are released, before the callbacks of `close`. */
  readonly onReleased: () => void;
}

export interface DirectoryUser extends Pick<GroupContext, "number" | "warning"> {
  readonly hostProcess: { giveUpDirectory(group: Pick<GroupContext, "number">, done: () => void): void };
  readonly loader: Pick<StateLoader<StateMachine>, "close" | "releaseClaims">;
  readonly storage: NodeStorage | null;
}

interface StoppingGroup extends DirectoryUser, RequestTarget, Pick<GroupContext, "mayReturn" | "publish"> {
  readonly hostProcess: DirectoryUser["hostProcess"] & { end(group: Pick<GroupContext, "number">, done: () => void): void };
  readonly events: EventStream;
  readonly health: Health;
  readonly onTurn: (() => void) | null;
  readonly onFailure: ((reason: string) => void) | null;
  removal: RaftError | null;
  failure: string | null;
  failureCause: unknown;
}

type Host = { readonly reasonToKeepData: string | null; leave(done: () => void): void };

export class Shutdown {
  readonly #group: StoppingGroup;
  readonly #lifecycle: Lifecycle;
  readonly #host: Host | null;
  #isLeaving = false;
  #abortHandOver: (() => void) | null = null;
  /** Closes the storage that `discard` has left open. */
  #release: (() => void) | null = null;

  constructor(group: StoppingGroup, lifecycle: Lifecycle, host: Host | null) {
    this.#group = group;
    this.#lifecycle = lifecycle;
    this.#host = host;
  }

  /**
   * Reports this node's removal, and stops it after a short delay. Closing a connection that has unread data resets it, which
   * could discard the TimeoutNow that the peer has not read yet. In a process with multiple groups, the group keeps running
   * without a vote.
   */
  leave(configurationIndex: number): void {
    const group = this.#group;
    group.clock.setImmediate(() => {
      if (!group.isUp || this.#hasReturnedSince(configurationIndex)) return;
      group.running?.membership.left(configurationIndex);
      // Do this immediately. Otherwise a sole initial member that restarted with an empty disk would keep acknowledging commands
      // that no other member has.
      group.running?.driver.feed((raft, now) => raft.dismiss(now));
      if (group.mayReturn) return this.#awaitReturn();
      const lingerMicros = FINAL_HEARTBEATS * group.options.heartbeatIntervalMs * 1000;
      const linger = (): void => void group.timers.after(lingerMicros, () => this.#left(configurationIndex));
      if (this.#isLeaving) return;
      this.#isLeaving = true;
      // A host first stops its groups, as it does when it is closed.
      if (this.#host === null) linger();
      else this.#host.leave(linger);
    });
  }

  /** The next message may already have added the node again. A log that lists it only because it missed the move does not count. */
  #hasReturnedSince(configurationIndex: number): boolean {
    const { mayReturn, running } = this.#group;
    if (!mayReturn || running === null) return false;
    const { raft } = running;
    return raft.configuration.members.some(({ id }) => id === raft.id) && !raft.isLeftOutBy(configurationIndex);
  }

  /** The node may have searched for a leader, and warned of its absence, before it learned of its removal. */
  #awaitReturn(): void {
    const { running, health } = this.#group;
    if (running === null || running.search.expectsNoLeader) return;
    running.search.leaderChanged();
    if (running.search.expectsNoLeader) health.forgetWarnings();
  }

  #left(configurationIndex: number): void {
    const group = this.#group;
    if (!group.isUp) return;
    const advice =
      this.#host?.reasonToKeepData ??
      "its data directory can be moved aside. To add it again, start it with an empty directory and the join option";
    const reason = `this member was removed from the cluster (configuration ${configurationIndex}); ${advice}`;
    group.failure = reason;
    this.#stop({ code: "removed", reason, event: { type: "removed", reason }, onReleased: () => group.onFailure?.(reason) });
  }

  /** Stops the node after a fatal error. It sends no more messages, and settles all pending requests. */
  fail(reason: string, cause?: unknown): void {
    const group = this.#group;
    // The core reports its own violations, and passes no cause.
    if (cause instanceof InvariantViolation && group.isUp)
      group.publish({ type: "invariantViolated", invariant: cause.invariant, detail: cause.detail });
    // A closing node keeps running during its leadership transfer. Stop it now, because a state machine that failed on one entry
    // must not be given the next.
    if (this.#lifecycle.phase === "handingOver") {
      group.publish({ type: "failed", reason });
      return this.#abortHandOver?.();
    }
    if (this.#lifecycle.hasStopped) return;
    group.failure = reason;
    group.failureCause = cause;
    // The node can fail before it listens, because committed entries are applied immediately.
    const opened = this.#lifecycle.takeOnOpened();
    const failure = `the node has failed: ${reason}`;
    const onReleased = (): void => {
      opened?.(notExecuted("failed", failure, { cause }));
      group.onFailure?.(reason);
    };
    this.#stop({ code: "failed", reason: failure, event: { type: "failed", reason }, onReleased });
  }

  /**
   * Stops accepting requests and closes the node. With `handsOver`, a leader first transfers leadership, and pending commands
   * may finish. `done` is called once the directory and the address are released, even if the node was already closing or has
   * just failed.
   */
  close(done: () => void, handsOver = false): void {
    const group = this.#group;
    const lifecycle = this.#lifecycle;
    const { stopCode } = lifecycle;
    // A group that has stopped by itself keeps its event stream open until it is closed.
    if (stopCode === "failed" || stopCode === "removed") group.events.close();
    lifecycle.stopCode = "closed";
    lifecycle.whenStopped(done);
    this.#takeRelease()?.();
    if (stopCode !== null) return;
    const stop = (): void =>
      this.#stop({ code: "closed", reason: "the node was closed", onReleased: () => group.events.close() });
    if (!handsOver || group.running === null) return stop();
    lifecycle.transition("handingOver");
    this.#abortHandOver = handOver(group, group.proposals, group.running, stop);
  }

  /**
   * Stops serving at once, because the group was removed. Thousands of groups can be removed in one turn, and closing a
   * state machine's storage may be slow, so that waits for `close`.
   */
  discard(removal: RaftError): void {
    const group = this.#group;
    group.removal = removal;
    if (this.#lifecycle.stopCode !== null) {
      this.#abortHandOver?.();
      return this.close(() => undefined);
    }
    const { message, reason, value, retry } = removal;
    this.#stop({ code: "closed", reason: message, detail: { reason, value, retry }, onReleased: () => group.events.close() });
    this.#lifecycle.takeOnOpened()?.(removal);
  }

  #takeRelease(): (() => void) | null {
    const release = this.#release;
    this.#release = null;
    return release;
  }

  #stop({ code, reason, detail = { cause: this.#group.failureCause }, event, onReleased }: Stop): void {
    const group = this.#group;
    this.#lifecycle.stopCode = code;
    this.#lifecycle.transition("stopping");
    if (event !== undefined) group.publish(event);
    const done = (): void => {
      onReleased();
      this.#lifecycle.transition("stopped");
    };
    const started = group.running;
    group.loader.releaseClaims();
    group.onTurn?.();
    if (started !== null) stopCore(started, code !== "failed");
    group.timers.stop();
    for (const stop of [...group.whenStopped]) stop();
    group.proposals.settleAll(code, reason, detail);
    group.transfers.settleAll(code, reason, detail);
    group.reads.settleAll(() => new RaftError(code, reason, { outcome: "not-executed", retry: "elsewhere", ...detail }));
    started?.membership.settleAll(() => unknownOutcome(code, reason, detail));
    group.hostProcess.end(group, () => {
      this.#release = () => closeDirectory(group, done);
      if (detail.reason !== "groupNotFound") this.#takeRelease()?.();
    });
  }
}

/** Stops the core and the work that feeds it. Only a stop that `isClean` stores the commit index. */
export function stopCore(started: StartedGroup<StateMachine>, isClean: boolean): void {
  started.driver.stop();
  if (isClean) storeCommitIndex(started);
  started.snapshots.stop();
  started.search.end();
}

export function closeDirectory(group: DirectoryUser, done: () => void): void {
  group.loader.close((message) => group.warning(message));
  if (group.storage === null) group.hostProcess.giveUpDirectory(group, done);
  else group.storage.close(done);
}

/**
 * The commit index is otherwise stored only with the next write, so a restart or an offline backup would not know of the last commits.
 * It must cover only entries that are on disk: beyond the durable index, or before a reset of the log is written, the disk may hold
 * other entries, which were never committed. It must have been published, or a trace could not explain the next start.
 */
function storeCommitIndex({ raft, driver, log }: StartedGroup<StateMachine>): void {
  if (raft.failed || raft.recovering !== null || !raft.isLogStartDurable) return;
  log.commitAtClose?.(Math.min(driver.publishedCommitIndex, raft.durableIndex));
}
