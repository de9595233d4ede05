/**
 * Hosts the user's state machine, applying entries and capturing snapshots. Any exception from the machine is caught here and
 * fails the node, because the same input would make it throw on every node.
 *
 * The session table is updated by the same entries, and is captured and restored together with the machine.
 */

import { decoding } from "../../../core/bytes.js";
import { invariant } from "../../../core/invariants.js";
import type { SnapshotMetadata } from "../../../core/output.js";
import type { Entry, Index, Micros, Term } from "../../../core/types.js";
import { executorOf, malformedEntry, type WithExecutor } from "../../api/executor.js";
import { countSlots, Slots } from "../../api/slots.js";
import type { CommittedEntry, DurableStorage, KeptRecord, Results, StateMachine } from "../../api/state-machine.js";
import { type AsyncScope, type Clock, contextsOf } from "../../ports.js";
import { SLICE_MICROS } from "../../timers.js";
import { type AppliedSlots, type SessionReply, type SessionStep, SessionTable } from "../session-table/table.js";
import { freezeSessions } from "../session-table/table-codec.js";
import { standInFor } from "./dropped-machine.js";
import { type CheckpointOwner, changedRecords, recordsOf } from "./durable-machine.js";
import { checkChunk, checkIterable, checkResults, guard, guardApply, StateMachineFailure } from "./user-code.js";

/** Called for every applied entry, with the command's result, the outcome of a session request, or those of several commands. */
export type AppliedCallback = (
  index: Index,
  term: Term,
  result: Uint8Array | undefined,
  reply: SessionReply | undefined,
  batch?: AppliedSlots,
) => void;

/** What a snapshot chunk belongs to. Session chunks come first. */
export type SnapshotPart = "sessions" | "machine";

export interface SnapshotChunk {
  readonly part: SnapshotPart;
  readonly bytes: Uint8Array;
}

/** For an on-disk state machine: the snapshot metadata at an index, and the owner of the data. */
export interface DurableContext {
  readonly owner: CheckpointOwner;
  metadataAt(index: Index, term: Term): SnapshotMetadata;
}

/** Entries that are applied together, and the commands among them. */
interface Batch {
  readonly entries: readonly Entry[];
  readonly commands: readonly CommittedEntry[];
  /** The session table's decision for each session entry. */
  readonly requests: ReadonlyMap<Index, SessionStep> | null;
  /** Null unless the machine is versioned. Otherwise, a result that looks like slots is just a result. */
  readonly table: SessionTable | null;
}

/** A batch that the machine applies in steps. */
interface Work {
  readonly batch: Batch;
  readonly steps: Iterator<unknown, Results, undefined>;
  readonly applied: AppliedCallback;
  /** Commits the transaction of an on-disk state machine. */
  readonly commit: (() => void) | null;
}

export class MachineRunner<Machine extends StateMachine> {
  readonly #context: DurableContext | null;
  #machine: Machine;
  #sessions: SessionTable;
  /** The bytes and commands applied since the last snapshot, which drive the snapshot policy. */
  bytesSinceSnapshot = 0;
  entriesSinceSnapshot = 0;
  /** True while an on-disk state machine is receiving a snapshot. No transaction may stay open during that time. */
  isRestoring = false;
  /** The last index that was applied to a state that has been dropped. Null while there is a state. */
  droppedAt: Index | null = null;
  /** Sees the results of every batch before the callers do. */
  onResults: ((commands: readonly CommittedEntry[], results: Results) => void) | null = null;
  #work: Work | null = null;
  /** The last entry that the state includes, at least in part. Null in the offline tools, which run no core to compare it with. */
  #index: Index | null = null;
  readonly #clock: Pick<Clock, "contexts" | "now">;
  /** One scope serves all calls, because creating one would add 2% to the cost of a lone command. */
  #scope: AsyncScope | null = null;
  #stepStart: Micros = 0;

  /** `context` is needed only for an on-disk state machine, and `clock` only where a long step would delay heartbeats. */
  constructor(
    machine: Machine,
    sessions: SessionTable = new SessionTable(),
    context: DurableContext | null = null,
    clock: Pick<Clock, "contexts" | "now"> = { now: () => 0 },
  ) {
    this.#clock = clock;
    this.#machine = machine;
    this.#sessions = sessions;
    this.#context = context;
    if (this.durable !== null) sessions.watchChanges();
  }

  /** The storage of an on-disk state machine, or null for an in-memory one. */
  get durable(): DurableStorage | null {
    return this.#context === null ? null : (this.#machine.durable ?? null);
  }

  get sessions(): SessionTable {
    return this.#sessions;
  }

  get machine(): Machine {
    return this.#machine;
  }

  /** Records that the state is, or is about to be replaced by, that of a snapshot at `index`. */
  skipTo(index: Index): void {
    invariant(this.#index === null || index > this.#index, "a snapshot never moves the state back", `${this.#index} to ${index}`);
    this.#index = index;
  }

  /** Throws unless the state is exactly that after the entry at `index`. */
  checkIsAt(index: Index): void {
    const state = `${this.isBusy ? "part of " : ""}${this.#index}`;
    invariant(!this.isBusy && this.#index === index, "a snapshot holds the state at its index", `${state} as ${index}`);
  }

  /** Lets the garbage collector have an in-memory state. The runner is busy until `replace`. */
  drop(lastApplied: Index): void {
    this.#machine = standInFor(this.#machine) as Machine;
    this.#work = null;
    this.droppedAt = lastApplied;
    this.resetCounters();
  }

  get isDropped(): boolean {
    return this.droppedAt !== null;
  }

  /** Swaps in a state machine that was restored from a snapshot. */
  replace(machine: Machine, sessions: SessionTable): void {
    this.#machine = machine;
    this.droppedAt = null;
    Object.assign(sessions.counts, this.#sessions.counts);
    this.#work = null;
    this.#sessions = sessions;
    this.resetCounters();
  }

  /** Replaces an on-disk machine's state in place, in one transaction with the node's metadata. */
  replaceDurable(metadata: SnapshotMetadata, sessions: SessionTable, lastChunk: () => void): void {
    const { durable } = this;
    if (durable === null || this.#context === null) return;
    const { owner } = this.#context;
    const before = this.#sessions.sessions.keys();
    inTransaction(durable, () => {
      lastChunk();
      return recordsOf(owner, metadata, sessions, before);
    });
    sessions.watchChanges();
    this.replace(this.#machine, sessions);
  }

  /** True while a batch is partly applied or the state is dropped. The machine must not be read or snapshotted meanwhile. */
  get isBusy(): boolean {
    return this.#work !== null || this.droppedAt !== null;
  }

  /** Limits count an entry as the commands that share it. */
  commandsIn(entry: Pick<Entry, "data" | "type"> | null): number {
    return (entry?.type === "command" && executorOf(this.#machine)?.slotsIn(entry.data)) || 1;
  }

  /** Applies a batch. Returns false if the machine applies it in steps, in which case `applyNext` continues it. */
  apply(entries: readonly Entry[], applied: AppliedCallback): boolean {
    const { durable } = this;
    const context = this.#context;
    const last = entries.at(-1);
    if (last === undefined) return true;
    const split = this.#firstAfterSlots(entries);
    if (split > 0) {
      for (let isDone = this.apply(entries.slice(0, split), applied); !isDone;) isDone = this.applyNext();
      return this.apply(entries.slice(split), applied);
    }
    if (this.#index !== null) {
      if (this.isBusy || last.index !== this.#index + entries.length)
        invariant(false, "entries are applied once, in order", `${entries.length} up to ${last.index} after ${this.#index}`);
      this.#index = last.index;
    }
    if (durable === null || context === null) return this.#begin(this.#classify(entries), applied, null);
    const records = (): readonly KeptRecord[] => {
      return changedRecords(context.owner, context.metadataAt(last.index, last.term), this.#sessions);
    };
    if (this.#machine.applyInSteps !== undefined && durable.beginTransaction !== undefined && !this.isRestoring) {
      const commit = guard("durable.beginTransaction", () => durable.beginTransaction?.());
      return this.#begin(this.#classify(entries), applied, () =>
        guard("the commit function of durable.beginTransaction", () => commit?.(records())),
      );
    }
    // Results are reported only after the transaction has committed.
    const outcomes: Parameters<AppliedCallback>[] = [];
    inTransaction(durable, () => {
      const batch = this.#classify(entries);
      reportResults(batch, this.#applySync(batch), (...outcome) => outcomes.push(outcome));
      return records();
    });
    for (const outcome of outcomes) applied(...outcome);
    return true;
  }

  /**
   * The position of a session entry that follows an entry with slots, or -1. Its first pass must not overtake those slots. Only a leader
   * that runs no commands, such as a classic member that has returned, appends such an entry.
   */
  #firstAfterSlots(entries: readonly Entry[]): number {
    const executor = executorOf(this.#machine);
    const first =
      executor === undefined ? -1 : entries.findIndex(({ type, data }) => type === "command" && executor.slotsIn(data) > 0);
    return first < 0 ? -1 : entries.findIndex(({ type }, position) => position > first && type === "session");
  }

  /** Runs the next step of the batch in progress. Returns true if it was the last. */
  applyNext(): boolean {
    const work = this.#work;
    if (work === null) return true;
    this.#stepStart = this.#clock.now();
    const step = this.#call("applyInSteps", work.batch, () => work.steps.next());
    if (step.done !== true) return false;
    const results = this.#accept(step.value, work.batch);
    this.#work = null;
    end(work, results);
    return true;
  }

  #begin(batch: Batch, applied: AppliedCallback, commit: (() => void) | null): boolean {
    const { commands } = batch;
    if (commands.length > 0 && this.#machine.applyInSteps !== undefined) {
      const steps = this.#call("applyInSteps", batch, () => this.#stepsOf(commands));
      if (steps !== undefined) {
        this.#work = { batch, steps, applied, commit };
        return this.applyNext();
      }
    }
    end({ batch, applied, commit }, this.#applySync(batch));
    return true;
  }

  /** A defined machine's commands are sliced by time. Any other machine chooses its own steps. */
  #stepsOf(commands: readonly CommittedEntry[]): Work["steps"] | undefined {
    const machine = this.#machine;
    if (executorOf(machine) === undefined) return machine.applyInSteps?.(commands);
    return (machine as WithExecutor).applyInSteps?.(commands, () => this.#clock.now() - this.#stepStart >= SLICE_MICROS);
  }

  #applySync(batch: Batch): Results {
    const { commands } = batch;
    if (commands.length === 0) return [];
    const returned = this.#call("apply", batch, () => this.#machine.apply(commands));
    return this.#accept(returned, batch);
  }

  /** The scope restores the async context afterwards, so what a call sets with `enterWith` ends with it. */
  #call<Result>(method: string, { entries, commands }: Batch, body: () => Result): Result {
    this.#scope ??= contextsOf(this.#clock).detached(() => contextsOf(this.#clock).capture());
    const scope = this.#scope;
    return guardApply(method, entries, commands, () => scope.runInAsyncScope(body, undefined));
  }

  #accept(returned: unknown, { entries, commands }: Batch): Results {
    const results = checkResults(returned, entries, commands);
    this.onResults?.(commands, results);
    return results;
  }

  #classify(entries: readonly Entry[]): Batch {
    const commands: CommittedEntry[] = [];
    let requests: Map<Index, SessionStep> | null = null;
    for (const entry of entries) {
      this.bytesSinceSnapshot += entry.data.length;
      this.entriesSinceSnapshot += this.commandsIn(entry);
      if (entry.type === "command") commands.push(entry);
      if (entry.type !== "session") continue;
      const request = this.#sessions.begin(entry);
      requests ??= new Map();
      requests.set(entry.index, request);
      if (request.command !== null) commands.push({ index: entry.index, term: entry.term, data: request.command });
    }
    return { entries, commands, requests, table: executorOf(this.#machine) === undefined ? null : this.#sessions };
  }

  /** Resets the counters of the snapshot policy. */
  resetCounters(): void {
    this.bytesSinceSnapshot = 0;
    this.entriesSinceSnapshot = 0;
  }

  /** Captures the sessions and the state at one index. The chunks are produced lazily. */
  freeze(): Iterator<SnapshotChunk> {
    const sessions = freezeSessions(this.#sessions);
    const machine = guard("snapshot", () => checkIterable("snapshot", this.#machine.snapshot())[Symbol.iterator]());
    const chunks = (function* (): Generator<SnapshotChunk> {
      for (let next = sessions.next(); next.done !== true; next = sessions.next()) yield { part: "sessions", bytes: next.value };
      for (let next = machine.next(); next.done !== true; next = machine.next())
        yield { part: "machine", bytes: checkChunk(next.value) };
    })();
    return {
      next: () => chunks.next(),
      return() {
        machine.return?.();
        return chunks.return(undefined);
      },
    };
  }
}

function end({ batch, applied, commit }: Pick<Work, "batch" | "applied" | "commit">, results: Results): void {
  if (commit === null) return reportResults(batch, results, applied);
  const outcomes: Parameters<AppliedCallback>[] = [];
  // Record the results in the sessions now, so that the transaction stores them too.
  reportResults(batch, results, (...outcome) => outcomes.push(outcome));
  commit();
  for (const outcome of outcomes) applied(...outcome);
}

function reportResults({ entries, requests, table }: Batch, results: Results, applied: AppliedCallback): void {
  let position = 0;
  for (const entry of entries) {
    const request = requests?.get(entry.index);
    const ran = request === undefined ? entry.type === "command" : request.command !== null;
    const result = ran ? results[position] : undefined;
    if (ran) position += 1;
    if (table !== null && request === undefined && result !== undefined && countSlots(result) > 0)
      applied(entry.index, entry.term, undefined, undefined, applySlots(table, entry, result));
    else applied(entry.index, entry.term, result, request?.finish(result));
  }
}

function applySlots(table: SessionTable, entry: Entry, result: Uint8Array): AppliedSlots {
  const decoded = decoding(() => new Slots(result));
  if (!decoded.ok) throw malformedEntry(entry.index, decoded.reason);
  const slots = decoded.value;
  const replies = slots.sessions?.map((session, slot) => session && table.applySlot(entry, session, slots.resultAt(slot)));
  return { slots, replies: replies ?? null };
}

/**
 * Runs `body` in a transaction. Checks that the machine called it, and did not carry on as if a failed transaction had been
 * stored.
 */
function inTransaction(durable: DurableStorage, body: () => readonly KeptRecord[]): void {
  let ran = 0;
  guard("durable.transaction", () =>
    durable.transaction(() => {
      ran += 1;
      return body();
    }),
  );
  if (ran !== 1)
    throw new StateMachineFailure(`the state machine ran the body of a transaction ${ran} times: it must run exactly once`);
}
