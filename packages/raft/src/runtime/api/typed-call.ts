/**
 * A command that a definition's `client` or `at` has called. These calls reveal no log index, so their commands can share an entry, and on
 * the leader they need not be encoded: the proposal holds a checked copy of the arguments, and a small result enters the log only
 * if a session must store it. A wrapped node, a key and a custom codec always use bytes, as does a session before entry format 3.
 */

import type { Clock } from "../ports.js";
import type { ProposeResult } from "./node.js";

/** A call whose arguments the default codec is known to preserve. */
export abstract class TypedCall {
  readonly name: string;
  /** A copy that nothing else refers to. */
  readonly args: readonly unknown[];
  /** What the call counts toward limits: a lower bound on its encoded size, or half of what it takes in the heap if that is more. */
  readonly length: number;
  /** A small result of a command that has run in this process. The log then has `undefined` in its place. */
  result: unknown;

  constructor(name: string, args: readonly unknown[], length: number) {
    this.name = name;
    this.args = args;
    this.length = length;
  }

  abstract encode(): Uint8Array;
}

export type Command = Uint8Array | TypedCall;

/** The encoded command is at most this many times as large as a call's `length`, as for an array of `undefined`. */
export const MAX_EXPANSION = 32;

/** True if the command is known to fit without being encoded. If false, encode it, and check its size. */
export function surelyFits(command: Command, maxBytes: number): boolean {
  return command.length * MAX_EXPANSION <= maxBytes;
}

export function bytesOf(command: Command): Uint8Array {
  return command instanceof Uint8Array ? command : command.encode();
}

type Propose<Options> = (command: Uint8Array, options?: Options) => Promise<ProposeResult>;
type Call<Options> = (command: Command, options: Options) => Promise<Pick<ProposeResult, "result">>;

/** The features that a machine asks about (wire/features.ts). */
type Feature = "entryFormat4";

export interface PeerVersions {
  /** Whether a connected member speaks a protocol version without the feature. */
  hasPeerWithout(feature: Feature): boolean;
}

/** The group through which calls are sent. */
type Sender = PeerVersions & { readonly clock: Clock };

/** Keyed by the function, so that a program that replaces `propose` in a wrapper still sees every command, with an index of its own. */
const CALLS = new WeakMap<object, { readonly call: unknown; readonly sender: Sender }>();

/** Returns `propose`, and makes `sendCall` use `call` in its place. */
export function withCalls<Options>(propose: Propose<Options>, call: Call<Options>, sender: Sender): Propose<Options> {
  CALLS.set(propose, { call, sender });
  return propose;
}

/** Proposes a command through a node, a session or a route. The options must be valid. */
export function sendCall<Options>(
  target: { readonly propose: Propose<Options> },
  command: Command,
  options: Options,
): ReturnType<Call<Options>> {
  const call = CALLS.get(target.propose)?.call as Call<Options> | undefined;
  // A program's `propose` may transfer the buffer.
  return call === undefined ? target.propose(bytesOf(command).slice(), options) : call(command, options);
}

/** The clock of a node or route, for the pauses between attempts. Undefined for a wrapper. */
export function clockOf(target: { readonly propose: object }): Clock | undefined {
  return CALLS.get(target.propose)?.sender.clock;
}

/** False for a wrapper, whose peers are unknown. */
export function hasPeerWithout(target: { readonly propose: object }, feature: Feature): boolean {
  return CALLS.get(target.propose)?.sender.hasPeerWithout(feature) === true;
}
