/** Erasure: each place where superseded data could stay, and the guards that keep a purge from costing safety. */
import { bugsIn, type Mutant, type NamedTest } from "../mutant.js";

const RUNTIME = "packages/raft/src/runtime";
const by = (test: string): NamedTest => ({ file: "runtime/host/purge", test });

export const PURGE: readonly Mutant[] = [
  ...bugsIn(`${RUNTIME}/group/snapshots/log-compaction.ts`, by("leaves two snapshots"), [
    {
      id: "PU01",
      title: "a purge drops the log when only one snapshot covers it",
      find: "const older = files.positions.at(-2)?.index ?? 0;",
      replace: "const older = files.positions.at(-1)?.index ?? 0; if (older < position.index) return work.take(() => drop(0));",
    },
    {
      id: "PU02",
      title: "a purge keeps the trailing entries for a lagging follower",
      find: "return raft.logStart.index < index || files.positions.some((position) => position.index < index);",
      replace: "return raft.snapshot.lastIncludedIndex < index || files.positions.some((position) => position.index < index);",
      caughtBy: by("names a host that is down"),
    },
    {
      id: "PU03",
      title: "a purge drops the log of an on-disk state machine that it has not synced",
      find: 'return work.sync(() => drop(position.index)) ? undefined : done("failed");',
      replace: "return drop(position.index);",
      caughtBy: by("an on-disk state machine"),
    },
    {
      id: "PU13",
      title: "a purge drops the entries that follow a snapshot in transfer",
      find: 'isSending ? done("blocked") : drop(0)',
      replace: "drop(0)",
      caughtBy: by("a snapshot transfer start over"),
    },
  ]),
  ...bugsIn(`${RUNTIME}/log/spare-segment.ts`, by("waits to be recycled"), [
    {
      id: "PU04",
      title: "a purge leaves the recycled segment",
      find: "yield* remove(this.#disk, RECYCLED_PATH);",
      replace: "",
    },
  ]),
  ...bugsIn(`${RUNTIME}/log/log-purge.ts`, by("has moved to the end of the log"), [
    {
      id: "PU05",
      title: "superseded entries escape into a segment after the seal",
      find: "log.rewrittenIn() > sealed ? yield* log.endSegment() : sealed",
      replace: "sealed",
    },
  ]),
  ...bugsIn(`${RUNTIME}/process/purge/pass.ts`, by("a removed group from"), [
    {
      id: "PU14",
      title: "a purge does not name a group that it has skipped because of its removal",
      find: "skipped.size > 0",
      replace: "skipped.size < 0",
      caughtBy: by("whose removal begins during the purge"),
    },
    {
      id: "PU06",
      title: "the removal marker keeps a removed group's name",
      find: "yield* host?.eraseNames() ?? [];",
      replace: "",
    },
    {
      id: "PU07",
      title: "a purge does not wait for a lagging replica",
      find: "if (isRequested && !(yield* catchUp(node)))",
      replace: "if (false)",
      caughtBy: by("a lagging replica"),
    },
    {
      id: "PU08",
      title: "a purge does not wait for a former member",
      find: "if (host !== null) yield* settle(root, host);",
      replace: "",
      caughtBy: by("waits for a former member"),
    },
    {
      id: "PU09",
      title: "an idle group keeps the results of an abandoned session",
      find: "else yield* expireResults(node);",
      replace: "",
      caughtBy: by("names an open session"),
    },
  ]),
  ...bugsIn(`${RUNTIME}/process/purge/replica.ts`, by("an expired key"), [
    {
      id: "PU12",
      title: "an expired key's result stays until the newest key has expired",
      find: " || node.executor?.hasKeys === true",
      replace: "",
    },
  ]),
  ...bugsIn(`${RUNTIME}/process/purge/purger.ts`, by("a day removes"), [
    {
      id: "PU10",
      title: "an idle cluster keeps purging",
      find: "this.#cleanAt = changes;",
      replace: "",
    },
    {
      id: "PU11",
      title: "every restart postpones the purge",
      find: "this.#purgedAt ??= yield* readPurgedAt(disk);",
      replace: "",
      caughtBy: by("restarts do not postpone"),
    },
  ]),
];
