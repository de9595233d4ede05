export function entriesText({ first, last }: { readonly first: number; readonly last: number }): string {
  return first === last ? `entry ${first}` : `entries ${first} to ${last}`;
}

/**
 * Thrown when an offline operation cannot proceed with the given data. Nothing was modified. The message gives the reason and the
 * remedy.
 */
export class Refusal extends Error {
  override readonly name = "Refusal";
}
