/** The state machine that runs a definition: applies each command atomically, and takes and restores snapshots. */
import { shown } from "../runtime/api/given-options.js";
import type { CommittedEntry, Results, StateMachine } from "../runtime/api/state-machine.js";
import type { MachineCodec } from "./codec.js";
import { Draft } from "./draft.js";
import { Rejection } from "./errors.js";
import { encodeFailure, encodeRejection, encodeResult, splitCommand } from "./messages.js";
import { decode, isStackOverflow } from "./round-trip.js";
import { copyTree, InvalidValue } from "./values.js";

/** One member's instance of a machine from `defineMachine`. */
export interface DefinedMachine<State> extends StateMachine {
  /** The live state, for fast reads and for invariants in the simulator. Do not modify it, and do not keep references into it. */
  readonly state: State;
  /** Calls `query` with a view of the state, and returns a copy of its result. Any changes to the view are discarded. */
  read<Result>(query: (state: State) => Result): Result;
}

export type Handler = (state: unknown, ...args: unknown[]) => unknown;

const CHUNK_BYTES = 1024 * 1024;
const COMMANDS_PER_STEP = 128;

export class Machine<State extends object> implements DefinedMachine<State> {
  #state: State;
  readonly #commands: ReadonlyMap<string, Handler>;
  readonly #codec: MachineCodec;
  #chunks: Uint8Array[] = [];

  constructor(initial: Uint8Array, commands: ReadonlyMap<string, Handler>, codec: MachineCodec) {
    this.#state = decode(codec, initial) as State;
    this.#commands = commands;
    this.#codec = codec;
  }

  get state(): State {
    return this.#state;
  }

  read<Result>(query: (state: State) => Result): Result {
    const draft = new Draft(this.#state, this.#codec);
    const result = query(draft.view as State);
    if (isPromise(result)) throw new TypeError("the query returned a promise: it must be synchronous, because the state changes");
    const copy = copyTree(result, "the query's result") as Result;
    // An iterator, a function or a class instance is not copied, and could otherwise read a later state.
    draft.revoke();
    return copy;
  }

  apply(entries: readonly CommittedEntry[]): Results {
    return entries.map(({ data }) => this.#execute(data));
  }

  *applyInSteps(entries: readonly CommittedEntry[]): Generator<undefined, Results, undefined> {
    const results: Uint8Array[] = [];
    for (const { data } of entries) if (results.push(this.#execute(data)) % COMMANDS_PER_STEP === 0) yield;
    return results;
  }

  snapshot(): Uint8Array[] {
    const bytes = this.#codec.encode(this.#state);
    const chunks: Uint8Array[] = [];
    for (let at = 0; at < bytes.length; at += CHUNK_BYTES) chunks.push(new Uint8Array(bytes.subarray(at, at + CHUNK_BYTES)));
    return chunks;
  }

  restore(chunk: Uint8Array, last: boolean): void {
    this.#chunks.push(new Uint8Array(chunk));
    if (!last) return;
    this.#state = decode(this.#codec, Buffer.concat(this.#chunks)) as State;
    this.#chunks = [];
  }

  /**
   * A failure that every member sees becomes the command's result. A failure that may be specific to this member is thrown, which
   * stops the member, because skipping a command that others apply would make it diverge.
   */
  #execute(data: Uint8Array): Uint8Array {
    const command = splitCommand(data);
    if (command === null) return encodeFailure("the proposed bytes are not a command of this machine: use its client or prepare");
    const handler = this.#commands.get(command.name);
    if (handler === undefined)
      throw new Error(`the machine has no command ${shown(command.name)}: upgrade this member to a version that defines it`);
    const args = decode(this.#codec, command.args) as unknown[];
    try {
      return this.#run(handler, args);
    } catch (error) {
      if (isStackOverflow(error)) throw error;
      return encodeFailure(`the command ${command.name} failed and changed nothing: ${describe(error)}`);
    }
  }

  #run(handler: Handler, args: readonly unknown[]): Uint8Array {
    const draft = new Draft(this.#state, this.#codec);
    let result: unknown;
    try {
      result = handler(draft.view, ...args);
    } catch (error) {
      if (error instanceof Rejection) return encodeRejection(this.#codec, error);
      throw error;
    }
    if (isPromise(result)) throw new InvalidValue("it returned a promise, but commands must be synchronous");
    const commit = draft.prepare();
    const bytes = encodeResult(this.#codec, result);
    commit();
    return bytes;
  }
}

/** Also marks the promise as handled, so that its rejection cannot crash every member. */
function isPromise(value: unknown): boolean {
  if (value instanceof Promise) value.catch(() => undefined);
  return value instanceof Promise;
}

function describe(error: unknown): string {
  if (error instanceof InvalidValue) return error.message;
  return error instanceof Error ? `${textOf(error.name)}: ${textOf(error.message)}` : `it threw ${shown(error)}`;
}

/** A command may have copied an argument into its error, and converting an arbitrary object to a string can throw. */
function textOf(value: unknown): string {
  return typeof value === "string" ? value : shown(value);
}
