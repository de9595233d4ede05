/** A versioned definition, and the `this` of its commands, migrations and repairs. */
import { detached } from "../../platform/process/async-context.js";
import { shown } from "../../runtime/api/given-options.js";
import { NO_LIMIT } from "../../runtime/api/time-limit.js";
import type { MachineCodec } from "../values/codec.js";
import { encodeCommand, MAX_NAME_BYTES } from "../values/messages.js";
import type { Meter } from "../values/values.js";
import type { Item } from "./backlog.js";
import type { EncodedState } from "./encoded-state.js";
import type { Versioning } from "./options.js";
import { pendingEvent, pendingTimer } from "./pending.js";
import type { BacklogName } from "./steps.js";
import type { RepairContext } from "./types.js";

export type Handler = (state: unknown, ...args: unknown[]) => unknown;

/** Receives what the running command does through `this`. */
export interface CommandScope {
  readonly objectName: string | undefined;
  version(): number;
  /** Returns the new item's ID. */
  add(backlog: BacklogName, delayMs: number, message: Uint8Array): number;
  remove(backlog: BacklogName, id: number): boolean;
  rewrite(id: number, message: Uint8Array): boolean;
  destroy(): void;
  pending(backlog: BacklogName): Iterable<Item>;
}

/** Starts a request to run a repair. The leader replaces the request with the repair's effects, so it is never stored. */
const REPAIR = 0xcf;

export function encodeRepair(token: string): Uint8Array {
  return Uint8Array.of(REPAIR, ...Buffer.from(token));
}

/** Returns the token, or null for any other bytes. */
export function decodeRepair(data: Uint8Array): string | null {
  return data[0] === REPAIR ? Buffer.from(data.subarray(1)).toString() : null;
}

/** 100 years. */
const MAX_DELAY_MS = 3_155_760_000_000;
const WEEK_MS = 604_800_000;

export class VersionedDefinition {
  readonly versioning: Versioning;
  /** The state of a new group. */
  readonly initial: EncodedState;
  /** `initial` and `heldInitial`, by version. */
  readonly initials: ReadonlyMap<number, EncodedState>;
  /** The key paths of `initial` and `heldInitial`, by version. */
  readonly paths: ReadonlyMap<number, string>;
  readonly codec: MachineCodec;
  readonly commands: ReadonlyMap<string, Handler>;
  /** The `this` of migrations and repairs. */
  readonly repairContext: RepairContext;
  /** The repairs that this process has proposed, by token. */
  readonly repairs = new Map<string, Handler>();
  #scope: CommandScope | null = null;
  #stopwatch = NO_LIMIT;
  #meter: Meter | undefined;

  constructor(
    versioning: Versioning,
    initials: ReadonlyMap<number, EncodedState>,
    functions: readonly (readonly [string, Handler])[],
    codec: MachineCodec,
  ) {
    this.versioning = versioning;
    this.initial = initials.get(versioning.initialVersion) as EncodedState;
    this.initials = initials;
    this.paths = new Map(Array.from(initials, ([version, state]) => [version, state.paths]));
    this.codec = codec;
    // The commands are own properties, so a command named like a method of the context hides that method.
    const self: unknown = Object.create(this.#context(), Object.getOwnPropertyDescriptors(Object.fromEntries(functions)));
    this.commands = new Map(functions.map(([name, command]) => [name, command.bind(self)]));
    this.repairContext = Object.assign(this.#context(), {
      timers: () => mapped(this.#current("timers").pending("timers"), (item) => pendingTimer(codec, item)),
      events: () => mapped(this.#current("events").pending("events"), (item) => pendingEvent(codec, item)),
      dropEvent: (id: number) => this.#current("dropEvent").remove("events", id),
      rewriteEvent: (id: number, name: string, payload: unknown) =>
        this.#current("rewriteEvent").rewrite(id, this.#encodeEvent(name, payload)),
    });
  }

  /** Encodes the states that objects start with, so that a new leader does not have to do that before its first heartbeat. */
  forObjects(): this {
    for (const state of this.initials.values()) state.whole();
    return this;
  }

  /** Calls `body`, during which `this` in a command refers to `scope`. What it sets with `enterWith` ends with it. */
  within<Result>(scope: CommandScope, body: () => Result, stopwatch = NO_LIMIT, meter?: Meter): Result {
    const outer = this.#scope;
    const outerStopwatch = this.#stopwatch;
    const outerMeter = this.#meter;
    this.#meter = meter;
    this.#scope = scope;
    this.#stopwatch = stopwatch;
    try {
      return detached(body);
    } finally {
      this.#scope = outer;
      this.#stopwatch = outerStopwatch;
      this.#meter = outerMeter;
    }
  }

  #current(name: string): CommandScope {
    if (this.#scope === null) throw new Error(`this.${name} was used after the command had returned: commands are synchronous`);
    this.#stopwatch.check();
    return this.#scope;
  }

  #context(): Omit<RepairContext, "timers" | "events" | "dropEvent" | "rewriteEvent"> {
    const scope = (name: string): CommandScope => this.#current(name);
    return {
      get version(): number {
        return scope("version").version();
      },
      get name(): string {
        return requireName(scope("name").objectName);
      },
      after: (delay: unknown, name: string, ...args: unknown[]): number => {
        const delayMs = typeof delay === "number" ? delay : millisecondsOf(delay);
        if (!(delayMs <= MAX_DELAY_MS))
          throw new RangeError(
            `the delay of a timer is ${shown(isDuration(delay) ? delay.toString() : delay)}: it must be a number of milliseconds or a Temporal.Duration, up to 100 years`,
          );
        if (!this.commands.has(name)) throw new TypeError(`a timer cannot run ${shown(name)}: there is no such command`);
        // A deadline that has passed gives a negative delay, and such a timer is simply due.
        return scope("after").add("timers", Math.max(0, delayMs), encodeCommand(this.codec, name, args, this.#meter));
      },
      cancelTimer: (id: number): boolean => scope("cancelTimer").remove("timers", id),
      emit: (name: unknown, payload: unknown): void => void scope("emit").add("events", 0, this.#encodeEvent(name, payload)),
      destroy: (): void => {
        requireName(scope("destroy").objectName, "destroy");
        scope("destroy").destroy();
      },
    };
  }

  #encodeEvent(name: unknown, payload: unknown): Uint8Array {
    if (typeof name !== "string" || Buffer.byteLength(name) > MAX_NAME_BYTES)
      throw new TypeError(`the name of an event is ${shown(name)}: it must be a string of at most ${MAX_NAME_BYTES} bytes`);
    return encodeCommand(this.codec, name, [payload], this.#meter);
  }
}

function isDuration(value: unknown): value is Temporal.Duration {
  return Object.prototype.toString.call(value) === "[object Temporal.Duration]";
}

/** A day has 24 hours. Returns NaN for anything but a duration. */
function millisecondsOf(delay: unknown): number {
  if (!isDuration(delay)) return Number.NaN;
  if (delay.years !== 0 || delay.months !== 0)
    throw new RangeError(
      `the delay of a timer is ${delay.toString()}, but months and years have no fixed length: pass duration.total({ unit: "milliseconds", relativeTo })`,
    );
  return delay.weeks * WEEK_MS + delay.with({ weeks: 0 }).total("milliseconds");
}

/** The value of `this.name`. */
export function requireName(objectName: string | undefined, member = "name"): string {
  if (objectName !== undefined) return objectName;
  throw new Error(
    `this.${member} exists only in an object: put the definition in the option objects of openRaftHost, or pass name to createTestMachine`,
  );
}

function* mapped<Described>(items: Iterable<Item>, describe: (item: Item) => Described): Generator<Described, void> {
  for (const item of items) yield describe(item);
}
