/** The range and default in each option's doc comment must match its validation. */
import { readFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { checkNodeOptions } from "../../src/runtime/api/options.js";
import type { RaftNodeOptions } from "../../src/runtime/index.js";

const OPTIONS: RaftNodeOptions = {
  id: "a",
  cluster: [{ name: "a", address: "h:1" }],
  directory: "d",
  stateMachine: () => {
    throw new Error("is never made here");
  },
};
const DECLARATIONS = readFileSync(new URL("../../src/runtime/api/node-options.ts", import.meta.url), "utf8");
const UNITS: Readonly<Record<string, number>> = { KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30, TiB: 2 ** 40 };

/** "64 KiB", "1 byte" or "1,000" as a number. */
function numberOf(text = ""): number {
  const [digits = "", unit = ""] = text.split(" ");
  return Number(digits.replaceAll(",", "")) * (UNITS[unit] ?? 1);
}

function documented(name: string): readonly number[] {
  const end = DECLARATIONS.indexOf(`  readonly ${name}?: number;`);
  const comment = DECLARATIONS.slice(DECLARATIONS.lastIndexOf("/**", end), end).replaceAll(/\s*\n\s*\*\s*/g, " ");
  const amount = "([\\d,]*\\d(?: (?:byte|[KMGT]iB))?)";
  const found = new RegExp(`${amount} to ${amount},? default ${amount}`).exec(comment);
  return found === null ? [] : found.slice(1).map(numberOf);
}

function checked(name: string): readonly number[] {
  try {
    checkNodeOptions({ ...OPTIONS, [name]: Number.NaN });
  } catch (error) {
    const found = /from (\d+) to (\d+) \(default (\d+)\)$/.exec(error instanceof Error ? error.message : "");
    if (found !== null) return found.slice(1).map(Number);
  }
  throw new Error(`${name} may be anything`);
}

describe("an option's documented range and default match the code", () => {
  const numbers = Object.entries(checkNodeOptions(OPTIONS)).filter(([, value]) => typeof value === "number");
  it.each(numbers.map(([name]) => name))("%s", (name) => expect(documented(name)).toEqual(checked(name)));
});
