/** What becomes of one mutant: it does not compile, a tier kills it, or it survives them all. */
import { join } from "node:path";
import { type Finished, runCommand } from "./command.js";
import { reachedSources } from "./imports.js";
import type { Mutant } from "./mutant.js";
import { PACKAGE, ROOT } from "./paths.js";
import type { Sandbox } from "./sandbox.js";
import type { Tier, Verdict } from "./tiers.js";

const NEAREST = 12;

export type Fate =
  | ({ readonly kind: "killed"; readonly tier: string } & Verdict)
  | { readonly kind: "survived" }
  /** The edit is no program: it proves nothing. */
  | { readonly kind: "broken"; readonly reason: string };

export interface Result {
  readonly id: string;
  readonly fate: Fate;
  readonly seconds: number;
}

export interface TierRun {
  readonly tier: Tier;
  readonly seeds: number;
  /** The sources that it runs; a mutant elsewhere it can't see. */
  readonly reached: ReadonlySet<string>;
  /** With the sources that each runs. */
  readonly entries: ReadonlyMap<string, ReadonlySet<string>>;
}

export function tierRun(tier: Tier, seeds: number | null): TierRun {
  const folder = join(ROOT, PACKAGE);
  const names = tier.entries(folder);
  const sources = join(folder, "src");
  const entries = new Map(names.map((name) => [name, reachedSources([join(folder, name)], sources)]));
  return {
    tier,
    seeds: tier.seeds === undefined ? 0 : (seeds ?? tier.seeds),
    reached: new Set([...entries.values()].flatMap((reached) => [...reached])),
    entries,
  };
}

export function runTier({ tier, seeds, entries }: TierRun, sandbox: Sandbox, some = [...entries.keys()]): Promise<Finished> {
  return runCommand(tier.command(sandbox, some, seeds), {
    cwd: sandbox.folder,
    // CI: a golden file that is missing fails, and is not written. The heap: a mutant that eats memory ends, not the machine.
    env: { CI: "1", TESTS: "all", NO_COLOR: "1", NODE_OPTIONS: "--max-old-space-size=1024", ...tier.env?.(seeds) },
    deadlineMs: tier.deadlineMs,
  });
}

/** `before`: what became of it the last time, if that is known. */
export async function judge(
  mutant: Mutant,
  runs: readonly TierRun[],
  sandbox: Sandbox,
  before: Fate | undefined,
): Promise<Result> {
  const started = process.hrtime.bigint();
  sandbox.plant(mutant);
  const fate = await fateOf(mutant, runs, sandbox, before);
  sandbox.restore();
  return { id: mutant.id, fate, seconds: Number(process.hrtime.bigint() - started) / 1e9 };
}

async function fateOf(mutant: Mutant, runs: readonly TierRun[], sandbox: Sandbox, before: Fate | undefined): Promise<Fate> {
  const compiled = await sandbox.compile();
  if (compiled.code !== 0) return { kind: "broken", reason: compiled.output.trim().split("\n")[0] ?? "it does not compile" };
  // What noticed it the last time most often does so again, and takes seconds where all tiers before it take minutes.
  const known = before?.kind === "killed" ? before : null;
  const last = runs.find(({ tier }) => tier.name === known?.tier);
  if (known !== null && last !== undefined && (known.entry === undefined || last.entries.has(known.entry))) {
    const fate = await fateIn(last, sandbox, known.entry === undefined ? undefined : [known.entry]);
    if (fate !== null) return fate;
  }
  for (const run of runs) {
    if (!run.reached.has(mutant.file) || run.tier.files?.test(mutant.file) === false) continue;
    for (const entries of inOrder(run, mutant.file)) {
      const fate = await fateIn(run, sandbox, entries);
      if (fate !== null) return fate;
    }
  }
  return { kind: "survived" };
}

/** The tests that run this source. First those that run little else: they are quick, and most often one of them notices. */
function inOrder({ tier, entries }: TierRun, file: string): (string[] | undefined)[] {
  if (!tier.entriesAreTests) return [undefined];
  const reaching = [...entries]
    .filter(([, sources]) => sources.has(file))
    .sort(([, a], [, b]) => a.size - b.size)
    .map(([entry]) => entry);
  return [reaching.slice(0, NEAREST), reaching.slice(NEAREST)];
}

/** Null: these tests did not notice it. */
async function fateIn(run: TierRun, sandbox: Sandbox, entries?: string[]): Promise<Fate | null> {
  if (entries?.length === 0) return null;
  const finished = await runTier(run, sandbox, entries);
  if (finished.code === 0) return null;
  const { name } = run.tier;
  if (finished.late)
    return { kind: "killed", tier: name, seeds: null, reason: "it hung: the deadline that only a hang reaches passed" };
  return { kind: "killed", tier: name, ...run.tier.verdict(finished, sandbox) };
}
