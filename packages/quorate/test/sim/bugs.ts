/** Bugs in the time of leases, which are planted in a copy of the compiled code (`npm run build` creates it). */
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import type { StoreModule } from "./store-module.js";

const COMPILED = fileURLToPath(new URL("../../dist", import.meta.url));
const COMPILED_LIBRARY = fileURLToPath(new URL("../../../raft/dist", import.meta.url));

export interface Bug {
  readonly bug: string;
  readonly file: string;
  /** Stands in the file once. */
  readonly find: string;
  readonly replace: string;
  /** What the rule that it breaks must say. */
  readonly complaint: RegExp;
  /** Shows only while leadership keeps moving (`churningRun`). */
  readonly needsChurn?: true;
}

const ENDS_EARLY = /lease \d+ of \d+ ms ended before a leader had counted its time/;
const NEVER_ENDS = /^this did not happen within .*: the end of all leases whose clients are gone/;
const IS_OVERDUE = /lease \d+ of \d+ ms is overdue/;

export const LEASE_BUGS: readonly Bug[] = [
  {
    bug: "a new leader gives no grace period",
    file: "store/leases/keeper.js",
    find: "Math.min(GRACE_MS, ttl * 1000)",
    replace: "0",
    complaint: ENDS_EARLY,
    needsChurn: true,
  },
  {
    bug: "time without a leader counts against leases",
    file: "store/leases/keeper.js",
    find: "this.checkpointedAt = this.elapsed;\n            this.moments = [];",
    replace: "this.checkpointedAt = this.elapsed;",
    complaint: ENDS_EARLY,
    needsChurn: true,
  },
  {
    bug: "a leader that has lost its quorum keeps counting",
    file: "store/leases/timer.js",
    find: "leaderHeardMs ?? 0",
    replace: "0",
    complaint: ENDS_EARLY,
    needsChurn: true,
  },
  {
    bug: "a checkpoint also ages leases that were renewed after it",
    file: "store/leases/keeper.js",
    find: "({ index, at: this.elapsed - ageMs })",
    replace: "({ index: index + 20, at: this.elapsed - ageMs })",
    complaint: ENDS_EARLY,
    needsChurn: true,
  },
  {
    bug: "every new leader gives leases their full TTL again",
    file: "store/leases/timer.js",
    find: "leases.checkpoint?.clusterId === clusterId",
    replace: "false",
    complaint: IS_OVERDUE,
    needsChurn: true,
  },
  {
    bug: "a lease has no more time after it was renewed",
    file: "store/leases/table.js",
    find: "lease.renewedAt = index;",
    replace: ";",
    complaint: /the renewal of a lease at \d+ was answered as if it had ended/,
  },
  {
    bug: "a keep-alive that comes to the log after the end of the lease is answered as if the lease were there",
    file: "store/leases/table.js",
    find: "if (lease === undefined)\n            return 0;",
    replace: "if (lease === undefined)\n            return 1;",
    complaint: /the renewal of a lease at \d+ was answered as if it were there/,
  },
  {
    bug: "members that do not lead end leases",
    file: "store/leases/timer.js",
    find: 'role === "leader" && term !== 0;',
    replace:
      "term !== 0; this.propose ??= member.propose; member.propose = (command, _, settled) => this.propose(command, 0, settled);",
    complaint: ENDS_EARLY,
  },
  {
    bug: "a lease whose end was lost on its way to the log never ends",
    file: "store/leases/keeper.js",
    find: "this.schedule(lease, AGAIN_MS);",
    replace: ";",
    complaint: NEVER_ENDS,
  },
  {
    bug: "leases that came with a snapshot never end",
    file: "store/leases/keeper.js",
    find: "for (const lease of table.all())",
    replace: "for (const lease of [])",
    complaint: NEVER_ENDS,
  },
  {
    bug: "a lease's time begins with the renewal before the last",
    file: "store/leases/keeper.js",
    find: "this.moments[this.placeOf(renewedAt)]?.at",
    replace: "this.moments[this.placeOf(renewedAt) - 1]?.at",
    complaint: ENDS_EARLY,
  },
  {
    bug: "a leader ends a lease as of another renewal than the last",
    file: "store/leases/keeper.js",
    find: "renewedAt: lease.renewedAt });",
    replace: "renewedAt: lease.renewedAt + 1 });",
    complaint: /lease \d+ is to end, which was never renewed at \d+/,
  },
];

/** Node.js loads the copy itself, and the test runner's export conditions would lead it to the library's TypeScript sources. */
function linkCompiledLibrary(folder: string): void {
  const library = join(folder, "node_modules/@quorate/raft");
  mkdirSync(library, { recursive: true });
  writeFileSync(join(library, "package.json"), '{ "type": "module", "exports": { "./*": "./dist/*/index.js" } }');
  symlinkSync(COMPILED_LIBRARY, join(library, "dist"), "junction");
}

export async function planted({ file, find, replace }: Bug, folder: string): Promise<StoreModule> {
  for (const part of ["protocol", "store"]) cpSync(join(COMPILED, part), join(folder, part), { recursive: true });
  writeFileSync(join(folder, "package.json"), '{ "type": "module" }');
  linkCompiledLibrary(folder);
  const path = join(folder, file);
  const parts = readFileSync(path, "utf8").split(find);
  if (parts.length !== 2) throw new Error(`"${find}" is ${parts.length - 1} times in ${file}, not once`);
  writeFileSync(path, parts.join(replace));
  const load = (part: string): Promise<object> => import(pathToFileURL(join(folder, part, "index.js")).href);
  return { ...(await load("protocol")), ...(await load("store")) } as StoreModule;
}
