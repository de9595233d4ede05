/**
 * Validates the `stateMachine` factory and its result when the node opens. Otherwise, a missing `snapshot` or `restore` method
 * would surface only after thousands of entries, and on all nodes at about the same time.
 */
import { errorMessage } from "../../core/error-message.js";
import { RaftError } from "./errors.js";
import { executorOf } from "./executor.js";
import { classOf, invalid, shown } from "./given-options.js";
import type { StateMachine } from "./state-machine.js";

const METHODS = ["apply", "snapshot", "restore"] as const;

const REASON = "the node creates a new instance at each start and for each snapshot that it receives";

export const INSTANCE_IN_USE =
  "the function stateMachine returned an instance that is already in use, so two states would be mixed: return a new instance from every call, as in () => new Counter(), and access the state through node.read";

export function checkFactory(given: unknown): void {
  if (typeof given === "function") {
    if (isClass(given))
      throw invalid(`stateMachine is the class ${given.name}: write () => new ${given.name}(), because ${REASON}`);
    return;
  }
  const name = typeof given === "object" && given !== null ? classOf(given) : null;
  const remedy = `write () => new ${name ?? "Counter"}(), a function that creates an empty state machine, because ${REASON}`;
  throw invalid(`stateMachine is ${given === undefined ? "missing" : shown(given)}: ${remedy}`);
}

/** Also detects a class that was transpiled to a plain function, by the `apply` method on its prototype. */
function isClass(given: { readonly prototype?: unknown }): boolean {
  const prototype = given.prototype as { readonly apply?: unknown } | undefined;
  return /^class\b/.test(Function.prototype.toString.call(given)) || typeof prototype?.apply === "function";
}

/** Calls the factory and checks that the result is a state machine. */
export function createMachine<Machine>(make: () => Machine): Machine {
  let machine: Machine;
  try {
    machine = make();
  } catch (error) {
    const message = `the function stateMachine threw: ${errorMessage(error)}`;
    throw new RaftError("failed", message, { outcome: "not-executed", retry: "never", cause: error });
  }
  if (typeof machine !== "object" || machine === null)
    throw invalid(`the function stateMachine returned ${shown(machine)}: it must return the state machine`);
  if ("then" in machine)
    throw invalid(
      "the function stateMachine returned a promise: it must return the state machine itself; finish any asynchronous setup before opening the node",
    );
  const missing = METHODS.filter((name) => typeof (machine as { readonly [Name in typeof name]?: unknown })[name] !== "function");
  if (missing.length > 0)
    throw invalid(
      `the state machine is ${shown(machine)} without ${missing.join(" and ")}: it needs the methods ${METHODS.join(", ")}`,
    );
  return machine;
}

/** A versioned machine's entries have a header, and must be able to hold an error message. */
const MIN_VERSIONED_ENTRY_BYTES = 1024;

export function checkEntryLimit<Machine extends StateMachine>(machine: Machine, maxEntryBytes: number): Machine {
  if (executorOf(machine) == null || maxEntryBytes >= MIN_VERSIONED_ENTRY_BYTES) return machine;
  throw invalid(`maxEntryBytes is ${maxEntryBytes}: a versioned state machine needs at least ${MIN_VERSIONED_ENTRY_BYTES}`);
}
