/**
 * Recognizes plain data from another realm, which has that realm's prototypes. Jest runs each test in a realm of its own, so there,
 * the results of `structuredClone` and `response.json()` are foreign.
 */
import { types } from "node:util";

let isRefused = false;

/** Runs a classic command. Earlier releases refused the foreign data that it creates, and a replay must have the same outcome. */
export function refusingForeignData<Result>(command: () => Result): Result {
  const before = isRefused;
  isRefused = true;
  try {
    return command();
  } finally {
    isRefused = before;
  }
}

/** Returns a shallow copy of foreign plain data in this realm, and any other value unchanged. */
export function localized<Value>(value: Value): Value {
  if (typeof value !== "object" || value === null || value instanceof Object || isRefused) return value;
  const classes = classesOf(value);
  if (classes === "Date Object" && types.isDate(value)) return new Date(value) as Value;
  if (classes === "Uint8Array TypedArray Object" && types.isUint8Array(value)) return new Uint8Array(value) as Value;
  const copy = containerFor(value, classes);
  // Holes and stray properties are kept, so that they are reported like those of a local container.
  return copy === null ? value : (Object.defineProperties(copy, Object.getOwnPropertyDescriptors(value)) as Value);
}

function containerFor(value: object, classes: string): object | null {
  if (classes === "Array Object" && Array.isArray(value)) return [];
  if (classes === "Map Object" && types.isMap(value)) return new Map(value);
  if (classes === "Set Object" && types.isSet(value)) return new Set(value);
  return classes === "Object" ? {} : null;
}

/** Names the classes along the chain of prototypes. A subclass has a longer chain, whatever its name. */
function classesOf(value: object): string {
  const names: string[] = [];
  for (let prototype = Reflect.getPrototypeOf(value); prototype !== null; prototype = Reflect.getPrototypeOf(prototype)) {
    const { constructor: Class } = prototype;
    names.push(typeof Class === "function" && Class.prototype === prototype ? Class.name : "?");
  }
  return names.join(" ");
}
