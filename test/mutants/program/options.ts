/** The command line, and which mutants it means. */
import { spawnSync } from "node:child_process";
import { parseArgs } from "node:util";
import type { Mutant, StoreMutant } from "./mutant.js";
import { ROOT } from "./paths.js";
import { leavingOutGolden, TIERS, type Tier } from "./tiers.js";

export const USAGE = `npm run test:mutants -- [options]

  --store          the watch, lease and lock mutants of packages/quorate instead of the library's;
                   goes with --only, --rotate and --compile, and plants one at a time
  --only ID,ID     these mutants
  --rotate K       K mutants, drawn by the hash of the commit (or the day, where there is none): a few for every change
  --tier NAME,…    only these tiers: ${TIERS.map(({ name }) => name).join(", ")}
  --seeds N        seeds of each tier that has seeds
  --without-golden leave the golden scripts out: which rules do only they guard?
  --workers N      how many at a time, default 2
  --compile        run no tests: whether each is still a program, as after a change of many sources
  --checked        the correct build has just passed these tiers, as after npm test: it is not run again
  --resume         go on with a run that was ended: what is known of the very same sources is not run again
  --update-docs    put what is found into results.json and docs/internals/mutants.md; other results stay as they are
  --summarise      run nothing: write docs/internals/mutants.md from results.json, as after a merge
`;

export interface Options {
  readonly mutants: readonly Mutant[];
  readonly tiers: readonly Tier[];
  readonly seeds: number | null;
  readonly withoutGolden: boolean;
  readonly workers: number;
  readonly checked: boolean;
  readonly resume: boolean;
  readonly updateDocs: boolean;
  readonly summarise: boolean;
}

export interface StoreOptions {
  readonly mutants: readonly StoreMutant[];
  readonly compile: boolean;
}

/** Parses a command line that contains `--store`. Throws if it is invalid. */
export function readStoreOptions(arguments_: readonly string[], table: readonly StoreMutant[]): StoreOptions {
  const { values } = parseArgs({
    args: [...arguments_],
    options: {
      store: { type: "boolean" },
      only: { type: "string" },
      rotate: { type: "string" },
      compile: { type: "boolean", default: false },
    },
  });
  const { only, rotate, compile } = values;
  if (only !== undefined && rotate !== undefined) throw new Error("--only and --rotate exclude each other");
  const quick = table.filter(({ isSlow }) => isSlow !== true);
  if (rotate !== undefined) return { mutants: draw(quick, whole("--rotate", rotate, quick.length), changing()), compile };
  return { mutants: only === undefined ? table : listed("--only", only, table, ({ id }) => id), compile };
}

/** Throws with the reason when the command line can't be meant. */
export function readOptions(arguments_: readonly string[], table: readonly Mutant[]): Options {
  const { values } = parseArgs({
    args: [...arguments_],
    options: {
      only: { type: "string" },
      rotate: { type: "string" },
      tier: { type: "string" },
      seeds: { type: "string" },
      "without-golden": { type: "boolean", default: false },
      workers: { type: "string", default: "2" },
      compile: { type: "boolean", default: false },
      checked: { type: "boolean", default: false },
      resume: { type: "boolean", default: false },
      "update-docs": { type: "boolean", default: false },
      summarise: { type: "boolean", default: false },
    },
  });
  const { only, rotate, tier, "without-golden": withoutGolden } = values;
  if (only !== undefined && rotate !== undefined) throw new Error("--only and --rotate exclude each other");
  if (values["update-docs"] && (withoutGolden || [tier, values.seeds].some((value) => value !== undefined)))
    throw new Error("--update-docs is for all tiers with their own seeds");
  if (values["update-docs"] && values.checked) throw new Error("--update-docs looks for itself whether the correct build passes");
  const named = only === undefined ? table : listed("--only", only, table, (mutant) => mutant.id);
  if (values.compile && (tier !== undefined || values["update-docs"]))
    throw new Error("--compile goes with no tiers and no page");
  const tiers = tier === undefined ? TIERS : listed("--tier", tier, TIERS, ({ name }) => name);
  return {
    mutants: rotate === undefined ? named : draw(table, whole("--rotate", rotate, table.length), changing()),
    tiers: values.compile ? [] : withoutGolden ? tiers.map(leavingOutGolden) : tiers,
    withoutGolden,
    seeds: values.seeds === undefined ? null : whole("--seeds", values.seeds, 1_000_000),
    workers: whole("--workers", values.workers, 64),
    checked: values.checked || values.compile,
    resume: values.resume,
    updateDocs: values["update-docs"],
    summarise: values.summarise,
  };
}

function whole(option: string, text: string, most: number): number {
  const value = /^[1-9]\d*$/.test(text) ? Number(text) : Number.NaN;
  if (!(value <= most)) throw new Error(`${option} is "${text}": give a whole number from 1 to ${most}`);
  return value;
}

function listed<T>(option: string, text: string, all: readonly T[], nameOf: (each: T) => string): readonly T[] {
  return text.split(",").map((name) => {
    const found = all.find((each) => nameOf(each) === name.trim());
    if (found === undefined) throw new Error(`${option}: there is no "${name.trim()}"`);
    return found;
  });
}

/** What is another one with every change: the commit, or without git the day. */
function changing(): number {
  const { status, stdout } = spawnSync("git", ["rev-parse", "HEAD"], { cwd: ROOT, encoding: "utf8" });
  if (status === 0) return Number.parseInt(stdout.slice(0, 12), 16);
  return Math.floor(Date.now() / 86_400_000);
}

/** `count` mutants, spread over the table. */
export function draw<T extends Mutant | StoreMutant>(table: readonly T[], count: number, number: number): readonly T[] {
  const first = number % table.length;
  return Array.from({ length: count }, (_, place) => (first + Math.floor((place * table.length) / count)) % table.length)
    .sort((a, b) => a - b)
    .map((place) => table[place] as T);
}
