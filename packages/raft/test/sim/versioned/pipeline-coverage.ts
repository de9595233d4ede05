/** Counts what happens to the commands that leaders run ahead of their applied state. */
import { decodeEffects } from "../../../src/machine/versioned/entries.js";
import { type Executor, executorOf } from "../../../src/runtime/api/executor.js";
import type { NodeStatus, StateMachine } from "../../../src/runtime/index.js";
import type { SimulatedProcess } from "../../../src/sim/index.js";

const stampOf = (entry: Uint8Array): number => decodeEffects(entry)?.stamp ?? 0;

export class PipelineCoverage {
  readonly nodes = new Map<string, { status(): NodeStatus }>();
  readonly #counts = { ranAhead: 0, committedBySuccessor: 0, acrossExpiry: 0, acrossSnapshot: 0, drainedForMigration: 0 };
  /** The commands that no member has applied yet, by stamp, with what their leader had done when it ran them. */
  readonly #unapplied = new Map<number, { machine: StateMachine; expired: number; snapshots: number }>();

  get counts(): Record<string, number> {
    return { ...this.#counts, lostWithLeader: this.#unapplied.size };
  }

  observed<Machine extends StateMachine>(create: () => Machine): (owner?: SimulatedProcess) => Machine {
    return (owner) => {
      const machine = create();
      const executor = executorOf(machine);
      if (owner !== undefined && executor != null) this.#observe(machine, executor, owner.node);
      return machine;
    };
  }

  #observe(machine: StateMachine, executor: Executor, name: string): void {
    const counts = this.#counts;
    const [apply, snapshot] = [machine.apply.bind(machine), machine.snapshot.bind(machine)];
    const expired = (): number => this.nodes.get(name)?.status().sessions.expired ?? 0;
    let snapshots = 0;
    machine.snapshot = () => {
      snapshots += 1;
      return snapshot();
    };
    machine.apply = (entries) => {
      for (const stamp of entries.map(({ data }) => stampOf(data))) {
        const ran = this.#unapplied.get(stamp);
        if (ran === undefined) continue;
        this.#unapplied.delete(stamp);
        if (ran.machine !== machine) counts.committedBySuccessor += Number(this.nodes.get(name)?.status().role === "leader");
        else {
          counts.acrossExpiry += Number(expired() > ran.expired);
          counts.acrossSnapshot += Number(snapshots > ran.snapshots);
        }
      }
      return apply(entries);
    };
    this.#observeLeaders(executor, (entry) => {
      counts.ranAhead += 1;
      this.#unapplied.set(stampOf(entry), { machine, expired: expired(), snapshots });
    });
  }

  #observeLeaders(executor: Executor, ranAhead: (entry: Uint8Array) => void): void {
    const lead = executor.lead.bind(executor);
    executor.lead = (context) => {
      const leader = lead(context);
      const begin = leader.begin.bind(leader);
      let wasAhead = false;
      leader.begin = (isAhead = false) => {
        const batch = begin(isAhead);
        if (wasAhead && batch.commands === "hold") this.#counts.drainedForMigration += 1;
        wasAhead = isAhead;
        const take = () => {
          const taken = batch.take();
          for (const entry of taken.entries) ranAhead(entry);
          return taken;
        };
        return isAhead ? { ...batch, take } : batch;
      };
      return leader;
    };
  }
}
