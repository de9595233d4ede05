/** Takes the place of a node around a versioned machine and its leader: every batch is committed and applied at once. */
import { randomInt } from "node:crypto";
import { detached } from "../../platform/process/async-context.js";
import { executorOf, type MachineLeader, PLAIN_SLOT } from "../../runtime/api/executor.js";
import { checkOptionNames, invalid, shown } from "../../runtime/api/given-options.js";
import type { ReadOptions } from "../../runtime/api/node.js";
import { KIND, type ObjectKinds } from "../../runtime/api/object-kinds.js";
import { BOOLEAN, readOption, readOptions, STRING } from "../../runtime/api/option-rules.js";
import { NUMERIC_OPTIONS } from "../../runtime/api/options.js";
import type { Stopwatch } from "../../runtime/api/time-limit.js";
import type { MachineClient, MachineDefinition } from "../api/definition.js";
import { checkHandlers } from "../api/event-delivery.js";
import { NODE } from "../api/named-queries.js";
import type { WatchedNode } from "../api/watch.js";
import { encodeAcknowledgement } from "../versioned/entries.js";
import type { VersionedMachine } from "../versioned/machine.js";
import { checkInteger } from "../versioned/options.js";
import { pendingEvent, pendingTimer } from "../versioned/pending.js";
import type { EventHandlers, MachineAdmin, ObjectEventContext, PendingEvent, PendingTimer } from "../versioned/types.js";
import { atTime, checkStartTime, MAX_TIME, TEST_STOPWATCH } from "./clock.js";
import type { DeployOptions, TestMachine, TestMachineOptions } from "./types.js";

/** The clock does not move by itself, so a timer that keeps setting another without a delay would hang the test. */
const MAX_BATCHES_AT_ONCE = 100_000;
const NAME = "test";

/**
 * Runs a definition in memory, without files, sockets or real timers. Commands, timers and migrations go through the same
 * code as on a cluster's leader.
 *
 * ```ts
 * const machine = createTestMachine(seats, { now: "2030-01-01T00:00:00Z" });
 * await machine.client.hold("A1");
 * machine.advance(30_000);
 * expect(await machine.client.read((state) => state.holds.size)).toBe(0);
 * ```
 */
export function createTestMachine<State, Commands, Events>(
  definition: MachineDefinition<State, Commands, Events>,
  options: TestMachineOptions = {},
): TestMachine<State, Commands, Events> {
  checkOptionNames("createTestMachine", options, ["name", "now", "maxEntryBytes"]);
  const name = options.name == null ? undefined : readOption("name", STRING, options.name);
  const now = checkStartTime(options.now ?? Date.now());
  const [usualBytes, , maxBytes] = NUMERIC_OPTIONS.maxEntryBytes;
  const maxEntryBytes = checkInteger("maxEntryBytes", options.maxEntryBytes ?? usualBytes, 1024, maxBytes);
  return detached(() => new MemoryMachine(definition, { name, now, maxEntryBytes, snapshot: [], migrate: true }));
}

interface Start {
  readonly name: string | undefined;
  readonly now: number;
  readonly maxEntryBytes: number;
  /** Empty for a new machine. */
  readonly snapshot: readonly Uint8Array[];
  readonly migrate: boolean;
}

class MemoryMachine<State, Commands, Events> implements TestMachine<State, Commands, Events> {
  readonly client: MachineClient<State, Commands>;
  readonly admin: MachineAdmin<State>;
  readonly warnings: string[] = [];
  readonly [NODE]: WatchedNode<State>;
  /** The watches that wait for the next commit. */
  readonly #waiting = new Set<() => void>();
  readonly #machine: VersionedMachine<object>;
  readonly #leader: MachineLeader;
  readonly #maxEntryBytes: number;
  /** The number of attempts at each event that has not been handled, by ID. */
  readonly #attempts = new Map<number, number>();
  #now: number;
  #index = 0;

  constructor(definition: MachineDefinition<State, Commands, Events>, { name, now, maxEntryBytes, snapshot, migrate }: Start) {
    const machine = instanceOf(definition, name);
    for (const [index, chunk] of snapshot.entries()) machine.restore(chunk, index === snapshot.length - 1);
    const { version } = machine.code;
    if (machine.header.version > version)
      throw invalid(`cannot deploy version ${version}, because the state has been migrated to version ${machine.header.version}`);
    this.#machine = machine;
    this.#checkFitness();
    if (!migrate) machine.holdMigrations();
    const { code } = machine;
    this.#now = now;
    this.#maxEntryBytes = maxEntryBytes;
    this.#leader = machine.lead({
      name: NAME,
      maxEntryBytes,
      slices: {
        run(_limit, step) {
          while (step(TEST_STOPWATCH));
          return null;
        },
      },
      members: () => [{ name: NAME, code }],
      allReadFormat4: () => true,
      nextUint32: () => randomInt(2 ** 32),
      warn: (message) => this.warnings.push(message),
    });
    const node = {
      propose: async (command: Uint8Array) => ({ result: this.#execute(command), index: this.#index, term: 1 }),
      read: async (query: (machine: unknown, stopwatch: Stopwatch) => unknown, options: ReadOptions = {}) => {
        const { consistency, signal } = options;
        if (typeof consistency === "object" && consistency.atLeast > this.#index) await this.#nextCommit(signal);
        return atTime(this.#now, () => query(machine, TEST_STOPWATCH));
      },
      status: () => ({ id: NAME, role: "leader", currentTerm: 1, lastApplied: this.#index }),
    } as unknown as WatchedNode<State>;
    this[NODE] = node;
    this.client = definition.client(node);
    this.admin = definition.admin(node);
    this.#settle();
    if (this.stateVersion < code.allowed) this.#throwWarnings();
    this.#checkFitness();
  }

  #checkFitness(): void {
    const { refusal, code } = this.#machine;
    if (refusal !== null) throw invalid(`cannot deploy version ${code.version}, because ${refusal}`);
  }

  get now(): number {
    return this.#now;
  }

  get stateVersion(): number {
    return this.#machine.header.version;
  }

  advance(ms: number): void {
    const until = this.#now + checkInteger("ms", ms, 0, MAX_TIME - this.#now);
    do {
      this.#now = Math.min(until, this.#now + Math.max(0, this.#idleMs()));
      this.#settle();
      this.#throwWarnings();
    } while (this.#now < until);
  }

  timers(): PendingTimer[] {
    const [{ definition }, { timers }] = [this.#machine, this.#machine.cell];
    return Array.from(timers.items.values(), (item) => pendingTimer(definition.codec, item)).sort((a, b) => a.dueAt - b.dueAt);
  }

  events(): PendingEvent[] {
    const [{ definition }, { events }] = [this.#machine, this.#machine.cell];
    return Array.from(events.items.values(), (item) => pendingEvent(definition.codec, item));
  }

  async handle(handlers: EventHandlers<Events, ObjectEventContext>): Promise<void> {
    const byName = checkHandlers(handlers);
    for (const { id, key, name, payload } of this.events()) {
      // An earlier handler may have dropped the event.
      if (!this.#machine.cell.events.items.has(id)) continue;
      const handler = byName.get(name);
      if (handler === undefined) throw invalid(`there is no handler for the event ${shown(name)}: pass one to handle`);
      const attempt = (this.#attempts.get(id) ?? 0) + 1;
      this.#attempts.set(id, attempt);
      const { objectName } = this.#machine;
      const context = {
        key,
        attempt,
        signal: new AbortController().signal,
        ...(objectName !== undefined && { name: objectName }),
      };
      await detached(() => handler(payload as never, context));
      this.#execute(encodeAcknowledgement([id]));
      this.#attempts.delete(id);
    }
  }

  deploy<NextState, NextCommands, NextEvents>(
    definition: MachineDefinition<NextState, NextCommands, NextEvents>,
    options: DeployOptions = {},
  ): TestMachine<NextState, NextCommands, NextEvents> {
    const { migrate = true } = readOptions("deploy", { migrate: BOOLEAN }, options);
    const start = { name: this.#machine.objectName, now: this.#now, maxEntryBytes: this.#maxEntryBytes, migrate };
    return detached(() => new MemoryMachine(definition, { ...start, snapshot: [...this.#machine.snapshot()] }));
  }

  #nextCommit(signal: ReadOptions["signal"]): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        this.#waiting.delete(wake);
        signal?.removeEventListener("abort", wake);
        resolve();
      };
      this.#waiting.add(wake);
      signal?.addEventListener("abort", wake);
    });
  }

  #idleMs(): number {
    return atTime(this.#now, () => Math.min(this.#leader.idleMs(), this.#leader.sweepMs?.() ?? Number.POSITIVE_INFINITY));
  }

  #execute(command: Uint8Array): Uint8Array | undefined {
    const result = this.#commit(command);
    this.#settle();
    return result;
  }

  /** Does the machine's own work that is due: migrations, timers and sweeps of keys. */
  #settle(): void {
    for (let count = 0; this.#idleMs() <= 0; count += 1) {
      if (count === MAX_BATCHES_AT_ONCE)
        throw new Error(
          `timers have fired ${count} times without a delay, and the next is ${shown(this.timers()[0]?.command)}: give a recurring timer a delay`,
        );
      this.#commit(null);
    }
  }

  /** Runs and applies one batch. Returns the result of its last entry, which is the command's. */
  #commit(command: Uint8Array | null): Uint8Array | undefined {
    const run = (): Uint8Array | undefined => {
      const batch = this.#leader.begin();
      const entries = [...batch.own].filter((entry) => entry !== null);
      if (command !== null)
        batch.slice(() => {
          batch.add(command, PLAIN_SLOT);
          return false;
        });
      entries.push(...batch.take().entries);
      return this.#machine.apply(entries.map((data) => ({ index: ++this.#index, term: 1, data }))).at(-1);
    };
    for (const wake of this.#waiting) wake();
    return detached(() => atTime(this.#now, run));
  }

  /** A leader only warns of a failed migration or timer, which a test would overlook. */
  #throwWarnings(): void {
    const warnings = this.#leader.warnings();
    if (warnings.length > 0) throw new Error(warnings.join("\n"));
  }
}

function instanceOf(
  definition: (() => object) & Partial<ObjectKinds[string]>,
  name: string | undefined,
): VersionedMachine<object> {
  if (typeof definition !== "function") throw invalid(`the definition is ${shown(definition)}: pass the result of defineMachine`);
  const machine = ((name === undefined ? undefined : definition[KIND]?.create(name)) ?? definition()) as VersionedMachine<object>;
  if (executorOf(machine) === undefined) throw invalid("a test machine needs the result of defineMachine");
  return machine;
}
