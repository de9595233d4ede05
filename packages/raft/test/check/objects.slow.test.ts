/**
 * Checks every model except registers against histories that are linearizable by construction, and against all permutations of
 * small ones.
 */
import { describe, expect, test } from "vitest";
import { checkHistory, modelByName, type Operation } from "../../src/check/index.js";
import { SeededRandom } from "../../src/sim/ports/random.js";
import { bruteForce, isWitness } from "./brute-force.js";
import { historyOf, mutate } from "./clients.js";
import { OBJECTS, type TestObject } from "./objects.js";

function history(seed: number, subject: TestObject, operations: number, clients: number, openPerMille: number, few: boolean) {
  return historyOf(new SeededRandom(seed, 3), { operations, clients, openPerMille }, subject.simulate(few));
}

function smallHistory(seed: number, subject: TestObject): Operation[] {
  const openPerMille = seed % 9 === 0 ? 400 : seed % 3 === 0 ? 100 : 0;
  const operations = history(seed, subject, 4 + (seed % 3), 2 + (seed % 2), openPerMille, seed % 2 === 0);
  return seed % 6 === 0 ? operations : mutate(seed, operations, subject.otherAnswer);
}

describe.each(OBJECTS.map((subject, at) => ({ ...subject, at })))("$name ($at)", (subject) => {
  const model = modelByName(subject.name);
  const { simplify: _s, alike: _a, ...plain } = model;

  test("small histories get the same verdict as a brute-force search", () => {
    const counts = { linearizable: 0, not: 0, open: 0 };
    for (let seed = 1; seed <= 3000; seed += 1) {
      const operations = smallHistory(seed, subject);
      const expected = bruteForce(operations, subject.legal) ? "linearizable" : "not";
      counts[expected] += 1;
      if (operations.some((operation) => operation.return === null)) counts.open += 1;
      for (const [how, judge] of [["as it is", model] as const, ["plain", plain] as const]) {
        const { verdict, groups } = checkHistory(operations, judge);
        const order = groups[0]?.order ?? [];
        if (verdict === expected && (verdict === "not" || isWitness(order, operations, subject.legal))) continue;
        expect.fail(`seed ${seed}, ${how}: ${verdict} instead of ${expected}: ${JSON.stringify(operations, null, 1)}`);
      }
    }
    console.log(`${subject.name}: ${counts.linearizable} linearizable, ${counts.not} not, ${counts.open} with open operations`);
    for (const count of Object.values(counts)) expect(count).toBeGreaterThan(200);
  });

  test("long histories of a real object are linearizable, and the order found is legal", () => {
    for (let seed = 1; seed <= 40; seed += 1) {
      const few = seed % 2 === 0;
      // It is hard to tell which of two equal values came out of a queue, so there are few clients.
      const operations = history(seed, subject, 300, 2 + (seed % (few ? 3 : 7)), few ? 5 : (seed % 3) * 20, few);
      const { verdict, steps, groups } = checkHistory(operations, model, { maxSteps: 3_000_000 });
      expect(`seed ${seed}: ${verdict}, ${steps} steps`).toBe(`seed ${seed}: linearizable, ${steps} steps`);
      expect(isWitness(groups[0]?.order ?? [], operations, subject.legal)).toBe(true);
    }
  });
});
