/** `instanceof` recognizes an error from another copy of the package, and nothing else. */
import { expect, test } from "vitest";
import { matchAcrossCopies } from "../../src/core/error-identity.js";

/** Defines an error class, as each copy of the package does. */
function define(name: string) {
  class Failure extends Error {}
  matchAcrossCopies(Failure, name);
  return Failure;
}

const [Ours, Theirs, Unrelated] = [define("Example"), define("Example"), define("Unrelated")];

test("an error matches the class of the same name in every copy", () => {
  expect([Ours, Theirs, Unrelated].map((type) => new Ours() instanceof type)).toEqual([true, true, false]);
});

test.each<[unknown]>([[undefined], [null], ["text"], [new Error("plain")], [Object.create(null)]])(
  "%o does not match",
  (value) => {
    expect(value instanceof Ours).toBe(false);
  },
);

test("a subclass matches only its own instances", () => {
  class Special extends Ours {}
  expect([new Special() instanceof Special, new Special() instanceof Theirs]).toEqual([true, true]);
  expect(new Ours() instanceof Special).toBe(false);
});
