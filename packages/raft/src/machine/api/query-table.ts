/** Runs a definition's named queries on the member that serves them. Their messages and results have the format of commands. */

import { createHash } from "node:crypto";
import { detached } from "../../platform/process/async-context.js";
import { pendingMigration } from "../../runtime/api/executor.js";
import { shown } from "../../runtime/api/given-options.js";
import { MAX_QUERY_BYTES, type MachineInspection, type NamedCalls } from "../../runtime/api/named-calls.js";
import type { Stopwatch, TimeLimit } from "../../runtime/api/time-limit.js";
import type { Command, PeerVersions } from "../../runtime/api/typed-call.js";
import { type BuiltInQuery, decodeBuiltInQuery, encodeBuiltIn } from "../../runtime/wire/built-in-calls.js";
import { addressed, addressOf } from "../../runtime/wire/object-calls.js";
import { storedBehind } from "../drafts/plain-copy.js";
import { Shard } from "../shards/shard.js";
import { defaultCodec, type MachineCodec } from "../values/codec.js";
import { describeThrown, Rejection } from "../values/errors.js";
import { checkDecodedSize } from "../values/heap-meter.js";
import {
  encodeFailure,
  encodeMissing,
  encodeRejection,
  encodeResult,
  encodeResultInPlace,
  nameOfCommand,
  splitCommand,
} from "../values/messages.js";
import { decode } from "../values/round-trip.js";
import { SizeMeter, TooLarge } from "../values/size-meter.js";
import { UNTIL_UPGRADED, withTemporalGate } from "../values/temporal.js";
import type { BaseMachine } from "../versioned/base-machine.js";
import type { Cell } from "../versioned/cell.js";
import { type Handler, requireName } from "../versioned/definition.js";
import type { Finish } from "../versioned/query.js";
import { encodePage } from "./admin.js";
import { inspectMachine } from "./inspect-machine.js";
import { barrierOf } from "./watch.js";

const MIGRATE = encodeBuiltIn({ kind: "migrate" });

export interface Functions {
  readonly commands: ReadonlyMap<string, Handler>;
  readonly queries: ReadonlyMap<string, Handler>;
}

export class QueryTable implements NamedCalls {
  readonly #functions: Functions;
  readonly #codec: MachineCodec;
  readonly #timeLimit: TimeLimit;
  /** The `this` of the queries. They are its own properties, so a query called `name` hides the object's name. */
  readonly #self: object;
  /** The name of the object whose query is running. */
  #objectName: string | undefined;

  constructor(functions: Functions, codec: MachineCodec, timeLimit: TimeLimit) {
    this.#functions = functions;
    this.#codec = codec;
    this.#timeLimit = timeLimit;
    const context = Object.defineProperty({}, "name", { get: () => requireName(this.#objectName) });
    this.#self = Object.create(context, Object.getOwnPropertyDescriptors(Object.fromEntries(functions.queries))) as object;
  }

  /** Bytes that name nothing are left to the state machine, which reports them in their result. */
  missing(kind: "command" | "query", message: Command): string | null {
    const name = nameOfCommand(message);
    const known = kind === "command" ? this.#functions.commands : this.#functions.queries;
    return name === undefined || known.has(name) ? null : `${kind} ${shown(name)}`;
  }

  timeLimitOf(message: Uint8Array): TimeLimit & { name(): string } {
    return { ...this.#timeLimit, name: () => nameOfCommand(message) ?? "" };
  }

  barrierOf(machine: object, message: Uint8Array): Uint8Array | null {
    if (!(machine instanceof Shard)) return barrierOf(machine);
    const address = addressOf(message);
    if (address === null || decodeBuiltInQuery(address.message) !== null || pendingMigration(machine) !== null) return null;
    const cell = machine.cellOf(address.object);
    return cell === null || cell.isDestroyed || !machine.isBehind(cell) ? null : addressed(address.object, false, MIGRATE);
  }

  idOf(machine: object, message: Uint8Array): number {
    return (machine as BaseMachine).cellOf(addressOf(message)?.object)?.id ?? 0;
  }

  query(given: object, addressedMessage: Uint8Array, stopwatch?: Stopwatch, peers?: PeerVersions): Uint8Array {
    const [machine, address] = [given as BaseMachine, addressOf(addressedMessage)];
    const message = address?.message ?? addressedMessage;
    const [cell, builtIn] = [machine.cellOf(address?.object), decodeBuiltInQuery(message)];
    if (builtIn !== null) return runBuiltIn(machine, cell, builtIn);
    if (cell === null || cell.isDestroyed) return encodeMissing();
    const { name = "", args = message } = splitCommand(message) ?? {};
    try {
      const result = withTemporalGate(
        () => (peers?.hasPeerWithout("entryFormat4") === true ? UNTIL_UPGRADED : null),
        () => this.#run(machine, cell, name, args, stopwatch),
      );
      return result.length <= MAX_QUERY_BYTES ? result : tooLarge(name);
    } catch (error) {
      if (error instanceof TooLarge) return tooLarge(name);
      return encodeFailure(`the query ${name} failed: ${describeThrown(error)}`);
    }
  }

  #run(machine: BaseMachine, cell: Cell, name: string, encodedArgs: Uint8Array, stopwatch: Stopwatch | undefined): Uint8Array {
    const query = this.#functions.queries.get(name);
    if (query === undefined) throw new TypeError("there is no such query");
    if (this.#codec === defaultCodec) checkDecodedSize(encodedArgs);
    const args = decode(this.#codec, encodedArgs) as unknown[];
    // The details of a rejection can be part of the state, and must be copied out of it like a result.
    let isRejected = false;
    const encode: Finish<unknown> = (outcome, copy) => {
      const codec = this.#codec;
      const copied = (): unknown => {
        const meter = new SizeMeter(codec, MAX_QUERY_BYTES);
        const value = copy(meter);
        meter.beforeRoundTrip();
        return value;
      };
      if (isRejected) return encodeRejection(codec, new Rejection(...(copied() as [string, unknown])));
      const bytes = codec === defaultCodec ? encodeResultInPlace(outcome, MAX_QUERY_BYTES, storedBehind) : null;
      return bytes ?? encodeResult(codec, copied());
    };
    return machine.readCell(
      cell,
      (state) => {
        // Only the last call counts.
        isRejected = false;
        try {
          this.#objectName = cell.name;
          return detached(() => query.call(this.#self, state, ...args));
        } catch (error) {
          if (!(error instanceof Rejection)) throw error;
          isRejected = true;
          return [error.message, error.details];
        }
      },
      stopwatch,
      encode,
    ) as Uint8Array;
  }

  inspect(given: object, object: string | undefined): MachineInspection | null {
    const machine = given as BaseMachine;
    const cell = machine.cellOf(object);
    return cell === null || (machine.isShard && !cell.hasState) ? null : inspectMachine(machine, cell, this.#codec);
  }

  /** The hash must resist collisions, or somebody who chooses the data could hide a change from a watch. */
  digestOf(result: Uint8Array): string {
    return createHash("sha256").update(result).digest("base64");
  }
}

/** The events of a destroyed object can still be listed, because they may be stuck. */
function runBuiltIn(machine: BaseMachine, cell: Cell | null, query: BuiltInQuery): Uint8Array {
  if (query.kind === "names" && machine instanceof Shard)
    return encodeResult(defaultCodec, machine.objects.names(query.prefix, query.after, query.limit));
  if (query.kind === "items" && cell?.hasState === true) return encodePage(cell[query.backlog], query.after, query.limit);
  return query.kind === "exists" && cell?.isDestroyed === false ? encodeResult(defaultCodec, undefined) : encodeMissing();
}

function tooLarge(name: string): Uint8Array {
  return encodeFailure(
    `the result of the query ${name} is too large: the limit is ${MAX_QUERY_BYTES} bytes, so return one page at a time`,
  );
}
