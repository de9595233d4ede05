/** Checks of the positional arguments of the store's methods. */
import { describeValue, invalid } from "./errors.js";
import type { Log } from "./log.js";
import { hasLoneSurrogate, warnOfLoneSurrogate } from "./lone-surrogates.js";

/** Warns if the key, name or prefix that a method was given changes when it is encoded. */
export function checkEncoding(log: Log, method: string, given: string | { readonly prefix: string } | null): void {
  const text = typeof given === "object" ? given?.prefix : given;
  if (hasLoneSurrogate(text)) warnOfLoneSurrogate(log, method, `${method} was given ${describeValue(text)}, which`);
}

export function checkName(method: string, name: unknown): asserts name is string {
  if (typeof name !== "string" || name === "")
    throw invalid(`${method} was given the name ${describeValue(name)}: pass a non-empty string`);
}
