/** The resource of the simulated locks notices tokens that do not grow; nothing in the store gives such, not even with a bug in it. */
import { expect, it } from "vitest";
import { GuardedResource } from "./guarded-resource.js";

/** What it says when holders 1, 2 and 3 come with these tokens, one after the other. */
function complaintsAbout(tokens: readonly number[]): string[] {
  const complaints: string[] = [];
  const resource = new GuardedResource([1n, 2n, 3n], (text) => complaints.push(text));
  for (const [place, token] of tokens.entries()) {
    resource.send({ token, lease: BigInt(place + 1), arrivesAtMs: place });
    resource.work(place);
  }
  return complaints;
}

it("the guarded resource detects a fencing token below the previous holder's", () => {
  expect(complaintsAbout([5, 7, 9])).toEqual([]);
  expect(complaintsAbout([5, 9, 7])).toEqual([expect.stringContaining("refused token 7 of its holder")]);
});
