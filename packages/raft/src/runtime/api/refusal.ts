import { matchAcrossCopies } from "../../core/error-identity.js";
import { StructuredError } from "./structured-error.js";

export function entriesText({ first, last }: { readonly first: number; readonly last: number }): string {
  return first === last ? `entry ${first}` : `entries ${first} to ${last}`;
}

/**
 * Thrown when an offline operation cannot proceed with the given data. Nothing was modified. The message gives the reason and the
 * remedy.
 */
export class Refusal extends StructuredError {
  override readonly name = "Refusal";
}
matchAcrossCopies(Refusal, "Refusal");

/** A refusal whose message starts with the option's name, and continues with `problem`. */
export function refusalOf(option: string, value: unknown, problem: string): Refusal {
  return new Refusal((name) => `${name(option)} ${problem}`, { reason: "invalidValue", option, value });
}
