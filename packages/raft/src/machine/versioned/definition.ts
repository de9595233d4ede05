/** A versioned definition, and the `this` of its commands. */
import { shown } from "../../runtime/api/given-options.js";
import type { MachineCodec } from "../codec.js";
import type { Handler } from "../defined-machine.js";
import { encodeCommand, MAX_NAME_BYTES } from "../messages.js";
import type { Versioning } from "./options.js";

/** Receives what the running command does through `this`. */
export interface CommandScope {
  readonly version: number;
  addTimer(delayMs: number, command: Uint8Array): number;
  cancelTimer(id: number): boolean;
  addEvent(message: Uint8Array): void;
}

/** 100 years. */
const MAX_DELAY_MS = 3_155_760_000_000;

export class VersionedDefinition {
  readonly versioning: Versioning;
  readonly initial: Uint8Array;
  readonly codec: MachineCodec;
  readonly commands: ReadonlyMap<string, Handler>;
  #scope: CommandScope | null = null;

  constructor(
    versioning: Versioning,
    initial: Uint8Array,
    functions: readonly (readonly [string, Handler])[],
    codec: MachineCodec,
  ) {
    this.versioning = versioning;
    this.initial = initial;
    this.codec = codec;
    // The commands are own properties, so a command named like a method of the context hides that method.
    const self: unknown = Object.create(this.#context(), Object.getOwnPropertyDescriptors(Object.fromEntries(functions)));
    this.commands = new Map(functions.map(([name, command]) => [name, command.bind(self)]));
  }

  /** Calls `body`, during which `this` in a command refers to `scope`. */
  within<Result>(scope: CommandScope, body: () => Result): Result {
    const outer = this.#scope;
    this.#scope = scope;
    try {
      return body();
    } finally {
      this.#scope = outer;
    }
  }

  #context(): object {
    const scope = (name: string): CommandScope => {
      if (this.#scope === null) throw new Error(`this.${name} was used after the command had returned: commands are synchronous`);
      return this.#scope;
    };
    return {
      get version(): number {
        return scope("version").version;
      },
      after: (delayMs: unknown, name: string, ...args: unknown[]): number => {
        if (typeof delayMs !== "number" || !(delayMs <= MAX_DELAY_MS))
          throw new RangeError(`the delay of a timer is ${shown(delayMs)}: it must be a number of milliseconds, up to 100 years`);
        if (!this.commands.has(name)) throw new TypeError(`a timer cannot run ${shown(name)}: there is no such command`);
        // A deadline that has passed gives a negative delay, and such a timer is simply due.
        return scope("after").addTimer(Math.max(0, delayMs), encodeCommand(this.codec, name, args));
      },
      cancelTimer: (id: number): boolean => scope("cancelTimer").cancelTimer(id),
      emit: (name: unknown, payload: unknown): void => {
        if (typeof name !== "string" || Buffer.byteLength(name) > MAX_NAME_BYTES)
          throw new TypeError(`the name of an event is ${shown(name)}: it must be a string of at most ${MAX_NAME_BYTES} bytes`);
        scope("emit").addEvent(encodeCommand(this.codec, name, [payload]));
      },
    };
  }
}
