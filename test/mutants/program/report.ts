/** docs/internals/mutants.md: what seeded bugs are for, and a summary of what kills them. */
import type { Result } from "./judge.js";
import type { Difficulty, Mutant } from "./mutant.js";
import { STORE_MUTANTS } from "./store-table/index.js";
import type { Tier } from "./tiers.js";

const DIFFICULTIES: readonly Difficulty[] = ["easy", "medium", "hard"];

/** A mutant that may not survive: its rule would be guarded by nothing. */
export function mustDie(mutant: Mutant): boolean {
  return mutant.kind === "safety" && mutant.difficulty !== "hard";
}

export function documentation(mutants: readonly Mutant[], results: ReadonlyMap<string, Result>, tiers: readonly Tier[]): string {
  const killed = (mutant: Mutant): boolean => results.get(mutant.id)?.fate.kind === "killed";
  const survivors = mutants.filter((mutant) => !killed(mutant));
  const alone = mutants.filter((mutant) => mutant.fromRuleAlone).length;
  return `# Seeded bugs

Seeded bugs (mutation testing) check that the tests detect violations of Quorate's guarantees. Each bug is one small edit, which the runner applies to a copy of the source.

\`\`\`sh
npm run test:mutants                       # all bugs in packages/raft
npm run test:mutants -- --store            # all bugs in packages/quorate
npm run test:mutants -- --only EL01,WL03   # selected bugs, also with --store
npm run test:mutants -- --compile          # only type-check each edit; see also --help
\`\`\`

## Adding a bug

1. Add a row to [the library's table](../../test/mutants/program/table) or [the store's](../../test/mutants/program/store-table), with an unused ID, a code fragment that occurs
   once in the file, and its replacement. Do not quote comments. \`npm test\` fails if the fragment no longer exists.
2. For the store, name the test file that must catch the bug in \`caughtBy\`. If the file is slow, add a part of the test's title.
3. Run the bug with \`--only\`. Record a library bug's result with \`--update-docs\`, or regenerate this page with \`--summarise\`.

## The Raft library

The runner tries the test tier that last caught a bug, and then all tiers from fastest to slowest. It fails if an easy or medium safety bug survives. An *easy* bug shows in an
ordinary run, a *medium* bug needs one fault or message order, and a *hard* bug needs a rare combination. ${alone} of the ${mutants.length} bugs were written without reference to the tests.

${table(
  ["Difficulty", "Bugs", "Caught", "By tier"],
  [
    ...DIFFICULTIES.map((difficulty) =>
      summaryRow(
        difficulty,
        mutants.filter((mutant) => mutant.difficulty === difficulty),
        results,
        tiers,
      ),
    ),
    summaryRow("all", mutants, results, tiers),
  ],
)}

${table(
  ["Tier", "What it runs", "Seeds"],
  tiers.map(({ name, what, seeds }) => [name, what, seeds === undefined ? "" : String(seeds)]),
)}

### Survivors

${survivors.length === 0 ? "None." : survivors.map((mutant) => `- **${mutant.id}** (${mutant.difficulty}, ${mutant.kind}): ${mutant.title}. ${mutant.survives ?? "Not explained yet."}`).join("\n")}

${storeSection()}`;
}

const STORE_AREAS = [
  ["CE", "client leases: deadlines, renewals and abort signals"],
  ["CW", "client watches: resuming, fragments, progress and restores"],
  ["CL", "client locks, leadership and the `outcome` of calls"],
  ["HO", "handing a lock to the next waiter"],
  ["CX", "reused leases, shared transactions, semaphores, `once`, scheduled jobs and counters"],
  ["CJ", "retries, manual runs, the removal of jobs, and when a job is due"],
  ["CD", "closing a store, and the failure of an embedded member"],
  ["CS", "exactly-once writes"],
  ["CM", "the client, against [its simulation](../guides/simulator.md#simulating-the-client) alone"],
  ["OC", "unlock, holder records, backups and the attached console"],
  ["EM", "pause checks and shared directories"],
  ["SW", "the watch hub and the Watch service"],
  ["SL", "etcd's lock recipe, and the Lock and Election services"],
  ["SX", "the lease table, lease expiry and the Lease service"],
  ["WC", "the web console: its guards and its edits"],
  ["LG", "client logins, and what the console shows a user"],
  ["AU", "authentication and authorization on the server"],
  ["GW", "the JSON gateway and RangeStream"],
  ["ET", "quorate etcd"],
  ["MG", "import and export of etcd's snapshots"],
] as const;

function storeSection(): string {
  const rows = STORE_AREAS.map(([prefix, area]) => [
    prefix,
    area,
    String(STORE_MUTANTS.filter(({ id }) => id.startsWith(prefix)).length),
  ]);
  return `## The store

For each of the ${STORE_MUTANTS.length} bugs in \`packages/quorate\`, only the named test runs, after it has passed on the unmodified source. Any survivor fails the run. A timeout
or a file that does not load counts as a survivor, because it proves nothing about the assertions.

${table(["ID prefix", "Code", "Bugs"], rows)}

The simulation of leases catches [further bugs](../../packages/quorate/test/sim/bugs.ts), which this table does not repeat.
`;
}

function summaryRow(
  name: string,
  mutants: readonly Mutant[],
  results: ReadonlyMap<string, Result>,
  tiers: readonly Tier[],
): readonly string[] {
  const by = new Map<string, number>();
  for (const { id } of mutants) {
    const fate = results.get(id)?.fate;
    if (fate?.kind === "killed") by.set(fate.tier, (by.get(fate.tier) ?? 0) + 1);
  }
  const killed = [...by.values()].reduce((sum, count) => sum + count, 0);
  const shares = tiers.flatMap((tier) => (by.has(tier.name) ? [`${tier.name} ${by.get(tier.name)}`] : []));
  return [name, String(mutants.length), `${killed} (${percent(killed, mutants.length)})`, shares.join(", ")];
}

function percent(part: number, whole: number): string {
  return whole === 0 ? "–" : `${Math.floor((100 * part) / whole)} %`;
}

function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]): string => `| ${cells.map((cell) => cell.replaceAll("|", "\\|")).join(" | ")} |`;
  return [line(head), `|${head.map(() => "---|").join("")}`, ...rows.map(line)].join("\n");
}
