/** Runs a defined machine without a node. */
import type { DefinedMachine, MachineDefinition } from "../../src/index.js";
import type { RaftNode } from "../../src/runtime/index.js";

export function localClient<State, Commands>(definition: MachineDefinition<State, Commands>, machine = definition()) {
  const node: Pick<RaftNode<DefinedMachine<State>>, "propose" | "read"> = {
    propose: async (data) => ({ result: machine.apply([{ index: 1, term: 1, data }])[0] ?? new Uint8Array(), index: 1, term: 1 }),
    read: async (query) => query(machine),
  };
  return { machine, client: definition.client(node) };
}

/** Returns a new instance that has restored a snapshot of `machine`. */
export function restored<State>(create: () => DefinedMachine<State>, machine: DefinedMachine<State>): DefinedMachine<State> {
  const copy = create();
  const chunks = [...machine.snapshot()];
  for (const [index, chunk] of chunks.entries()) copy.restore(chunk, index === chunks.length - 1);
  return copy;
}
