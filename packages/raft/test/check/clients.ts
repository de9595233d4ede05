/**
 * Simulates clients of an object that executes each operation atomically between its call and its return, so their histories are
 * linearizable by construction. Also mutates histories slightly, which may make them non-linearizable.
 */
import type { Key, Operation } from "../../src/check/index.js";
import { SeededRandom } from "../../src/sim/ports/random.js";

export interface Crowd {
  readonly operations: number;
  readonly clients: number;
  /** How many of a thousand operations end without a response. */
  readonly openPerMille: number;
}

export interface Request {
  readonly f: string;
  readonly input: unknown;
  readonly key?: Key;
}

export interface SimulatedObject {
  /** The next request of a client. */
  ask(random: SeededRandom, client: number): Request;
  /**
   * Executes a request and returns the response, or `LATER` if it must wait. May turn the request into another one, as a recorder
   * does with refusals.
   */
  take(request: { -readonly [Field in keyof Request]: Request[Field] }, client: number): unknown;
  /** The client got this answer. */
  answered?(request: Request, output: unknown, client: number): void;
  /** Called from time to time between two operations. */
  drift?(random: SeededRandom): void;
}

export const LATER = Symbol("later");

interface Pending extends Request {
  readonly call: number;
  output: unknown;
  happened: boolean;
}

export function historyOf(random: SeededRandom, crowd: Crowd, object: SimulatedObject): Operation[] {
  const pending = new Map<number, Pending>();
  const processes = Array.from({ length: crowd.clients }, (_, at) => at);
  const operations: Operation[] = [];
  let nextProcess = crowd.clients;
  let time = 0;
  while (operations.length < crowd.operations) {
    const allAsked = operations.length + pending.size >= crowd.operations;
    // Often 0, so that operations that touch are frequent.
    time += random.below(3);
    const at = random.below(processes.length);
    const client = processes[at] ?? 0;
    const request = pending.get(client);
    if (request === undefined) {
      if (allAsked) continue;
      pending.set(client, { ...object.ask(random, client), call: time, output: undefined, happened: false });
    } else if (random.chance(crowd.openPerMille)) {
      operations.push(record(client, request, null));
      pending.delete(client);
      processes[at] = nextProcess;
      nextProcess += 1;
    } else if (!request.happened) {
      const output = object.take(request, client);
      if (output === LATER) {
        // Nobody is left who could end the waiting.
        if (allAsked) pending.delete(client);
        if (allAsked) operations.push(record(client, request, null));
        continue;
      }
      request.output = output;
      request.happened = true;
      object.drift?.(random);
    } else {
      operations.push(record(client, request, time));
      object.answered?.(request, request.output, client);
      pending.delete(client);
    }
  }
  return operations;
}

function record(client: number, { f, input, key = null, output, call }: Pending, end: number | null): Operation {
  return { process: client, f, key, input, output: end === null ? null : output, call, return: end };
}

/** Returns a different result for an operation, possibly borrowed from a similar operation, or null to leave it unchanged. */
export type OtherAnswer = (random: SeededRandom, operation: Operation, other: Operation) => unknown;

/** The same history with one change, which usually makes it non-linearizable. */
export function mutate(seed: number, operations: readonly Operation[], otherAnswer: OtherAnswer): Operation[] {
  const random = new SeededRandom(seed, 2);
  const changed = [...operations];
  for (let times = 1 + random.below(2); times > 0; times -= 1) {
    const at = random.below(changed.length);
    const operation = changed[at];
    const other = changed[random.below(changed.length)];
    if (operation === undefined || other === undefined) continue;
    changed[at] = mutateOne(random, operation, other, otherAnswer);
  }
  return changed;
}

function mutateOne(random: SeededRandom, operation: Operation, other: Operation, otherAnswer: OtherAnswer): Operation {
  const choice = random.below(4);
  if (choice <= 1 && operation.return !== null) {
    const output = otherAnswer(random, operation, other);
    if (output !== undefined) return { ...operation, output };
  }
  // Another time with the same duration.
  if (choice === 2) {
    const shift = random.below(21) - 10;
    return { ...operation, call: operation.call + shift, return: operation.return === null ? null : operation.return + shift };
  }
  // A response that came at once, or never.
  if (operation.return === null) return operation;
  return random.chance(700) ? { ...operation, return: operation.call } : { ...operation, output: null, return: null };
}

/** The response of a similar operation, or the opposite answer. Undefined: neither exists. */
export const borrowedAnswer: OtherAnswer = (_random, operation, other) => {
  if (operation.f === other.f && other.return !== null) return other.output;
  return typeof operation.output === "boolean" ? !operation.output : undefined;
};
