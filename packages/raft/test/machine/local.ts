/** Runs a defined machine without a node. */
import type { DefinedMachine, MachineDefinition } from "../../src/index.js";
import { type Executor, executorOf, type LeaderContext, type MachineLeader } from "../../src/runtime/api/executor.js";
import type { RaftNode } from "../../src/runtime/index.js";

export function localClient<State, Commands>(definition: MachineDefinition<State, Commands>, machine = definition()) {
  const node: Pick<RaftNode<DefinedMachine<State>>, "propose" | "read"> = {
    propose: async (data) => ({ result: machine.apply([{ index: 1, term: 1, data }])[0] ?? new Uint8Array(), index: 1, term: 1 }),
    read: async (query) => query(machine),
  };
  return { machine, client: definition.client(node) };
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
      electionTimeoutMs: 1000,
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
  batch(commands: readonly Uint8Array[] = []): Uint8Array[] {
    const batch = this.leader.begin();
    const own = [...batch.own].filter((entry) => entry !== null);
    return [...own, ...commands.map((command) => (batch.commands === "log" ? command : batch.execute(command)))];
  }

  apply(entries: readonly Uint8Array[]): readonly (Uint8Array | undefined)[] {
    return this.machine.apply(entries.map((data) => ({ index: this.log.push(data), term: 1, data })));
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

/** Returns a new instance that has applied the entries. */
export function replayed<State>(create: () => DefinedMachine<State>, log: readonly Uint8Array[]): DefinedMachine<State> {
  const machine = create();
  machine.apply(log.map((data, index) => ({ index: index + 1, term: 1, data })));
  return machine;
}
