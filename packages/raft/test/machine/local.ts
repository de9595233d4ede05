/** Runs a defined machine without a node. */
import { setTimeout as sleep } from "node:timers/promises";
import { type DefinedMachine, type MachineDefinition, plainCopy, withChecksums } from "../../src/index.js";
import { defaultCodec } from "../../src/machine/values/codec.js";
import { describeCommands } from "../../src/machine/versioned/describe-entry.js";
import {
  type Batch,
  type Executor,
  executorOf,
  type LeaderContext,
  type MachineLeader,
  PLAIN_SLOT,
} from "../../src/runtime/api/executor.js";
import type { RaftNode, ReadOptions } from "../../src/runtime/index.js";
import { mixedBytes } from "../../src/runtime/mix.js";
import { slotsOf } from "../../src/sim/checks/checked-executor.js";
import type { SeededRandom } from "../../src/sim/index.js";

/** Puts the commands themselves in the log, as a classic machine did, so that the instance replays them. */
export function classicClient<State, Commands>(definition: MachineDefinition<State, Commands>, machine = definition()) {
  const node: Pick<RaftNode<DefinedMachine<State>>, "propose" | "read"> = {
    propose: async (data) => ({ result: machine.apply([{ index: 1, term: 1, data }])[0] ?? new Uint8Array(), index: 1, term: 1 }),
    read: async (query) => query(machine),
  };
  return { machine, client: definition.client(node) };
}

/** A byte-level state machine that runs a definition's commands on every member. It stores what a classic machine stored. */
export function classic<State>(definition: () => DefinedMachine<State>): () => DefinedMachine<State> {
  return () => {
    const inner = definition();
    const encoded = (): Uint8Array => defaultCodec.encode(plainCopy(inner.state));
    return {
      get state() {
        return inner.state;
      },
      read: (query) => inner.read(query),
      apply(entries) {
        const checksums: number[] = [];
        const results = entries.map((entry) => {
          const [result = new Uint8Array()] = inner.apply([entry]);
          checksums.push(mixedBytes(mixedBytes(0, encoded()), result));
          return result;
        });
        return withChecksums(results, checksums);
      },
      snapshot: () => [encoded()],
      restore: (chunk, last) => inner.restore(chunk, last),
    };
  };
}

/** Returns a new instance that has restored a snapshot of `machine`, or the given chunks. */
export function restored<State>(
  create: () => DefinedMachine<State>,
  machine: DefinedMachine<unknown> | readonly Uint8Array[],
): DefinedMachine<State> {
  const copy = create();
  const chunks = "snapshot" in machine ? [...machine.snapshot()] : machine;
  for (const [index, chunk] of chunks.entries()) copy.restore(chunk, index === chunks.length - 1);
  return copy;
}

/** Runs a command in an entry of its own, and returns that entry. */
export function execute(batch: Batch, command: Uint8Array, origin = ""): Uint8Array {
  batch.add(command, { ...PLAIN_SLOT, origin });
  return batch.take().entries[0] as Uint8Array;
}

/** What `quorate log inspect` says about each command of an entry. */
export function describeCommand(entry: Uint8Array): string | undefined {
  return describeCommands(entry)
    ?.map(({ text }) => text)
    .join("; ");
}

let nextRandom = 0;

/** The leader of a versioned machine, without a node. Its only member is itself. */
export class LocalLeader<State, Commands> {
  readonly machine: DefinedMachine<State>;
  readonly executor: Executor;
  readonly leader: MachineLeader;
  readonly warnings: string[] = [];
  /** Every entry that has been applied. */
  readonly log: Uint8Array[] = [];
  readonly client;

  constructor(
    definition: MachineDefinition<State, Commands, unknown>,
    machine = definition(),
    context: Partial<LeaderContext> = {},
  ) {
    this.machine = machine;
    this.executor = executorOf(machine) as Executor;
    this.leader = this.executor.lead({
      name: "a",
      maxEntryBytes: 64 * 1024,
      members: () => [{ name: "a", code: this.executor.code }],
      nextUint32: () => Math.imul(++nextRandom, 0x9e3779b1) >>> 0,
      warn: (message) => this.warnings.push(message),
      ...context,
    });
    this.client = definition.client({
      propose: async (data) => ({ result: this.run([data])[0] ?? new Uint8Array(), index: 1, term: 1 }),
      read: async (query) => query(machine),
    });
  }

  /** Returns the entries of one batch, without applying them. */
  batch(commands: readonly Uint8Array[] = [], isAhead = false): Uint8Array[] {
    const batch = this.leader.begin(isAhead);
    const own = [...batch.own].filter((entry) => entry !== null);
    const entries: Uint8Array[] = [];
    while (entries.length < commands.length)
      batch.slice(() => entries.push(execute(batch, commands[entries.length] as Uint8Array)) < commands.length);
    return [...own, ...entries];
  }

  apply(entries: readonly Uint8Array[]): readonly (Uint8Array | undefined)[] {
    return this.machine.apply(entries.map((data) => ({ index: this.log.push(data), term: 1, data })));
  }

  /**
   * Runs the commands in random pipelined batches and entries, and applies random parts of the log between any two. Returns their
   * results. Sometimes the unapplied entries are lost, and their commands run again.
   */
  pipelined(commands: readonly Uint8Array[], random: SeededRandom): readonly (Uint8Array | undefined)[] {
    const results: (Uint8Array | undefined)[] = [];
    let appended: Uint8Array[] = [];
    const applyFirst = (count: number): void => {
      for (const result of this.apply(appended.splice(0, count))) {
        const slots = slotsOf(this.machine, result);
        results.push(...(slots === null ? [result] : Array.from({ length: slots.count }, (_, slot) => slots.resultAt(slot))));
      }
    };
    let batch = this.leader.begin();
    for (let next = 0; next < commands.length;) {
      batch.add(commands[next++] as Uint8Array, PLAIN_SLOT);
      const endsBatch = random.chance(500) || next === commands.length;
      if (endsBatch) appended.push(...batch.take().entries);
      if (random.chance(400)) applyFirst(1 + random.below(2));
      // This freezes the state, so that the next entry replaces the containers that it changes.
      // oxlint-disable-next-line typescript/no-meaningless-void-operator -- the getter has an effect
      if (random.chance(300)) void this.machine.state;
      if (!this.leader.mayRunAhead()) applyFirst(appended.length);
      if (endsBatch && random.chance(100)) [appended, next] = [[], results.length];
      if (endsBatch) batch = this.leader.begin(appended.length > 0);
    }
    applyFirst(appended.length);
    return results;
  }

  /** Does the machine's own work that is due: version changes and timers. */
  settle(): this {
    while (this.leader.idleMs() <= 0) this.apply(this.batch());
    return this;
  }

  /** Runs the commands as one batch, and returns their results. */
  run(commands: readonly Uint8Array[]): readonly (Uint8Array | undefined)[] {
    this.settle();
    return this.apply(this.batch(commands)).slice(-commands.length);
  }
}

/** The part of a node that `handle` and `admin` use, on top of a local leader. Change `status` to depose it. */
export function localNode<State, Commands>(leader: LocalLeader<State, Commands>) {
  const status = { id: "a", role: "leader", currentTerm: 1, leader: { name: "a", address: "" } };
  const node = {
    status: () => ({ ...status, lastApplied: leader.log.length }),
    propose: async (data: Uint8Array) => ({ result: leader.run([data])[0], index: leader.log.length, term: 1 }),
    async read(query: (machine: unknown) => unknown, options?: ReadOptions) {
      // A wait for the next entry may end early, because its caller only looks at the state again.
      if (typeof options?.consistency === "object") await sleep(1, null, { ref: false });
      return query(leader.machine);
    },
  };
  return { node: node as unknown as RaftNode<DefinedMachine<State>>, status };
}

/** Returns a new instance that has applied the entries. */
export function replayed<State>(create: () => DefinedMachine<State>, log: readonly Uint8Array[]): DefinedMachine<State> {
  const machine = create();
  machine.apply(log.map((data, index) => ({ index: index + 1, term: 1, data })));
  return machine;
}
