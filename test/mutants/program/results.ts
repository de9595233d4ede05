/** results.json: what kills each seeded bug, by the last run that was asked to write it. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Result } from "./judge.js";
import type { Mutant } from "./mutant.js";
import { ROOT } from "./paths.js";

const PATH = join(ROOT, "test/mutants/results.json");

/** Null: it survives. */
type Stored = Readonly<Record<string, { readonly tier: string; readonly seeds?: number; readonly entry?: string } | null>>;

/** The reasons and the times of a run are not kept. */
export function readResults(): ReadonlyMap<string, Result> {
  const stored = JSON.parse(readFileSync(PATH, "utf8")) as Stored;
  return new Map(
    Object.entries(stored).map(([id, by]) => {
      const killed = { kind: "killed", tier: "", seeds: null, reason: "", ...by } as const;
      return [id, { id, seconds: 0, fate: by === null ? { kind: "survived" } : killed }];
    }),
  );
}

/** In the order of the table; what is not in it any more is left out. */
export function writeResults(results: ReadonlyMap<string, Result>, mutants: readonly Mutant[]): void {
  const stored: Record<string, Stored[string]> = {};
  for (const { id } of mutants) {
    const fate = results.get(id)?.fate;
    if (fate === undefined) continue;
    stored[id] = fate.kind === "killed" ? storedOf(fate) : null;
  }
  writeFileSync(PATH, `${JSON.stringify(stored, null, 2)}\n`);
}

function storedOf({ tier, seeds, entry }: Extract<Result["fate"], { readonly kind: "killed" }>): Stored[string] {
  return { tier, ...(seeds === null ? {} : { seeds }), ...(entry === undefined ? {} : { entry }) };
}
