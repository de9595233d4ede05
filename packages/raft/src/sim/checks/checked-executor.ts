/**
 * Wraps a versioned state machine's executor, as apply-order-checker.ts wraps the machine. It moves each command's operation number
 * to the entry that replaces the command, and runs the machine's code with simulated clocks and randomness.
 *
 * It checks Exactly once (docs/internals/invariants.md): a leader does not run a command that its state already contains, or that
 * its pipeline has already run.
 */
import { type Batch, type Executor, type MachineLeader, pendingMigration } from "../../runtime/api/executor.js";
import { type Surroundings, within } from "../ports/controlled-globals.js";
import { NUMBER_BYTES, numbered, numberOf, OWN_OPERATION } from "./numbering.js";

/** What the wrapper needs from the machine's wrapper. */
export interface ExecutorOwner {
  readonly name: string;
  readonly surroundings: Surroundings | null;
  /** How many commands the state contains. */
  readonly position: () => number;
  readonly contains: (operation: number) => boolean;
  /** Reports an entry, and the position in the order that it was computed for. */
  readonly computed: (entry: Uint8Array, position: number) => void;
  readonly complain: (text: string) => never;
  blame(operation: number): string;
}

/** What a leader has computed since it last started a batch on the applied state. */
interface Computed {
  /** The position of its next entry in the order. */
  position: number;
  readonly executed: Set<number>;
}

export function checkedExecutor(inner: Executor, owner: ExecutorOwner): Executor {
  const run = <T>(body: () => T): T => within(owner.surroundings, body);
  return {
    code: inner.code,
    get refusal() {
      return inner.refusal;
    },
    get nextMigration() {
      return inner.nextMigration;
    },
    get refusedReads() {
      return inner.refusedReads;
    },
    status: () => run(() => inner.status()),
    warnings: () => run(() => inner.warnings()),
    lead(context): MachineLeader {
      const leader = run(() => inner.lead({ ...context, maxEntryBytes: context.maxEntryBytes - NUMBER_BYTES }));
      let pipeline: Computed = { position: 0, executed: new Set() };
      return {
        idleMs: (runsAhead) => run(() => leader.idleMs(runsAhead)),
        mayRunAhead: () => run(() => leader.mayRunAhead()),
        begin(runsAhead) {
          if (runsAhead !== true) pipeline = { position: owner.position(), executed: new Set() };
          const batch = run(() => leader.begin(runsAhead));
          return checkedBatch(batch, pipeline, owner);
        },
        waitingFor: () => leader.waitingFor(),
        versionFailure: () => leader.versionFailure(),
        warnings: () => run(() => leader.warnings()),
      };
    },
  };
}

/** Whether the state has a later version than the code. It does not rely on `refusal`, which is under test. */
export function isOutdated(executor: Executor): boolean {
  return executor.status().stateVersion > executor.code.version;
}

/** Whether the code needs a migration, so that its machine's state cannot be read. */
export function isAhead(executor: Executor | null | undefined): boolean {
  return executor != null && pendingMigration(executor) !== null;
}

function checkedBatch(batch: Batch, pipeline: Computed, owner: ExecutorOwner): Batch {
  const { name, surroundings, complain } = owner;
  const { executed } = pipeline;
  const entryOf = (operation: number, data: Uint8Array): Uint8Array => {
    const entry = numbered(operation, data);
    owner.computed(entry, pipeline.position);
    pipeline.position += 1;
    return entry;
  };
  function* own(): Generator<Uint8Array | null> {
    const entries = within(surroundings, () => batch.own[Symbol.iterator]());
    for (;;) {
      const next = within(surroundings, () => entries.next());
      if (next.done === true) return;
      yield next.value === null ? null : entryOf(OWN_OPERATION, next.value);
    }
  }
  return {
    own: own(),
    commands: batch.commands,
    execute(command, origin) {
      const operation = numberOf(command);
      if (owner.contains(operation) || executed.has(operation)) complain(`${name} ran ${owner.blame(operation)} a second time`);
      executed.add(operation);
      return entryOf(
        operation,
        within(surroundings, () => batch.execute(command.subarray(NUMBER_BYTES), origin)),
      );
    },
    decline: (command) => entryOf(numberOf(command), batch.decline(command.subarray(NUMBER_BYTES))),
    slice: (step) => batch.slice(step),
  };
}
