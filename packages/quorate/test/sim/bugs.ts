/** Bugs of the store to be planted in a copy of its compiled code (`npm run build` makes it), and how they are. */
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import type { StoreModule } from "./store-module.js";

const COMPILED = fileURLToPath(new URL("../../dist", import.meta.url));
const COMPILED_LIBRARY = fileURLToPath(new URL("../../../raft/dist", import.meta.url));

export interface Bug {
  /** What it does. A number is that of an issue of etcd. */
  readonly bug: string;
  readonly file: string;
  /** Stands in the file once. */
  readonly find: string;
  readonly replace: string;
}

export const BUGS: readonly Bug[] = [
  {
    bug: "progress is told before the events that it stands for (15220)",
    file: "store/watch/scan.js",
    find: "return (this.given > revision && (watcher.place",
    replace: "return (this.reading > revision && (watcher.place",
  },
  {
    bug: "progress is lost for those who watch from the newest revision on (15220)",
    file: "store/watch/hub.js",
    find: "watcher.startRevision <= currentRevision",
    replace: "watcher.startRevision < currentRevision",
  },
  {
    bug: "after a snapshot from the leader watchers are taken back in time (15271)",
    file: "store/watch/scan.js",
    find: "this.reading = this.given;",
    replace: "this.reading = Math.min(this.given, Math.max(1, history.compactedRevision));",
  },
  {
    bug: "watchers that come back late for a pass over the history starve (17529)",
    file: "store/watch/scan.js",
    find: "[this.waiting, this.nextPass] = [this.nextPass, this.waiting];",
    replace: ";",
  },
  {
    bug: "compaction removes the deletions of its own revision (18089)",
    file: "store/mvcc/records.js",
    find: "this.modRevision < compactedRevision",
    replace: "this.modRevision <= compactedRevision",
  },
  {
    bug: "watchers from the compacted revision on miss its deletions, although they are there (19179)",
    file: "store/watch/history.js",
    find: "if (!cursor.isDead(compactedRevision))",
    replace: "if (!cursor.isDead(compactedRevision + 1))",
  },
  {
    bug: "watchers see events before the revision in the future from which on they watch (20221)",
    file: "store/watch/scan.js",
    find: "while (this.waiting.first <= revision)",
    replace: "while (this.waiting.first <= revision + 3)",
  },
  {
    bug: "a candidate has the lock although an older one has it",
    file: "protocol/recipes/candidates.js",
    find: "if (before === undefined)",
    replace: "if (own !== undefined)",
  },
  {
    bug: "a lease ends although it was renewed since it seemed to have ended",
    file: "store/leases/commands.js",
    find: "store.leases.get(id)?.renewedAt === renewedAt",
    replace: "store.leases.get(id) !== undefined",
  },
  {
    bug: "a client that reads slowly misses what it did not take",
    file: "store/watch/scan.js",
    find: "watcher.place = null;\n                watcher.next = this.given;",
    replace: "watcher.place = null;\n                watcher.next = reading;",
  },
  {
    bug: "the events of one revision come in two parts",
    file: "store/watch/scan.js",
    find: "if (this.collect(history))\n                continue;\n            if (this.touched.length > 0 && !this.midway)",
    replace: "this.collect(history);\n            if (this.touched.length > 0)",
  },
];

/** A bug in the time of leases, or in locks that rest on it, and what the rule that it breaks says then (lease-rules.ts and others). */
export interface LeaseBug extends Bug {
  readonly complaint: RegExp;
  /** Shows only while leadership keeps moving (`churningRun`). */
  readonly needsChurn?: true;
}

const ENDS_EARLY = /lease \d+ of \d+ ms ended before a leader had counted its time/;
const NEVER_ENDS = /^this did not happen within .*: the end of all leases whose clients are gone/;
const IS_OVERDUE = /lease \d+ of \d+ ms is overdue/;
const IS_RELIED_ON = /lease \d+ has ended, and its client still relies on it/;
const IS_HELD_TWICE = /leases \d+ and \d+ hold the lock, and both clients rely on it/;

export const LEASE_BUGS: readonly LeaseBug[] = [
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
    // Two clients hold the lock: both say so, or what it guards hears from both.
    complaint: /hold the lock, and both clients rely on it|the lock's resource took token \d+ after one of a later holder/,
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
    bug: "the keys of a lease stay when it ends",
    file: "store/leases/commands.js",
    find: "store.delete(key);",
    replace: ";",
    complaint: /a watcher of .* was told/,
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
    bug: "a holder relies on its lease from the answer on, not from when it asked",
    file: "protocol/recipes/lease-request.js",
    find: "this.sentAt ?? this.now()",
    replace: "this.now()",
    complaint: IS_RELIED_ON,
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
  {
    bug: "a client relies on its lease for longer than it has",
    file: "protocol/recipes/lease-request.js",
    find: "ttlMs * (1 - EARLY)",
    replace: "ttlMs * (1 + EARLY)",
    complaint: IS_RELIED_ON,
  },
  {
    bug: "a lock is given to the next candidate while its holder relies on it",
    file: "protocol/recipes/candidates.js",
    find: "if (before === undefined)",
    replace: "if (own !== undefined)",
    complaint: IS_HELD_TWICE,
  },
  {
    bug: "a candidate takes the lock as it enters, although the queue is not empty",
    file: "protocol/recipes/entry.js",
    find: "kvs.every(",
    replace: "kvs.slice(1).every(",
    complaint: IS_HELD_TWICE,
  },
  {
    bug: "who asks again for a lock, because the answer was lost, is given another token",
    file: "protocol/recipes/candidates.js",
    find: "before?.createRevision ?? header.revision",
    replace: "header.revision",
    complaint: /lease \d+ has token \d+ for the lock, and became a candidate at/,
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
