/** Checks of the positional arguments of the store's methods. Each throws a StoreError with code `invalidArgument`. */
import type { Method } from "./call-options.js";
import { describeValue, invalid } from "./errors.js";
import { hasLoneSurrogate, LONE_SURROGATE } from "./lone-surrogates.js";

export function invalidArgument(method: string, what: string, given: unknown, remedy: string): Error {
  return invalid(`${method} was given the ${what} ${describeValue(given)}: ${remedy}`);
}

/** A prefix may be empty, unlike a key or a name. */
export function checkText(method: string, what: "key" | "name" | "prefix", given: unknown): void {
  if (typeof given !== "string" || (given === "" && what !== "prefix"))
    throw invalidArgument(method, what, given, what === "prefix" ? "pass a string" : "pass a non-empty string");
  if (hasLoneSurrogate(given))
    throw invalidArgument(method, what, given, `it ${LONE_SURROGATE}, which reaches what is already stored under that ${what}`);
}

export function checkKeys(method: string, keys: unknown): void {
  if (typeof keys === "string") return checkText(method, keys === "" || keys.endsWith("/") ? "prefix" : "key", keys);
  // Any other property would be an option in the wrong place, such as `limit`.
  const isSelector = typeof keys === "object" && keys !== null && "prefix" in keys;
  if (!isSelector || Object.entries(keys).some(([name, value]) => name !== "prefix" && value !== undefined))
    throw invalidArgument(method, "keys", keys, 'pass a key, a prefix that ends in "/", or { prefix } with no other property');
  checkText(method, "prefix", keys.prefix);
}

/** Checks the first argument of a method of the store, if that is a key, a name or a selection of keys. */
export function checkTarget(method: Method, target: unknown): void {
  switch (method) {
    case "get":
    case "entry":
    case "put":
    case "compareAndSwap":
    case "increment":
    case "delete":
      return checkText(method, "key", target);
    case "list":
    case "scan":
    case "deleteAll":
    case "watch":
    case "mirror":
      return checkKeys(method, target);
    case "locks":
      return checkText(method, "prefix", target);
    case "transact":
    case "revision":
    case "lease":
    case "jobs":
    case "jobMetrics":
      return;
    default:
      return checkText(method, "name", target);
  }
}

export function checkFunction(method: string, work: unknown): void {
  if (typeof work !== "function") throw invalid(`${method} was given ${describeValue(work)} to run: pass a function`);
}
