/**
 * Collects what a failure report says about the state machine: the commands that led to the failure, and where the members' states
 * first differed. The checks compare only checksums, so this runs only when a failing plan is replayed to explain it.
 */
import type { Index, Micros } from "../../core/types.js";
import { executorOf } from "../../runtime/api/executor.js";
import type { Slots } from "../../runtime/api/slots.js";
import type { StateMachine } from "../../runtime/api/state-machine.js";
import { isAhead, slotsOf } from "../checks/checked-executor.js";
import { OWN_OPERATION } from "../checks/numbering.js";
import type { WriteOperation } from "../workloads/workload.js";
import { copyState, differences, type StateCopy, valueText } from "./state-diff.js";

/** States of up to this many values are compared after every batch. Larger ones are compared when snapshots are. */
const MAX_SMALL_STATE = 2000;
const MAX_STATE = 200_000;
/** The oldest copies are dropped beyond this many values in total. */
const MAX_KEPT_VALUES = 1_000_000;
const MAX_DIFFERENCES = 2;
const MAX_LISTED_COMMANDS = 1000;
const LAST_COMMANDS = 3;

/** A command that a node is about to apply. */
export interface Step {
  readonly index: Index;
  /** Several if they share a batch entry. */
  readonly operations: readonly number[];
  readonly command: Uint8Array;
}

interface SeenStep extends Step {
  readonly name: string;
  readonly at: Micros;
  /** Null until `apply` has returned. */
  result: Uint8Array | null;
  slots?: Slots | null;
}

export interface EvidenceLine {
  readonly at: Micros;
  readonly text: string;
}

export class Evidence {
  /** The operation that the complaint is about, if any. */
  blamed: number | null = null;
  readonly #now: () => Micros;
  readonly #operations = new Map<number, Omit<WriteOperation, "command">>();
  /** Each command as its first node applied it, in the order that all nodes share. */
  readonly #steps: SeenStep[] = [];
  /** The latest batch of any node, and the position of its first command. */
  #batch: { readonly position: number; readonly steps: readonly SeenStep[] } = { position: 0, steps: [] };
  readonly #copies = new Map<number, StateCopy & { readonly name: string }>();
  #keptValues = 0;
  #isLarge = false;
  /** The first difference in each top-level field of the state. */
  readonly #differences = new Map<string, EvidenceLine & { readonly position: number }>();

  constructor(now: () => Micros) {
    this.#now = now;
  }

  asked(operation: number, write: Omit<WriteOperation, "command">): void {
    this.#operations.set(operation, write);
  }

  /** Called before `apply`, which may throw. */
  applying(name: string, position: number, steps: readonly Step[]): void {
    const at = this.#now();
    this.#batch = { position, steps: steps.map((step) => ({ ...step, name, at, result: null })) };
    for (const [offset, step] of this.#batch.steps.entries()) this.#steps[position + offset] ??= step;
  }

  applied(name: string, machine: StateMachine, results: readonly (Uint8Array | undefined)[]): void {
    const { position, steps } = this.#batch;
    for (const [offset, step] of steps.entries()) {
      step.result = results[offset]?.slice() ?? new Uint8Array();
      step.slots = slotsOf(machine, step.result);
    }
    if (!this.#isLarge) this.sawState(name, position + steps.length, machine);
  }

  /** Compares a node's state with the first state that was seen after the same number of commands. */
  sawState(name: string, position: number, machine: StateMachine): void {
    if (isAhead(executorOf(machine))) return;
    const [root, state] = "state" in machine ? ["state", machine.state] : ["machine", machine];
    const copy = copyState(state, MAX_STATE);
    this.#isLarge = copy === null || copy.size > MAX_SMALL_STATE;
    if (copy === null) return;
    const known = this.#copies.get(position);
    if (known === undefined) return this.#keep(position, { ...copy, name });
    const index = this.#steps[position - 1]?.index ?? 0;
    for (const [field, { path, one, other }] of differences(root, copy.value, known.value)) {
      if (this.#differences.has(field) || this.#differences.size >= MAX_DIFFERENCES) continue;
      const where = known.name === name ? `was ${other} there before` : `${other} on ${known.name}`;
      const text = `after index ${index}, ${path} is ${one} on ${name}, but ${where}`;
      this.#differences.set(field, { at: this.#now(), text, position });
    }
  }

  #keep(position: number, copy: StateCopy & { readonly name: string }): void {
    this.#copies.set(position, copy);
    this.#keptValues += copy.size;
    for (const [oldest, { size }] of this.#copies) {
      if (this.#keptValues <= MAX_KEPT_VALUES) break;
      this.#copies.delete(oldest);
      this.#keptValues -= size;
    }
  }

  /** The last commands that were applied, oldest first. */
  get commands(): readonly string[] {
    return this.#steps.slice(-MAX_LISTED_COMMANDS).map((step) => `index ${step.index}: ${this.#callText(step)}`);
  }

  /** The lines that explain a failure. */
  lines(): readonly EvidenceLine[] {
    const { position, steps } = this.#batch;
    const named = this.blamed ?? Number.NaN;
    const isNamed = ({ operations }: Step): boolean => operations.includes(named);
    // If two nodes disagree about an operation, show both results.
    const blamed = [steps.find(isNamed), this.#steps.find(isNamed)];
    const [divergence] = this.#differences.values();
    // A failure that did not follow an apply, such as a second leader, has nothing to do with the latest commands.
    const isRelated = steps[0]?.at === this.#now() || steps[0]?.result === null;
    const latest = isRelated ? [...this.#steps.slice(0, position), ...steps].reverse() : [];
    const related = divergence === undefined ? [...blamed, ...latest] : [...blamed, this.#steps[divergence.position - 1]];
    const lines = [...new Set(related)]
      .filter((step) => step !== undefined)
      .slice(0, LAST_COMMANDS)
      .sort((one, other) => one.index - other.index)
      .map((step) => ({
        at: step.at,
        text: `${step.name} applies operation ${step.operations.join(", ")} at index ${step.index}: ${this.#callText(step)}`,
      }));
    const unapplied = blamed[1] === undefined ? this.#operations.get(named) : undefined;
    if (unapplied !== undefined) lines.push({ at: this.#now(), text: `operation ${named} is ${operationText(unapplied)}` });
    return [...lines, ...this.#differences.values()];
  }

  #callText({ operations, command, result, slots }: SeenStep): string {
    return operations.map((operation, slot) => this.#slotText(operation, command, slots?.resultAt(slot) ?? result)).join("; ");
  }

  #slotText(operation: number, command: Uint8Array, result: Uint8Array | null): string {
    const write = this.#operations.get(operation);
    if (operation === OWN_OPERATION) return "a timer, a migration or the initial state";
    const call = write === undefined ? valueText(command) : operationText(write);
    if (result === null || result.length === 0) return call;
    try {
      return `${call} returns ${valueText(write?.answer === undefined ? result : write.answer(result))}`;
    } catch (error) {
      return `${call} throws ${valueText(error instanceof Error ? error.message : error)}`;
    }
  }
}

/** Writes an operation as a call, with its key as the first argument. */
export function operationText({ f, key = null, input }: Pick<WriteOperation, "f" | "key" | "input">): string {
  const args: readonly unknown[] = Array.isArray(input) ? input : input === undefined ? [] : [input];
  return `${f}(${[...(key === null ? [] : [key]), ...args].map((value) => valueText(value)).join(", ")})`;
}
