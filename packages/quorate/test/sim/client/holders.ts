/** Calls `lock`, `semaphore`, `once` and `lead` with generated functions, and checks how each call settles. */
import type { Leadership } from "../../../src/client/index.js";
import { KV } from "../../../src/protocol/gen/kv_pb.js";
import { encodeTxnRequest, withdrawal } from "../../../src/protocol/index.js";
import { pathOf } from "../../../src/protocol/rpc.js";
import { type App, codeOf, describe, type Settled, settle } from "./app.js";
import type { Cluster } from "./cluster.js";
import { type End, Execution, type Tenure, TTLS_MS } from "./execution.js";
import { type NestedCall, runFunction } from "./functions.js";
import type { KeyEvent } from "./history.js";

export type HolderKind = Parameters<NestedCall>[1];

interface Call extends Tenure {
  readonly kind: HolderKind;
  readonly app: App;
  readonly ttlMs: number;
  readonly keepMs: number | undefined;
  readonly epoch: number;
  readonly executions: Execution[];
  /** When the call settled, or its process was found dead. */
  abandonedAtMs: number | null;
  /** Since when the call has been at the head of its queue without running its function. */
  admittedAtMs: number | null;
}

const ONCE_PREFIX = "_quorate/once/";
const PERMITS = 2;
/** A few round trips take far less. */
const PROMPT_MS = 1000;
/** A lease gets this much more time after a change of leader. */
const GRACE_MS = 2000;
/** How long `once` still waits for its record after its signal option was aborted. */
const ABANDON_MS = 2000;

/** The marker that an execution of `once` has written. */
interface Marker {
  readonly call: Call;
  readonly endedAtMs: number;
  isDeletedByOperator: boolean;
  isGone: boolean;
}

export class Holders {
  readonly #cluster: Cluster;
  /** By the value of their keys. */
  readonly #calls = new Map<string, Call>();
  /** The latest execution under each prefix, among those whose key was created in the current epoch. */
  readonly #latest = new Map<string, Execution>();
  /** The executions of `once`, by the event that started their attempt. */
  readonly #attempts = new Map<KeyEvent | undefined, Execution>();
  readonly #markers = new Map<Execution, Marker>();
  /** The latest marker of each name, by its key. */
  readonly #latestMarkers = new Map<string, Marker>();
  /** When the signal option of a `once` was aborted. */
  readonly #abortedAtMs = new Map<Call, number>();

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
    cluster.history.listeners.push((event) => this.#checkMarker(event));
  }

  /** Nested calls use other names than the outer ones, so that no deadlock is possible. */
  readonly nest: NestedCall = (caller, kind) => this.call(caller.app, kind, caller);

  async call(app: App, kind: HolderKind, caller?: Execution): Promise<Settled<unknown>> {
    const isNested = caller !== undefined;
    const { world, store } = app;
    const signal = kind === "lead" && (isNested || world.random.chance(500)) ? app.abortAfter(100, 2000) : undefined;
    const call = this.#register(app, kind, caller, signal);
    const { name, value, ttlMs, keepMs, onceSignal } = call;
    onceSignal?.addEventListener("abort", () => this.#abortedAtMs.set(call, world.nowMs));
    const options = { value, ttlMs, timeoutMs: world.pick(isNested ? [0, 1500] : [0, 300, undefined, undefined]) };
    const work = (held: Leadership): Promise<string> => runFunction(this.#start(call, held), isNested ? null : this.nest);
    const calls = {
      lock: () => store.lock(name, options, work),
      semaphore: () => store.semaphore(name, PERMITS, options, work),
      once: () => store.once(name, app.counted(work), { ...options, keepMs, signal: onceSignal }),
      lead: () => store.lead(name, { value, ttlMs, signal }, work),
    };
    world.note(`calls ${kind} ${name} as ${value}`);
    const settled = await settle<unknown>(calls[kind]());
    call.abandonedAtMs = world.nowMs;
    const actual = describe(settled);
    world.note(`${value} ${actual}`);
    if (caller !== undefined) passOnStop(call, actual, caller);
    if ("error" in settled && restatesStop(call, settled.error)) caller?.restatedStops.add(settled.error);
    const allowed = this.#allowedResults(call, settled);
    const isAllowed = allowed.some((each) => (typeof each === "string" ? each === actual : isSame(each, settled)));
    const expected = allowed.map((each) => (typeof each === "string" ? each : describe(each))).join(", or ");
    world.require(isAllowed, `${kind} ${name} (${value}) ${actual}, but the rule says: ${expected}`);
    return settled;
  }

  /** Checks liveness: the head of a queue gets to run, and an abandoned key goes away. */
  audit(): void {
    const { world, history, healthyFromMs } = this.#cluster;
    this.#auditOnces();
    for (const { key, value, createRevision, epoch, atMs } of history.keys.values()) {
      const call = this.#calls.get(value ?? "");
      if (call?.epoch !== history.epoch || epoch !== history.epoch) continue;
      if (!call.app.process.isAlive) call.abandonedAtMs ??= world.nowMs;
      if (call.abandonedAtMs !== null) {
        const sinceMs = Math.max(call.abandonedAtMs, atMs, healthyFromMs, call.app.host.healthyFromMs);
        world.require(world.nowMs < sinceMs + call.ttlMs + GRACE_MS + PROMPT_MS, `the key ${key} outlives its call ${value}`);
        continue;
      }
      const isAdmitted = history.queue(call.prefix).findIndex((each) => each.key === key) < call.permits;
      const isWaiting = isAdmitted && call.executions.at(-1)?.token !== createRevision && call.app.hasBeenHealthyFor(0);
      call.admittedAtMs = isWaiting ? (call.admittedAtMs ?? world.nowMs) : null;
      world.require(world.nowMs - (call.admittedAtMs ?? world.nowMs) < PROMPT_MS, `${value} holds ${key}, but keeps waiting`);
    }
  }

  #auditOnces(): void {
    const { world, history, healthyFromMs } = this.#cluster;
    for (const [call, abortedAtMs] of this.#abortedAtMs) {
      const end = call.executions.at(-1)?.end;
      if (call.abandonedAtMs !== null || end?.verdict !== "finished" || !call.app.process.isAlive) continue;
      const sinceMs = Math.max(abortedAtMs, end.atMs, call.app.process.awakeFromMs);
      world.require(world.nowMs < sinceMs + ABANDON_MS + PROMPT_MS, `${call.value} keeps waiting, although it was aborted`);
    }
    if (history.epoch > 0) return;
    for (const [event, { app, end, label }] of this.#attempts) {
      const isOwed = end?.verdict === "finished" && history.keys.get(event?.key ?? "") === event && !app.isDrainOver;
      const isLate = isOwed && world.nowMs - end.atMs > PROMPT_MS && app.hasBeenHealthyFor(PROMPT_MS);
      world.require(!isLate, `${label} has finished, but is not recorded`);
    }
    for (const [key, { call, endedAtMs, isGone }] of this.#latestMarkers) {
      const { app, keepMs } = call;
      const { hasLease = false, atMs = 0 } = history.keys.get(key) ?? {};
      if (isGone || keepMs === undefined) continue;
      const isOwed = world.nowMs - endedAtMs > PROMPT_MS && app.hasBeenHealthyFor(world.nowMs - endedAtMs) && !app.isDrainOver;
      world.require(hasLease || !isOwed, `${key} has no lease, although it was written with keepMs`);
      const expiresAtMs = Math.max(atMs, healthyFromMs) + 1.05 * keepMs + GRACE_MS + PROMPT_MS;
      world.require(!hasLease || world.nowMs < expiresAtMs, `${key} outlives its keepMs`);
    }
  }

  #register(app: App, kind: HolderKind, caller: Execution | undefined, signal: AbortSignal | undefined): Call {
    const { world, history } = app;
    // A `once` that has completed never runs again, so its name changes over time.
    const name = `${caller === undefined ? "" : "inner-"}${kind}${kind === "once" ? `-${Math.floor(world.nowMs / 3000)}` : ""}`;
    const prefixes = { lock: "", lead: "", once: ONCE_PREFIX, semaphore: "_quorate/semaphores/" };
    const call: Call = {
      kind,
      name,
      prefix: `${prefixes[kind]}${name}/`,
      value: `call-${this.#calls.size}`,
      permits: kind === "semaphore" ? PERMITS : 1,
      ttlMs: world.pick(TTLS_MS),
      keepMs: kind === "once" ? world.pick([undefined, 2000, 60_000]) : undefined,
      onceSignal: kind === "once" && world.random.chance(300) ? app.abortAfter(100, 5000) : undefined,
      isStopRequested: () => signal?.aborted === true,
      app,
      caller,
      epoch: history.epoch,
      executions: [],
      abandonedAtMs: null,
      admittedAtMs: null,
    };
    this.#calls.set(call.value, call);
    return call;
  }

  #start(call: Call, held: Leadership): Execution {
    const { world, history } = this.#cluster;
    const run = new Execution(call.app, call, held);
    const previousTerm = call.executions.at(-1);
    if (previousTerm !== undefined) {
      world.require(call.kind === "lead" && previousTerm.end?.mayBeLost === true, `${run.label}: the function runs again`);
      world.reach("lead campaigned again");
    }
    call.executions.push(run);
    if (call.kind === "once") this.#attempts.set(history.keys.get(`${call.prefix}@attempt`), run);
    if (run.creation === undefined) return run;
    const latest = this.#latest.get(call.prefix);
    if (call.permits === 1 && latest?.creation?.epoch === history.epoch)
      world.require(run.token > latest.token, `${run.label} follows the token ${latest.token}`);
    if (call.kind === "once") world.require(!history.keys.has(ONCE_PREFIX + call.name), `${run.label} has already completed`);
    this.#latest.set(call.prefix, run);
    return run;
  }

  #checkMarker(event: KeyEvent): void {
    const { key, value, hasLease } = event;
    const { world, history } = this.#cluster;
    if (!/^_quorate\/once\/[^/]+$/.test(key) || history.epoch > 0) return;
    const marker = this.#latestMarkers.get(key);
    if (marker === undefined || marker.isGone) return this.#checkNewMarker(event);
    if (value !== null) {
      const isAttached = hasLease && marker.call.keepMs !== undefined && value === history.keys.get(key)?.value;
      return world.require(isAttached, `${key} was written again, other than to attach the lease of its keepMs`);
    }
    marker.isGone = true;
    if (marker.isDeletedByOperator) return;
    const keptMs = world.nowMs - marker.endedAtMs;
    world.require(keptMs >= (marker.call.keepMs ?? Number.POSITIVE_INFINITY), `${key} was deleted after only ${keptMs} ms`);
    world.reach("once record expired");
  }

  #checkNewMarker({ key, hasLease, revision }: KeyEvent): void {
    const { world, history } = this.#cluster;
    const attempt = this.#attempts.get(history.keys.get(`${key}/@attempt`));
    const call = this.#calls.get(attempt?.tenure.value ?? "");
    world.require(attempt?.end?.verdict === "finished", `${key} was written, although its latest attempt has not finished`);
    if (attempt?.end == null || call === undefined) return;
    if (attempt.end.wasLost) world.reach("once recorded after its lease expired");
    if (call.abandonedAtMs !== null) world.reach("once recorded after its caller gave up");
    const marker = { call, endedAtMs: attempt.end.atMs, isDeletedByOperator: false, isGone: false };
    this.#markers.set(attempt, marker);
    this.#latestMarkers.set(key, marker);
    // An operator who wants the function to run again races with the step that attaches the lease.
    if (call.keepMs === undefined || hasLease || !call.app.habits.hasFaults || !world.random.chance(300)) return;
    marker.isDeletedByOperator = true;
    world.reach("once record deleted", key);
    this.#cluster.send(pathOf(KV.method.txn), encodeTxnRequest(withdrawal(Buffer.from(key), revision)));
  }

  #allowedResults(call: Call, actual: Settled<unknown>): Allowed {
    const run = call.executions.at(-1);
    if (run === undefined) return this.#resultsWithoutFunction(call);
    // A call never settles before its function has ended.
    if (run.end === null) return [];
    if (call.kind === "lead") return resultsOfLead(call, run.end);
    if ("error" in run.end.settled) return [run.end.settled];
    if (call.kind === "once" && run.end.verdict === "finished") return this.#resultsOfFinishedOnce(call, run);
    // It may reject with the reason of its enclosing function, which can be anything.
    if (call.kind === "once" && call.caller?.hasLastingStop === true && "error" in actual) return [actual];
    const { verdict, settled, wasLost, mayBeLost, wasClosing } = run.end;
    return [
      ...when(verdict === "finished" && !wasLost, settled),
      ...when(mayBeLost, "rejects lost executed"),
      ...when(call.onceSignal?.aborted === true, "rejects aborted executed"),
      ...when(verdict === "finished" ? call.app.isDrainOver : wasClosing, "rejects closed executed"),
    ];
  }

  #resultsWithoutFunction({ kind, name, app, isStopRequested, onceSignal, caller }: Call): Allowed {
    if (kind === "lead")
      return [...when(app.isClosing, "resolves undefined"), ...when(isStopRequested(), "rejects aborted not-executed")];
    const isMarked = app.history.epochs.some((events) => events.some(({ key }) => key === ONCE_PREFIX + name));
    return [
      "rejects timeout not-executed",
      "rejects unavailable not-executed",
      ...when(app.isClosing, "rejects closed not-executed"),
      ...when(isMarked, "resolves false"),
      ...when(onceSignal?.aborted === true, "rejects aborted not-executed"),
      ...when(kind === "once" && caller?.hasLastingStop === true, "rejects aborted not-executed", "rejects lost not-executed"),
    ];
  }

  #resultsOfFinishedOnce({ app, prefix, onceSignal }: Call, run: Execution): Allowed {
    const { history } = app;
    const mayBeUnrecorded = app.isDrainOver || !app.hasBeenHealthyFor(ABANDON_MS);
    const abandoned = when(onceSignal?.aborted === true && mayBeUnrecorded, "rejects aborted executed");
    if (history.epoch > 0) return ["resolves true", "rejects lost executed", "rejects closed executed", ...abandoned];
    const marker = this.#markers.get(run);
    const attempts = history.events.filter(({ key, value }) => key === `${prefix}@attempt` && value !== null);
    const own = attempts.findLast((event) => this.#attempts.get(event) === run);
    const isSuperseded = attempts.at(-1)?.value !== own?.value;
    if (isSuperseded && marker === undefined) app.world.reach("once superseded");
    return [
      ...abandoned,
      ...when(marker !== undefined, "resolves true"),
      // If the response was lost, only the marker proves that the first copy of the request has succeeded.
      ...when(marker?.isGone ?? isSuperseded, "rejects lost executed"),
      ...when(app.isDrainOver, "rejects closed executed", "rejects timeout executed", "rejects unavailable executed"),
    ];
  }
}

/** Each is a description, or the function's own result or error. */
type Allowed = readonly (string | Settled<unknown>)[];

/** A nested function that the store has stopped tells its caller to stop. A nested `lead` campaigns again instead. */
function passOnStop({ kind, executions }: Call, result: string, caller: Execution): void {
  const end = executions.at(-1)?.end;
  if (kind === "lead" || end == null) return;
  const isFromStore = end.verdict === "interrupted" && ["closed", "lost"].includes(codeOf(end.firstStop) ?? "");
  if (kind !== "once" && "result" in end.settled && result === "rejects lost executed")
    caller.tell("its nested function", { code: "lost" });
  else if (isFromStore) caller.tell("its nested function", end.firstStop);
}

/** An error with a cause reports a user's signal, which need not have stopped the caller. */
function restatesStop({ kind, executions }: Call, error: unknown): boolean {
  const end = executions.at(-1)?.end;
  if (kind === "lead" || end == null || "error" in end.settled || (error as Error).cause !== undefined) return false;
  return kind !== "once" || end.verdict !== "finished";
}

function resultsOfLead({ app, caller, isStopRequested }: Call, end: End): Allowed {
  const { verdict, settled, wasLost, mayBeLost, wasClosing, wasStopRequested } = end;
  const hasReturned = "result" in settled;
  const isPassedOn = verdict === "finished" || (!wasClosing && (hasReturned || !wasStopRequested));
  const isCutByClose = verdict === "interrupted" && codeOf(end.firstStop) === "closed";
  // Inside a `once`, the campaign is served as usual for a while after `close`.
  const mayBeServed = caller?.tenure.kind === "once" && !isCutByClose && (hasReturned || !wasStopRequested);
  const mayBeDiscarded = mayBeLost || !isPassedOn;
  return [
    ...when((isPassedOn || mayBeServed) && !wasLost, settled),
    ...when(mayBeDiscarded && app.isClosing, "resolves undefined"),
    ...when(mayBeDiscarded && isStopRequested(), "rejects aborted unknown"),
  ];
}

function when(holds: boolean, ...results: Allowed): Allowed {
  return holds ? results : [];
}

function isSame(a: Settled<unknown>, b: Settled<unknown>): boolean {
  return "result" in a ? "result" in b && a.result === b.result : "error" in b && a.error === b.error;
}
