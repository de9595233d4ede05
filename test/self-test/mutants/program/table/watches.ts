/** A watch reports every change once and in order, or fails. */
import { bugsIn, type Mutant } from "../mutant.js";

export const WATCHES: readonly Mutant[] = [
  // No change is skipped silently.
  ...bugsIn("packages/quorate/src/client/data/watch/watch-stream.ts", { file: "sim/client", test: "keeps its promises" }, [
    {
      id: "CM55",
      title: "a watch skips a revision when it starts or reconnects",
      find: "startRevision: watcher.nextRevision,",
      replace: "startRevision: watcher.nextRevision + 1,",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/data/watch/watcher.ts", "client/watch-stream", [
    {
      id: "CW07",
      title: "a watch continues in another cluster",
      find: "if (clusterId === this.#clusterId) this",
      replace: "if (clusterId !== 0n) this",
    },
    {
      id: "CW10",
      title: "a compaction is not reported as one",
      find: "if (compactRevision > 0)",
      replace: "if (compactRevision < 0)",
      caughtBy: { file: "client/watch-changes" },
    },
  ]),
  ...bugsIn("packages/quorate/src/client/data/watch/restore-check.ts", "client/watch-stream", [
    {
      id: "CW22",
      title: "a revision that went back goes unnoticed",
      find: "header.revision < reached",
      replace: "header.revision < 0",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/data/watch/changes.ts", "client/watch-changes", [
    {
      id: "CW27",
      title: "a resume point skips the rest of a transaction",
      find: "? revision - 1 : revision",
      replace: "? revision : revision",
    },
    {
      id: "CW29",
      title: "changes during the initial listing are lost",
      find: `return start;
`,
      replace: `return currentHeader(calls, {});
`,
    },
  ]),
  ...bugsIn("packages/quorate/src/api/watch/stream-watcher.ts", { file: "server/watch/watch-service", test: "on a fake clock" }, [
    {
      id: "SW09",
      title: "events are dropped while the stream is full",
      find: "if (stream.isFull || this.permit",
      replace: `if (stream.isFull) return true;
    if (this.permit`,
    },
  ]),
  ...bugsIn("packages/quorate/src/store/watch/scan.ts", "store/watch/interleavings", [
    {
      id: "SW23",
      title: "an active watcher silently skips compacted events",
      find: "if (this.reading < compactedRevision)",
      replace: "if (this.reading < 0)",
    },
  ]),
  ...bugsIn("packages/quorate/src/store/mvcc/records.ts", "store/watch/hub", [
    {
      id: "SW37",
      title: "compaction removes the deletions of its own revision (etcd issue 18089)",
      find: "this.modRevision < compactedRevision",
      replace: "this.modRevision <= compactedRevision",
    },
  ]),

  // No change is delivered twice or out of order, and a revision arrives whole.
  ...bugsIn("packages/quorate/src/client/data/watch/watcher.ts", "client/watch-stream", [
    {
      id: "CW03",
      title: "events that were already delivered are delivered again",
      find: "modRevision === this.nextRevision",
      replace: "modRevision <= this.nextRevision",
    },
    {
      id: "CW04",
      title: "a fragment is delivered as a whole revision",
      find: "if (fragment) return;",
      replace: "",
    },
  ]),
  ...bugsIn("packages/quorate/src/store/watch/scan.ts", "store/watch/interleavings", [
    {
      id: "SW21",
      title: "a watcher that has caught up gets its events again",
      find: `watcher.next = this.given;
      watcher.owner = null;`,
      replace: "watcher.owner = null;",
    },
    {
      id: "SW31",
      title: "watchers go back in time after a snapshot from the leader (etcd issue 15271)",
      find: "this.reading = this.given;",
      replace: "this.reading = Math.min(this.given, Math.max(1, history.compactedRevision));",
    },
    {
      id: "SW35",
      title: "the events of one revision are delivered in two parts",
      find: `if (this.collect(history)) continue;
      if (this.touched.length > 0 && !this.midway)`,
      replace: `this.collect(history);
      if (this.touched.length > 0)`,
    },
  ]),
  ...bugsIn("packages/quorate/src/store/watch/history.ts", "store/watch/interleavings", [
    {
      id: "SW26",
      title: "events of a partly applied command are delivered",
      find: "if (cursor.modRevision > currentRevision) return false;",
      replace: "",
    },
  ]),
  ...bugsIn(
    "packages/raft/src/runtime/host/routing/local-replicas.ts",
    { file: "runtime/host/routes", test: "never goes back" },
    [
      {
        id: "RT08",
        title: "a watch goes back to the state of a lagging replica",
        find: "seen?.index ?? null",
        replace: "seen === null ? null : 0",
      },
    ],
  ),

  // A progress notification never overtakes the events that it covers.
  ...bugsIn("packages/quorate/src/client/data/watch/watch-stream.ts", "client/watch-stream", [
    {
      id: "CW12",
      title: "a progress notification that was requested before a watcher was created advances that watcher",
      find: "if (isCovered) this.#deliver",
      replace: "this.#deliver",
    },
    {
      id: "CW14",
      title: "unrequested progress from an unsafe server advances watchers",
      find: 'if (this.#progress !== "on") return;',
      replace: "",
    },
  ]),
  ...bugsIn("packages/quorate/src/api/watch/watch-stream.ts", { file: "server/watch/watch-service", test: "on a fake clock" }, [
    {
      id: "SW02",
      title: "requested progress overtakes a lagging watcher's events",
      find: "if (late) return false;",
      replace: "",
    },
  ]),
  ...bugsIn("packages/quorate/src/store/watch/scan.ts", "store/watch/interleavings", [
    {
      id: "SW30",
      title: "progress is reported before the events that it stands for (etcd issue 15220)",
      find: "this.given > revision &&",
      replace: "this.reading > revision &&",
    },
  ]),
];
