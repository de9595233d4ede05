/** Clients, an event handler and checks for the box office, while its releases are deployed. */
import type { Model } from "../../../src/check/index.js";
import { CommandError, type DefinedMachine } from "../../../src/index.js";
import type { Applied } from "../../../src/machine/versioned/applied.js";
import { encodeAcknowledgement } from "../../../src/machine/versioned/entries.js";
import { executorOf } from "../../../src/runtime/api/executor.js";
import {
  type ClientOperation,
  drawPlan,
  type Plan,
  type SeededRandom,
  type SimulatedNode,
  type Workload,
  type WriteOperation,
} from "../../../src/sim/index.js";
import {
  type BoxOffice,
  MAX_ENTRY_BYTES,
  PRICE,
  RECENT,
  SEATS,
  version1,
  version2,
  version3,
  version3Broken,
  version3Held,
  version4,
  version5,
  version5Held,
} from "./box-office.js";
import { PipelineCoverage } from "./pipeline-coverage.js";

type Machine = DefinedMachine<BoxOffice>;

const HANDLER_MICROS = 150_000;

/** The first definition, and those that are deployed over it. */
const HISTORIES = [
  [version1, version2, version3Broken, version3],
  [version1, version3, version4, version5],
  [version2, version3Held, version3, version5Held, version5],
] as const;

/** Ticket numbers are consecutive, and every release counts the takings in its own unit. The other operations have other keys, and any result. */
const tickets: Model<number> = {
  name: "tickets",
  init: () => 0,
  identity: (count) => count,
  step(count, { key, f, output, return: end }) {
    if (key !== "tickets") return count;
    const next = f === "ticket" ? count + 1 : count;
    return end === null || output === next ? next : null;
  },
};

/** Accepts the CommandError that the operation is expected to cause. */
function failing(operation: WriteOperation, expected: RegExp): WriteOperation {
  const answer = (result: Uint8Array): unknown => {
    try {
      return operation.answer?.(result);
    } catch (error) {
      if (error instanceof CommandError && expected.test(error.message)) return "failed";
      throw error;
    }
  };
  return { ...operation, answer };
}

/** A command that version 1 lacks. */
function newCommand(random: SeededRandom): WriteOperation {
  const choice = random.below(11);
  if (choice === 10)
    return failing(version2.operation("echo", MAX_ENTRY_BYTES - random.below(100)), /has no command|maxEntryBytes/);
  if (choice < 6) return failing(version2.operation("remind", random.pick([5, 200, 1500]) ?? 0), /has no command/);
  if (choice < 9) return failing(version2.operation("cancel"), /has no command/);
  return failing(version2.operation("fail", random.pick([0, MAX_ENTRY_BYTES]) ?? 0), /has no command|a bug|maxEntryBytes/);
}

function operation(random: SeededRandom, customer: number, release: unknown): ClientOperation<Machine> {
  const choice = random.below(release === version1 ? 10 : 14);
  const seat = random.below(SEATS);
  const unit = (state: BoxOffice): number =>
    release === version1 || release === version2 || (release === version3Held && state.prices === undefined) ? 1 : 100;
  if (choice < 2)
    return { f: "count", key: "tickets", query: (machine) => machine.read((state) => state.takings / unit(state) / PRICE) };
  if (choice < 3)
    return { f: "show", key: seat, query: (machine) => machine.read(({ edition, seats }) => [edition, seats.get(seat)]) };
  if (choice < 5) return { ...version1.operation("ticket"), key: "tickets" };
  // A key of its own keeps the search for a linearization short.
  if (choice < 8) return { ...version1.operation("book", seat, customer), key: customer };
  return { ...(choice < 10 ? version1.operation("release", seat) : newCommand(random)), key: customer };
}

function violation(machine: Machine): string | null {
  const { seats, booked, released, reminders, prices, limits, recent, takings, tickets: sold } = machine.state;
  const { stateVersion = 0, timers = 0 } = executorOf(machine)?.status() ?? {};
  if (takings !== sold * PRICE * (stateVersion >= 3 ? 100 : 1))
    return `${sold} tickets have made ${takings} in version ${stateVersion}`;
  if (booked - released !== seats.size) return `${booked} bookings and ${released} releases leave ${seats.size} seats taken`;
  const isWrong = recent.some(({ ticket, followers }, at) => followers !== recent.length - 1 - at || ticket + followers !== sold);
  if (isWrong || recent.length !== Math.min(RECENT, sold)) return `the last of ${sold} tickets are ${JSON.stringify(recent)}`;
  if (timers !== (reminders?.pending.size ?? 0)) return `${reminders?.pending.size} reminders have ${timers} timers`;
  if (stateVersion > 0 && Math.min(3, stateVersion) !== 1 + [reminders, prices].filter(Boolean).length)
    return `the state does not have the shape of version ${stateVersion}`;
  if (stateVersion >= 5 !== (limits !== undefined) && stateVersion > 0) return `version ${stateVersion} has the wrong limits`;
  return reminders?.mistakes[0] ?? null;
}

export interface Run {
  readonly plan: Plan;
  readonly workload: Workload<Machine, number>;
  readonly pipelines: PipelineCoverage;
  /** What the run has reached so far. */
  readonly reached: { stateVersion: number; fired: number; canceled: number; pending: number; handled: Map<number, number> };
}

/** The plan of a seed, and a workload for one run of it. */
export function runOf(seed: number): Run {
  const drawn = drawPlan(seed, { slowNetworks: true });
  const [stateMachine, ...deploys] = HISTORIES[seed % HISTORIES.length] ?? HISTORIES[0];
  const reached: Run["reached"] = { stateVersion: 0, fired: 0, canceled: 0, pending: 0, handled: new Map() };
  const pipelines = new PipelineCoverage();
  const workload: Run["workload"] = {
    name: "box-office",
    stateMachine: pipelines.observed(stateMachine),
    deploys: deploys.map((each) => pipelines.observed(each)),
    model: tickets,
    operation(random, { number, deployed = 0 }) {
      return operation(random, number, [stateMachine, ...deploys][deployed]);
    },
    invariant(machine) {
      const { fired = 0, canceled = 0, pending } = machine.state.reminders ?? {};
      const timers = { fired, canceled, pending: pending?.size ?? 0 };
      // A removed member may replay its old log after the others have finished.
      if (changesOf(timers) > changesOf(reached)) Object.assign(reached, timers);
      reached.stateVersion = Math.max(reached.stateVersion, executorOf(machine)?.status().stateVersion ?? 0);
      return violation(machine);
    },
    program(node) {
      pipelines.nodes.set(node.node, node);
      handleEvents(node, reached.handled);
    },
    eventually: {
      what: "every timer fires, and every event is handled",
      holds: () => reached.pending === 0 && reached.handled.size === reached.fired,
    },
  };
  const { sessions } = drawn.clients;
  const clients = { ...drawn.clients, sessions: sessions && { ...sessions, hastyPerMille: 300 } };
  return {
    plan: { ...drawn, clients, options: { ...drawn.options, maxEntryBytes: MAX_ENTRY_BYTES } },
    workload,
    reached,
    pipelines,
  };
}

/** How often a timer was set, fired or canceled. This only grows along the log. */
function changesOf({ fired, canceled, pending }: Record<"fired" | "canceled" | "pending", number>): number {
  return 2 * (fired + canceled) + pending;
}

/** Does what `handle` does, without promises. `handled` maps each event's ID to its stamp, which together form its key. */
function handleEvents(node: SimulatedNode<Machine>, handled: Map<number, number>): void {
  node.clock.setTimer(node.clock.now() + HANDLER_MICROS, () => handleEvents(node, handled));
  if (node.status().role !== "leader" || (node.status().machine?.events ?? 0) === 0) return;
  const oldest = (machine: Machine) =>
    [...((machine as unknown as Applied).cellOf(undefined)?.events.items.values() ?? [])].slice(0, 20);
  node.query("stale", oldest, (events) => {
    for (const { id, stamp } of events) {
      if ((handled.get(id) ?? stamp) !== stamp) throw new Error(`the key of event ${id} has changed`);
      handled.set(id, stamp);
    }
    node.propose(encodeAcknowledgement(events.map(({ id }) => id)), () => undefined);
  });
}
