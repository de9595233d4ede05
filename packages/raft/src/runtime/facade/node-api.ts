/**
 * The promise-based API of a node. It submits calls through group/requests.ts, and holds no protocol state. Every promise is
 * eventually settled by the driver, by `timeoutMs`, by the caller's signal or by `close`.
 *
 * The node must not inherit a caller's async context. Its clock never passes one on, which suffices for a call that only schedules a
 * turn. Any other call is detached from its caller here.
 */

import { RaftError } from "../api/errors.js";
import { executorOf } from "../api/executor.js";
import { invalid, shown } from "../api/given-options.js";
import { interruptible } from "../api/interruptible.js";
import type {
  CloseOptions,
  NodeBackupOptions,
  NodeReadiness,
  OpenSessionOptions,
  ProposeOptions,
  ProposeResult,
  RaftNode,
  ReadOptions,
  Session,
  TransferOptions,
} from "../api/node.js";
import { optionsOf } from "../api/node-call-options.js";
import type { PurgeResult } from "../api/purge.js";
import type { StateMachine } from "../api/state-machine.js";
import { type Command, withCalls } from "../api/typed-call.js";
import type { Group } from "../group/group.js";
import type { BackupSource } from "../group/online-backup.js";
import { NO_REPLICA, unexplained } from "../group/outcomes.js";
import type { SettleProposal } from "../group/proposals/proposal.js";
import {
  acceptProposal,
  asProposed,
  type Query,
  refuseProposal,
  type SubmitChange,
  submitChange,
  submitProposal,
  submitTransfer,
} from "../group/requests.js";
import { type ClientSession, openClientSession } from "../group/sessions/client-session.js";
import { relayCommand } from "../group/sessions/relay.js";
import { metricsOf } from "../group/status/metrics.js";
import { probeReadiness } from "../group/status/readiness.js";
import { submitWaitingQuery } from "../group/waiting-reads.js";
import { GROUP } from "../log/group-log.js";
import { type AsyncScope, contextsOf } from "../ports.js";
import { membershipApi } from "./membership-api.js";
import { promised, promisedInPlace, rejectedLater, rejecting, type Submit } from "./promised.js";

const GROUPS = new WeakMap<object, Group>();
/** Unlike an entry in `GROUPS`, a property survives when a program wraps its node in a proxy or spreads it into another object. */
const LOG_WARNING = Symbol("logWarning");

/** Wraps a `Group` in the promise-based `RaftNode` interface. */
export function createNodeApi<Machine extends StateMachine>(node: Group<Machine>): RaftNode<Machine> {
  return nodeApiWith(node, (...request) => submitChange(node, ...request));
}

/** A host checks a membership change before it submits it. */
export function nodeApiWith<Machine extends StateMachine>(node: Group<Machine>, changeMembers: SubmitChange): RaftNode<Machine> {
  let closing: Promise<void> | null = null;
  const contexts = contextsOf(node.clock);
  const failed = contexts.detached(() => failureOf(node));

  function readiness(): NodeReadiness {
    // The check's timer would keep a node alive that the host has not opened.
    if (node.running === null && node.isNonMember) return { ready: false, reason: NO_REPLICA };
    const check = node.readiness;
    return check.isReady ? { ready: true, reason: null } : { ready: false, reason: check.obstacle };
  }

  function propose(command: Uint8Array, given?: ProposeOptions): Promise<ProposeResult> {
    const options = optionsOf("propose", given);
    const { signal, caller = "", session, timeoutMs, onlyInTerm = 0 } = options;
    if (session === undefined) return submit(command, options, true);
    if (onlyInTerm !== 0) return Promise.reject(invalid("onlyInTerm cannot be combined with session: remove one of them"));
    return promised(node, signal, (settle) => relayCommand(node, session, command, timeoutMs, caller, settle));
  }

  function submit(command: Command, options: ProposeOptions, revealsIndex: boolean): Promise<ProposeResult> {
    const { signal, caller = "", timeoutMs, onlyInTerm = 0 } = options;
    if (signal !== undefined)
      return promised(node, signal, (settle) =>
        submitProposal(node, command, timeoutMs, settle, caller, onlyInTerm, revealsIndex),
      );
    const refusal = refuseProposal(node, command, timeoutMs, caller);
    if (refusal !== null) return Promise.reject(refusal);
    const promise = new Promise<ProposeResult>(keepResolve);
    acceptProposal(node, { command, timeoutMs, settle: settlePromise, caller, waiter: keptResolve, onlyInTerm, revealsIndex });
    // The module must not keep the promise, and with it the result, alive.
    keptResolve = null;
    return promise;
  }

  function openSession(options?: OpenSessionOptions): Promise<Session> {
    const request = optionsOf("openSession", options);
    return promised(node, request.signal, (settle) =>
      openClientSession(node, request, (error, session) => settle(error, session === null ? null : sessionApi(node, session))),
    );
  }

  function transferLeadership(options?: TransferOptions): Promise<string> {
    const { to = null, timeoutMs, signal } = optionsOf("transferLeadership", options);
    return promised(node, signal, (settle) => submitTransfer(node, to, timeoutMs, settle));
  }

  function close(options?: CloseOptions): Promise<void> {
    const { handOver = true } = optionsOf("close", options);
    closing ??= new Promise((resolve) => contexts.detached(() => closeNode(node, handOver, resolve)));
    return closing;
  }

  const api: RaftNode<Machine> = {
    propose: withCalls(rejecting(propose), (command, options) => submit(asProposed(node, command), options, false), node),
    openSession: rejecting(openSession),
    // A read takes about a microsecond, so the argument array of `rejecting` would be measurable.
    read(query, options) {
      try {
        return read(node, query, options);
      } catch (error) {
        return Promise.reject(error);
      }
    },
    membership: membershipApi(node, changeMembers),
    transferLeadership: rejecting(transferLeadership),
    stepDown: () => node.stepDown(),
    backup: (options) =>
      interruptible(backup(node, optionsOf("backup", typeof options === "string" ? { takenAt: options } : options))),
    purge: rejecting((options) => {
      const { timeoutMs, signal } = optionsOf("purge", options);
      return promised<PurgeResult>(node, signal, (settle) => node.hostProcess.purge(timeoutMs, settle));
    }),
    status: () => node.status(),
    metrics: () => metricsOf(node),
    readiness,
    get failed() {
      node.keep();
      return failed;
    },
    events(options) {
      const checked = optionsOf("events", options);
      node.keep();
      return node.events.listen(checked);
    },
    close: rejecting(close),
    [Symbol.asyncDispose]: () => close(),
  };
  GROUPS.set(api, node);
  return Object.assign(api, { [LOG_WARNING]: (message: string) => warnThroughLogger(node, message) });
}

function closeNode(node: Group, handOver: boolean, done: () => void): void {
  if (node.number === GROUP) node.hostProcess.beforeClose(() => node.close(done, handOver));
  else node.close(done, handOver);
}

/** The query runs in its caller's async context. */
function read<Machine extends StateMachine, T>(
  node: Group<Machine>,
  query: Query<Machine, T>,
  options: ReadOptions | undefined,
): Promise<T> {
  const { consistency = "linearizable", timeoutMs, signal, timeLimit, isInternal } = optionsOf("read", options);
  if (typeof query !== "function")
    return Promise.reject(invalid(`the query is ${shown(query)}: pass a function, such as (machine) => machine.value`));
  const run = timeLimit !== undefined || isInternal === true || node.running?.execution === null ? query : lending(query);
  let scope: AsyncScope | null = null;
  const submit: Submit<T> = (settle) => {
    const giveUp = submitWaitingQuery(
      node,
      consistency,
      timeoutMs,
      (machine, stopwatch) => {
        // An error of the query rejects the read, instead of failing the node.
        try {
          return scope === null ? run(machine, stopwatch) : scope.runInAsyncScope(run, undefined, machine, stopwatch);
        } catch (error) {
          return new Thrown(error);
        }
      },
      (error, response) => {
        if (response === null) settle(error, null);
        else if (response.value instanceof Thrown) settle(null, Promise.reject(response.value.error));
        // `settle` treats null as "no result", so wrap a nullish query result in a promise.
        else settle(null, response.value ?? Promise.resolve(response.value));
      },
      timeLimit,
    );
    // A query that has run at once was in its caller's context anyway.
    if (giveUp !== null) scope = contextsOf(node.clock).capture();
    return giveUp;
  };
  return promisedInPlace(signal, submit);
}

/** A defined machine protects its state from a program's query, and the query's result from later commands. */
function lending<Machine extends StateMachine, T>(query: Query<Machine, T>): Query<Machine, T> {
  return (machine, stopwatch) => {
    const executor = executorOf(machine);
    return executor?.lend === undefined ? query(machine, stopwatch) : executor.lend(machine, (lent) => query(lent, stopwatch));
  };
}

/** Does not wait until the directory is released, because a disk that has failed may never respond. */
function failureOf(node: Group): Promise<RaftError> {
  return new Promise((resolve) => {
    const stopped = (): void => {
      if (node.failure === null) return;
      const code = node.state === "removed" ? "removed" : "failed";
      resolve(new RaftError(code, node.failure, { outcome: "not-executed", retry: "elsewhere", cause: node.failureCause }));
    };
    if (node.hasStopped) stopped();
    else node.whenStopped.add(stopped);
  });
}

/**
 * Writes a warning to a node's logger, and returns false if there is none. The warning is not published, because a node
 * without a leader would report it as the reason why it cannot serve.
 */
export function logWarning(node: object, message: string): boolean {
  return (node as { [LOG_WARNING]?: (message: string) => boolean })[LOG_WARNING]?.(message) ?? false;
}

function warnThroughLogger(group: Group, message: string): boolean {
  if (group.hostProcess.hasLogger !== true) return false;
  group.onEvent?.({ type: "warning", message });
  return true;
}

/**
 * Tells a node that its state has about `stateBytes`. If that is below half of its newest snapshot, it frees the space in
 * the background.
 */
export function reclaimSpace(node: RaftNode<StateMachine>, stateBytes: number): void {
  GROUPS.get(node)?.running?.snapshots.earlySnapshots.request(stateBytes);
}

/** The warnings about options that put the cluster at risk. Unlike some others, each needs an operator's attention. */
export function hazardsOf(node: RaftNode<StateMachine>): readonly string[] {
  return GROUPS.get(node)?.hazards.warnings ?? [];
}

/** The warnings of a group that its host also reports, for all its groups together. */
export function hostWarningsOf(node: RaftNode<StateMachine>): readonly string[] {
  return GROUPS.get(node)?.hostWarnings ?? [];
}

/** Like `node.readiness()`, but does not start the background check, which would keep an idle group awake for good. */
export async function checkReadinessOnce(node: RaftNode<StateMachine>, timeoutMs: number): Promise<NodeReadiness> {
  const group = GROUPS.get(node);
  if (group === undefined || group.isReady !== null) return node.readiness();
  return new Promise((resolve) => probeReadiness(group, timeoutMs, (reason) => resolve({ ready: reason === null, reason })));
}

/** What a query has thrown. */
class Thrown {
  readonly error: unknown;

  constructor(error: unknown) {
    this.error = error;
  }
}

// Thousands of proposals can be pending, and garbage collection accounts for a third of their cost. To avoid a closure per
// proposal, the promise executor and the settle callback are shared, and a proposal retains only its promise's `resolve`.

type Resolve = (result: ProposeResult | Promise<never>) => void;

let keptResolve: Resolve | null = null;

function keepResolve(resolve: Resolve): void {
  keptResolve = resolve;
}

const settlePromise: SettleProposal = (error, result, _reply, waiter) => {
  (waiter as Resolve)(result ?? rejectedLater(error ?? unexplained()));
};

function sessionApi<Machine extends StateMachine>(node: Group, session: ClientSession<Machine>): Session {
  const request = async (method: "keepAlive" | "close", options: ProposeOptions | undefined): Promise<void> => {
    const { timeoutMs, signal } = optionsOf("a session's call", options);
    await promised<true>(node, signal, (settle) =>
      session[method](timeoutMs, (error) => settle(error, error === null ? true : null)),
    );
  };
  const propose = (command: Command, { timeoutMs, signal }: ProposeOptions, revealsIndex: boolean): Promise<ProposeResult> =>
    promised(node, signal, (settle) => session.propose(command, timeoutMs, settle, revealsIndex));
  return {
    id: session.id,
    expireAfterMs: session.expireAfter / 1000,
    maxRequests: session.maxRequests,
    get nextSequence() {
      return session.nextSequence;
    },
    propose: withCalls<ProposeOptions>(
      rejecting((command, options) => propose(command, optionsOf("a session's call", options), true)),
      (command, options) => propose(asProposed(node, command), options, false),
      node,
    ),
    keepAlive: (options) => request("keepAlive", options),
    detach: () => session.detach(),
    close: (options) => request("close", options),
  };
}

async function* backup(
  node: Group,
  { takenAt = node.clock.date?.() ?? "", local }: NodeBackupOptions,
): AsyncGenerator<Uint8Array> {
  const { detached } = contextsOf(node.clock);
  const source = await new Promise<BackupSource>((resolve, reject) =>
    detached(() =>
      node.openBackup(takenAt, (error, opened) => (opened === null ? reject(error ?? unexplained()) : resolve(opened)), local),
    ),
  );
  try {
    for (;;) {
      const bytes = await new Promise<Uint8Array | null>((resolve, reject) => {
        detached(() => source.next((error, next) => (error === null ? resolve(next) : reject(error))));
      });
      if (bytes === null) return;
      yield bytes;
    }
  } finally {
    detached(() => source.close());
  }
}
