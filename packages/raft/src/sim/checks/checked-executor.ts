/**
 * Wraps a versioned state machine's executor, as apply-order-checker.ts wraps the machine. It moves each command's operation number
 * to the entry that has the command's slot, and runs the machine's code with simulated clocks and randomness.
 *
 * It checks Exactly once (docs/internals/invariants.md): a leader does not run a command that its state already contains, or that
 * its pipeline has already run. It also checks True view: once the pipeline has drained, the state equals the leader's last view.
 */
import { type Batch, type Executor, executorOf, type MachineLeader, pendingMigration } from "../../runtime/api/executor.js";
import { countSlots, Slots } from "../../runtime/api/slots.js";
import type { StateMachine } from "../../runtime/api/state-machine.js";
import { bytesOf } from "../../runtime/api/typed-call.js";
import { type Surroundings, within } from "../ports/controlled-globals.js";
import { NUMBER_BYTES, numberOf, OWN_OPERATION } from "./numbering.js";

/** What the wrapper needs from the machine's wrapper. */
export interface ExecutorOwner {
  readonly name: string;
  readonly surroundings: Surroundings | null;
  /** How many commands the state contains. */
  readonly position: () => number;
  readonly contains: (operation: number) => boolean;
  /** Returns the numbered entry for these operations, which was computed for this position in the order. */
  readonly computed: (operations: readonly number[], data: Uint8Array, position: number) => Uint8Array;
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
    oldestVersion: inner.oldestVersion ?? 1,
    get refusal() {
      return inner.refusal;
    },
    get isUnfit() {
      return inner.isUnfit === true;
    },
    get fitsRecord() {
      return inner.fitsRecord === true;
    },
    get hasFormat4() {
      return inner.hasFormat4 === true;
    },
    unrecordedPaths: () => inner.unrecordedPaths?.() ?? [],
    conflictsWith: (record) => inner.conflictsWith?.(record) === true,
    get nextMigration() {
      return inner.nextMigration;
    },
    get startVersion() {
      return inner.startVersion;
    },
    get refusedReads() {
      return inner.refusedReads;
    },
    slotsIn: slotsBehindNumber(inner.slotsIn),
    status: () => run(() => inner.status()),
    warnings: () => run(() => inner.warnings()),
    lead(context): MachineLeader {
      const leader = run(() => inner.lead({ ...context, maxEntryBytes: context.maxEntryBytes - NUMBER_BYTES }));
      let pipeline: Computed = { position: 0, executed: new Set() };
      let isViewWrong: (() => boolean) | null = null;
      const watched = <T>(body: () => T): T => {
        if (isViewWrong?.() === true) owner.complain(`${owner.name} showed its commands another state than it then committed`);
        const result = run(body);
        isViewWrong = leader.watchView?.() ?? null;
        return result;
      };
      return {
        idleMs: (runsAhead) => watched(() => leader.idleMs(runsAhead)),
        sweepMs: () => leader.sweepMs?.() ?? Number.POSITIVE_INFINITY,
        mayRunAhead: () => watched(() => leader.mayRunAhead()),
        begin(runsAhead) {
          if (runsAhead !== true) pipeline = { position: owner.position(), executed: new Set() };
          const batch = watched(() => leader.begin(runsAhead));
          return checkedBatch({ ...batch, take: () => watched(() => batch.take()) }, pipeline, owner);
        },
        waitingFor: () => leader.waitingFor(),
        versionFailure: () => leader.versionFailure(),
        warnings: () => run(() => leader.warnings()),
      };
    },
  };
}

function slotsBehindNumber(slotsIn: Executor["slotsIn"]): Executor["slotsIn"] {
  return (data) => slotsIn(data.subarray(NUMBER_BYTES));
}

/** Whether the state has a later version than the code. It does not rely on `refusal`, which is under test. */
export function isOutdated(executor: Executor): boolean {
  return executor.status().stateVersion > executor.code.version;
}

/** Null unless the result has the outcomes of several commands. */
export function slotsOf(machine: StateMachine, result: Uint8Array | undefined): Slots | null {
  return executorOf(machine) !== undefined && result !== undefined && countSlots(result) > 0 ? new Slots(result) : null;
}

/** Whether the code needs a migration, so that its machine's state cannot be read. */
export function isAhead(executor: Executor | null | undefined): boolean {
  return executor != null && pendingMigration(executor) !== null;
}

function checkedBatch(batch: Batch, pipeline: Computed, owner: ExecutorOwner): Batch {
  const { name, surroundings, complain } = owner;
  const { executed } = pipeline;
  const entryOf = (operations: readonly number[], data: Uint8Array): Uint8Array =>
    owner.computed(operations, data, pipeline.position++);
  /** The operation in each slot since the last `take`. */
  const added: number[] = [];
  function* own(): Generator<Uint8Array | null> {
    const entries = within(surroundings, () => batch.own[Symbol.iterator]());
    for (;;) {
      const next = within(surroundings, () => entries.next());
      if (next.done === true) return;
      yield next.value === null ? null : entryOf([OWN_OPERATION], next.value);
    }
  }
  return {
    own: own(),
    commands: batch.commands,
    hasSlots: batch.hasSlots,
    add(call, slot) {
      const command = call && bytesOf(call);
      const operation = command === null ? OWN_OPERATION : numberOf(command);
      if (command !== null && (owner.contains(operation) || executed.has(operation)))
        complain(`${name} ran ${owner.blame(operation)} a second time`);
      executed.add(operation);
      added.push(operation);
      within(surroundings, () => batch.add(command?.subarray(NUMBER_BYTES) ?? null, slot));
    },
    take() {
      const { entries, counts } = batch.take();
      const numbered = entries.map((data, position) => entryOf(added.splice(0, counts[position]), data));
      if (added.length > 0) complain(`${name} gave ${owner.blame(added[0] as number)} no slot`);
      return { entries: numbered, counts };
    },
    slice: (step) => batch.slice(step),
  };
}
