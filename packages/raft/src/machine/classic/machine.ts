/** The state machine of a definition without `version`: every member runs each command, atomically. */
import { withChecksums } from "../../runtime/api/checksums.js";
import { EXECUTOR, type Executor } from "../../runtime/api/executor.js";
import { shown } from "../../runtime/api/given-options.js";
import type { CommittedEntry, Results, StateMachine } from "../../runtime/api/state-machine.js";
import type { Stopwatch } from "../../runtime/api/time-limit.js";
import { callWithDrafts } from "../drafts/call.js";
import { copyOut } from "../drafts/plain-copy.js";
import { DraftScope, type Strictness } from "../drafts/scope.js";
import type { MachineCodec } from "../values/codec.js";
import { describeThrown, Rejection } from "../values/errors.js";
import { encodeFailure, encodeRejection, encodeResult, splitCommand } from "../values/messages.js";
import { refusingForeignData } from "../values/realms.js";
import { decode, isStackOverflow } from "../values/round-trip.js";
import { StateTree } from "../values/state-tree.js";
import { InvalidValue, isPromise } from "../values/values.js";
import { checksumOfChanges, FAILED, REJECTED, withResult } from "./checksum.js";
import { classicSnapshot, decodeClassicSnapshot } from "./snapshot.js";
import { isPartEntry, isPristineSnapshot, isVersionedSnapshot } from "./versioned-markers.js";

/** One member's instance of a machine from `defineMachine`. */
export interface DefinedMachine<State> extends StateMachine {
  /** The live state, for fast reads and for invariants in the simulator. Do not modify it, and do not keep references into it. */
  readonly state: State;
  /** Calls `query` with a view of the state, and returns a copy of its result. Any changes to the view are discarded. */
  read<Result>(query: (state: State) => Result): Result;
}

export type Handler = (state: unknown, ...args: unknown[]) => unknown;

export const NOT_A_COMMAND = "the proposed bytes are not a command of this machine: use its client or prepare";
export const RETURNED_PROMISE = "it returned a promise, but commands must be synchronous";
export const RETURN_PLAIN_DATA = "return plain data, such as [...map.keys()]";
const NEEDS_VERSION = "the cluster's state is versioned, but this member's definition is not: deploy the definition with version";

/** A step also ends after this many entries or bytes, because a wrapper passes no clock, and a simulated step takes no time. */
const ENTRIES_PER_STEP = 128;
const BYTES_PER_STEP = 128 * 1024;

export class Machine<State extends object> implements DefinedMachine<State> {
  tree: StateTree;
  protected readonly codec: MachineCodec;
  protected readonly strictness: Strictness;
  readonly #commands: ReadonlyMap<string, Handler>;
  #chunks: Uint8Array[] = [];
  /** The checksum of the entry being applied. It stays null if no command runs here, as with replicated changes. */
  #checksum: number | null = null;

  constructor(
    initial: Uint8Array,
    commands: ReadonlyMap<string, Handler>,
    codec: MachineCodec,
    strictness: Strictness,
    isReadOnly = false,
  ) {
    this.tree = new StateTree(decode(codec, initial) as State, isReadOnly);
    this.codec = codec;
    this.strictness = strictness;
    this.#commands = commands;
  }

  get [EXECUTOR](): Executor | null {
    return null;
  }

  get state(): State {
    return this.tree.root as State;
  }

  read<Result>(query: (state: State) => Result, stopwatch?: Stopwatch): Result {
    const options = { codec: this.codec, purpose: "query", strictness: this.strictness, stopwatch } as const;
    const outcome = callWithDrafts(this.tree.root, options, (state) => query(state as State));
    if (!outcome.ok) throw outcome.error;
    const copy = copyOut(synchronous(outcome.result), "the query's result", (leaf) => leaf);
    // An iterator, a function or a class instance is not copied, and could otherwise read a later state.
    outcome.drafts.close(`after the query had returned: ${RETURN_PLAIN_DATA}`);
    return copy;
  }

  apply(entries: readonly CommittedEntry[]): Results {
    const checksums: (number | null)[] = [];
    const results = entries.map((entry) => this.#applyWithChecksum(entry, checksums));
    return withChecksums(results, checksums);
  }

  *applyInSteps(entries: readonly CommittedEntry[], isSliceOver?: () => boolean): Generator<undefined, Results, undefined> {
    const results: (Uint8Array | undefined)[] = [];
    const checksums: (number | null)[] = [];
    let bytes = 0;
    for (const entry of entries) {
      bytes += entry.data.length;
      const count = results.push(this.#applyWithChecksum(entry, checksums));
      const endsStep = isSliceOver?.() === true || count % ENTRIES_PER_STEP === 0 || bytes >= BYTES_PER_STEP;
      if (!endsStep) continue;
      bytes = 0;
      yield;
    }
    return withChecksums(results, checksums);
  }

  #applyWithChecksum(entry: CommittedEntry, checksums: (number | null)[]): Uint8Array | undefined {
    this.#checksum = null;
    const result = this.applyEntry(entry);
    checksums.push(this.#checksum);
    return result;
  }

  snapshot(): Iterable<Uint8Array> {
    return classicSnapshot(this.tree, this.codec);
  }

  restore(chunk: Uint8Array, last: boolean): void {
    const first = this.#chunks[0] ?? chunk;
    // No conversion has started then, so a rollback must still work. This is a new instance, which has the initial state.
    const isPristine = isPristineSnapshot(first);
    if (isVersionedSnapshot(first) && !isPristine) throw new Error(NEEDS_VERSION);
    this.#chunks.push(new Uint8Array(chunk));
    if (!last) return;
    if (!isPristine) this.tree = new StateTree(decodeClassicSnapshot(this.#chunks, this.codec) as State, this.tree.isReadOnly);
    this.#chunks = [];
  }

  /**
   * A failure that every member sees becomes the command's result. A failure that may be specific to this member is thrown, which
   * stops the member, because skipping a command that others apply would make it diverge.
   */
  protected applyEntry({ data }: CommittedEntry): Uint8Array | undefined {
    const command = splitCommand(data);
    if (command === null) return encodeFailure(NOT_A_COMMAND);
    const handler = this.#commands.get(command.name);
    if (handler === undefined) {
      if (isPartEntry(data)) throw new Error(NEEDS_VERSION);
      throw new Error(`the machine has no command ${shown(command.name)}: upgrade this member to a version that defines it`);
    }
    const args = decode(this.codec, command.args) as unknown[];
    try {
      return refusingForeignData(() => this.#run(handler, args));
    } catch (error) {
      if (isStackOverflow(error)) throw error;
      this.#checksum = FAILED;
      return encodeFailure(`the command ${command.name} failed and changed nothing: ${describeThrown(error)}`);
    }
  }

  #run(handler: Handler, args: readonly unknown[]): Uint8Array {
    const drafts = new DraftScope(this.tree.draftBase, { codec: this.codec, purpose: "replayed" });
    let result: unknown;
    try {
      result = handler(drafts.state, ...args);
    } catch (error) {
      if (!(error instanceof Rejection)) throw error;
      this.#checksum = REJECTED;
      return encodeRejection(this.codec, error);
    }
    if (isPromise(result)) throw new InvalidValue(RETURNED_PROMISE);
    const changes = drafts.changes();
    const bytes = encodeResult(this.codec, result);
    this.#checksum = withResult(checksumOfChanges(changes), this.codec, result, bytes);
    for (const change of changes) this.tree.apply(change);
    return bytes;
  }
}

/** Returns the result of a query, unless it is a promise. */
export function synchronous<Result>(result: Result): Result {
  if (isPromise(result))
    throw new TypeError("the query returned a promise: it must be synchronous, because the state can change while it waits");
  return result;
}
