/** The public types of `createTestMachine`. */
import type { MachineClient, MachineDefinition } from "../api/definition.js";
import type { EventHandlers, MachineAdmin, ObjectEventContext, PendingEvent, PendingTimer } from "../versioned/types.js";

/** Options of `createTestMachine`. */
export interface TestMachineOptions {
  /** The name of the object, which commands and queries read from `this.name`, and event handlers from their context. */
  readonly name?: string | undefined;
  /** The time at which the clock starts, as a `Date`, an ISO 8601 string or milliseconds since 1970. Default: now. */
  readonly now?: Date | string | number | undefined;
  /** The limit on one command's changes and result, as for `openRaftNode`. Default 2 MiB. */
  readonly maxEntryBytes?: number | undefined;
}

/** Options of `deploy`. */
export interface DeployOptions {
  /** With false, the new code runs on the old state, as it does with `holdAtVersion`. Default true. */
  readonly migrate?: boolean | undefined;
}

/** A versioned state machine that runs in memory. It holds no resources, so it needs no closing. */
export interface TestMachine<State, Commands, Events = Record<never, never>> {
  /** The commands and `read`, as the definition's `client` returns them for a node. */
  readonly client: MachineClient<State, Commands>;
  /** The methods of the definition's `admin`. Use `repair` to set up the state for a test. */
  readonly admin: MachineAdmin<State>;
  /** The clock, in milliseconds since 1970. Commands, migrations and queries get it from `Date` and `Temporal.Now`. */
  readonly now: number;
  /** The version of the state. */
  readonly stateVersion: number;
  /** The warnings that a leader would have logged, for example about a command that has failed. */
  readonly warnings: readonly string[];
  /**
   * Moves the clock forward, and fires each timer at its deadline. If a timer's command fails with anything but a `Rejection`, it
   * throws and leaves the clock at that time. The timer stays pending, and later calls throw until a retry has succeeded.
   *
   * ```ts
   * machine.advance(30_000);
   * ```
   */
  advance(ms: number): void;
  /**
   * Lists the pending timers in the order of their deadlines.
   *
   * ```ts
   * expect(machine.timers()).toMatchObject([{ command: "expire", args: ["A1"] }]);
   * ```
   */
  timers(): PendingTimer[];
  /**
   * Lists the events that have been emitted and not yet handled, oldest first.
   *
   * ```ts
   * expect(machine.events()).toMatchObject([{ name: "booked", payload: { id: "A1" } }]);
   * ```
   */
  events(): PendingEvent[];
  /**
   * Runs the handlers of the events that are pending now, one at a time and oldest first. If a handler throws, it rejects with that
   * error. The event then stays pending, and the next call retries it with the same `key`.
   *
   * ```ts
   * await machine.handle({ booked: ({ id }) => tickets.push(id) });
   * ```
   */
  handle(handlers: EventHandlers<Events, ObjectEventContext>): Promise<void>;
  /**
   * Returns a machine that runs another definition on a copy of this machine's state, timers, events and clock. Throws if a migration
   * fails, or if a cluster would refuse the definition: it is older than the state, lacks a step, or changes the keys of `initial` without
   * a new version. This machine is unaffected.
   *
   * ```ts
   * const upgraded = machine.deploy(seatsV2);
   * ```
   */
  deploy<NextState, NextCommands, NextEvents>(
    definition: MachineDefinition<NextState, NextCommands, NextEvents>,
    options?: DeployOptions,
  ): TestMachine<NextState, NextCommands, NextEvents>;
}
