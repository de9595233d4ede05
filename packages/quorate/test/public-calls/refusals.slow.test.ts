/**
 * Passes a misspelled key and values of the wrong type to every public call. The cases are generated from the API reference, so a
 * new call or option cannot be missed.
 */
import { inspect } from "node:util";
import { describe, expect, test } from "vitest";
import { type Call, callsOf, type Kind, type Parameter, type Shape } from "./declarations.js";
import { SUBJECTS, type Subject } from "./subjects.js";

const CALLS = ["raft", "quorate", "raft-testing", "quorate-testing", "raft-check", "raft-sim"].flatMap(callsOf);

const EXEMPT = new Set([
  // Only a host calls it.
  "raft KindHooks",
  // The program implements these, and the library calls them.
  ...["MachineCodec", "AbortSignalLike", "NodeLogger", "StateMachine", "DurableStorage", "StateRewrite"].map(
    (name) => `raft ${name}`,
  ),
  ...["quorate Codec", "quorate Logger", "quorate MessageLogger", "raft-check Model", "raft-sim Observer"],
  // These run inside a command, a query or `apply`, where an error fails that function (../../../raft/test/machine).
  ...["raft CommandContext", "raft RepairContext", "raft DefinedMachine", "raft.withChecksums", "raft.plainCopy"],
  // These have no options, and only compute a result from what the library has returned.
  ...["raft StructuredError", "raft-check.explain", "raft-sim SeededRandom", "raft-sim SimulatedNode"],
  ...["runPlan", "explainPlan", "printTrace", "parseTrace"].map((name) => `raft-sim.${name}`),
  ...["raft-sim TracedRaft", "raft-sim Reference"],
]);

/** A value is wrong wherever its kind is not allowed. Those without a kind are wrong unless any value is. */
const VALUES: readonly (readonly [value: unknown, kind?: Kind])[] = [
  ["5s", "string"],
  [42, "number"],
  [true, "boolean"],
  [() => undefined, "function"],
  [Number.NaN],
  [Symbol("wrong")],
  [[Symbol("wrong")]],
  [new Map([["key", 1]])],
  [Promise.resolve({})],
];

interface Mistake {
  readonly value: unknown;
  /** A pattern that the message must match. */
  readonly named?: string;
}

function mistakesFor({ kinds, fields }: Shape, valid: unknown, name?: string, depth = 0): Mistake[] {
  if (kinds.has("any")) return [];
  // A lock's `value` converts a number, such as a process ID.
  const wrong = VALUES.filter(([, kind]) => kind === undefined || !(kinds.has(kind) || (name === "value" && kind === "number")));
  const mistakes: Mistake[] = wrong.map(([value]) => ({ value, ...(name !== undefined && depth === 1 && { named: name }) }));
  if (depth > 2) return mistakes;
  const base = typeof valid === "object" ? (valid as Record<string, unknown>) : {};
  for (const [key, shape] of fields) {
    mistakes.push({ value: { ...base, [key]: undefined, [`${key}z`]: 1 }, named: `${key}z.*\\b${key}\\b` });
    for (const inner of mistakesFor(shape(), base[key], key, depth + 1))
      mistakes.push({ ...inner, value: { ...base, [key]: inner.value } });
  }
  return mistakes;
}

/** An iterator reports a mistake when it is first read. Resolves with the error, or with null if the call was accepted. */
async function errorOf({ target, within }: Subject, name: string, args: readonly unknown[], isValid = false): Promise<unknown> {
  const call = async (object: object): Promise<unknown> => {
    try {
      const method = Reflect.get(object, name) as (
        ...args: readonly unknown[]
      ) => Promise<(AsyncGenerator & Partial<AsyncDisposable>) | undefined>;
      const result = await method.call(object, ...args);
      if (typeof result?.next === "function") await (isValid ? result.return(undefined) : result.next());
      else await result?.[Symbol.asyncDispose]?.();
      return null;
    } catch (error) {
      return error;
    }
  };
  return await (within?.(call) ?? call(target));
}

function isRefusal(owner: string, error: unknown): error is Error {
  // The checker is independent of the library's errors.
  if (owner === "raft-check") return error instanceof Error;
  const { code, outcome } = Object(error) as Record<string, unknown>;
  return code === "invalidArgument" && outcome === "not-executed";
}

function validArguments({ samples }: Subject, call: Call, parameters: readonly Parameter[]): unknown[] {
  return parameters.map(({ name, isOptional, shape }) => {
    const sample = samples[`${call.name}.${name}`] ?? samples[name];
    expect(sample !== undefined || isOptional || name === "options", `${name} needs a sample`).toBe(true);
    return shape.fields.has("timeoutMs") ? { timeoutMs: 500, ...(sample as object) } : sample;
  });
}

function* casesOf(subject: Subject, call: Call): Generator<Mistake & { readonly args: readonly unknown[] }> {
  for (const parameters of call.overloads) {
    const valid = validArguments(subject, call, parameters);
    for (const [at, { shape, isOptional }] of parameters.entries()) {
      // A value that another overload takes in this position is not wrong.
      const kinds = new Set(call.overloads.flatMap((other) => [...(other[at]?.shape.kinds ?? [])]));
      const isRequired = call.overloads.every((other) => other[at]?.isOptional === false);
      const missing =
        isRequired && !isOptional && !kinds.has("any") && !kinds.has("absent") ? [{ value: undefined }, { value: null }] : [];
      for (const mistake of [...mistakesFor({ ...shape, kinds }, valid[at]), ...missing])
        yield { ...mistake, args: valid.with(at, mistake.value) };
    }
  }
}

const tested = CALLS.filter(({ owner, name }) => !EXEMPT.has(owner) && !EXEMPT.has(`${owner}.${name}`));

test("every documented type with calls has a subject", () => {
  expect([...new Set(tested.map(({ owner }) => owner))].sort()).toEqual(Object.keys(SUBJECTS).sort());
});

describe.each(Object.entries(SUBJECTS))("%s", (owner, open) => {
  test.each(tested.filter((call) => call.owner === owner))("$name refuses each mistake, and changes nothing", async (call) => {
    const subject = await open();
    const before = await subject.state();
    const problems: string[] = [];
    const messages = new Set<string>();
    for (const { value, named = "", args } of casesOf(subject, call)) {
      const error = await errorOf(subject, call.name, args);
      if (isRefusal(owner, error) && new RegExp(named).test(error.message)) messages.add(error.message);
      else
        problems.push(
          `${inspect(value, { breakLength: 1000 })}, argument ${args.indexOf(value)}: ${error === null ? "accepted" : (error as Error).message}`,
        );
    }
    expect(problems).toEqual([]);
    expect(await subject.state()).toEqual(before);
    // Otherwise a fault in the samples could have caused the refusals.
    const control = await errorOf(subject, call.name, validArguments(subject, call, call.overloads[0] ?? []), true);
    expect(messages).not.toContain((control as Error | null)?.message);
  });
});
