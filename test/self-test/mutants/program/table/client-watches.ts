/** A watch must deliver every event once, in order and in whole revisions, or fail. */
import { bugsIn, type Mutant } from "../mutant.js";

export const CLIENT_WATCHES: readonly Mutant[] = [
  ...bugsIn("packages/quorate/src/client/data/watch/watcher.ts", "client/watch-stream", [
    {
      id: "CW01",
      title: "a watch repeats the revision after which it starts",
      find: "this.nextRevision = revision + 1;\n    this.clusterRevision",
      replace: "this.nextRevision = revision;\n    this.clusterRevision",
    },
    {
      id: "CW02",
      title: "fragments from a broken stream are delivered twice",
      find: "this.#partial = [];\n    this.#observe(header);",
      replace: "this.#observe(header);",
    },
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
    {
      id: "CW05",
      title: "the header of a response with events counts as progress",
      find: "events.at(-1)?.keyValue.modRevision ?? header.revision",
      replace: "header.revision",
    },
    {
      id: "CW06",
      title: "progress from a lagging member moves a watch back",
      find: "if (revision < this.nextRevision) return;",
      replace: "",
    },
    {
      id: "CW07",
      title: "a watch continues in another cluster",
      find: "if (clusterId === this.#clusterId) this",
      replace: "if (clusterId !== 0n) this",
    },
    {
      id: "CW08",
      title: "a watch delivers the response that revealed another cluster",
      find: "if (this.isOver) return;",
      replace: "",
    },
    {
      id: "CW09",
      title: "a lagging member lowers the revision that the cluster is known to have reached",
      find: "Math.max(this.clusterRevision, revision)",
      replace: "revision",
    },
    {
      id: "CW10",
      title: "a compaction is not reported as one",
      find: "if (compactRevision > 0)",
      replace: "if (compactRevision < 0)",
      caughtBy: { file: "client/watch-changes" },
    },
    {
      id: "CW11",
      title: "an error discards the events that arrived before it",
      find: "if (this.#buffered.length === 0) {",
      replace: "if (this.#end !== null) {",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/data/watch/watch-stream.ts", "client/watch-stream", [
    {
      id: "CW12",
      title: "a progress notification that was requested before a watcher was created advances that watcher",
      find: "if (isCovered) this.#deliver",
      replace: "this.#deliver",
    },
    {
      id: "CW13",
      title: "progress advances a watcher that is not confirmed yet",
      find: "if (created === null) continue;",
      replace: "if (created === null) { this.#deliver(registration, response); continue; }",
    },
    {
      id: "CW14",
      title: "unrequested progress from an unsafe server advances watchers",
      find: 'if (this.#progress !== "on") return;',
      replace: "",
    },
    {
      id: "CW15",
      title: "a server of unknown version is trusted to order progress",
      find: "else this.#progress = isSafe === true",
      replace: "else this.#progress = isSafe !== false",
    },
    {
      id: "CW16",
      title: "a watcher still receives events under the ID that it has canceled",
      find: "this.#byId.delete(registration.id);",
      replace: "",
    },
    {
      id: "CW17",
      title: "a rejection ends the newest watcher instead of the oldest",
      find: "this.#creating.values().next().value",
      replace: "[...this.#creating].at(-1)",
    },
    {
      id: "CW18",
      title: "a member that has lost its leader ends the watch",
      find: 'response.cancelReason.includes("no leader")',
      replace: 'response.cancelReason === "never"',
    },
    {
      id: "CW19",
      title: "a frozen stream is never replaced",
      find: "this.#silentTicks > 2 * PROBE_AFTER_TICKS",
      replace: "this.#silentTicks < 0",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/data/watch/progress.ts", "client/watch-stream", [
    {
      id: "CW20",
      title: "another member's version decides whether progress is trusted",
      find: "if (status.header?.memberId === memberId) return",
      replace: "return",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/data/watch/restore-check.ts", "client/watch-stream", [
    {
      id: "CW22",
      title: "a revision that went back goes unnoticed",
      find: "header.revision < reached",
      replace: "header.revision < 0",
    },
    {
      id: "CW23",
      title: "a failed read ends the check for a restore",
      find: "if (header === null) this.#suspects.add(watcher);",
      replace: "if (header === null) continue;",
    },
    {
      id: "CW24",
      title: "a read is compared with revisions that were seen after it started",
      find: "header.revision < reached",
      replace: "header.revision < watcher.clusterRevision",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/data/watch/watch-lane.ts", "client/watch-stream", [
    {
      id: "CW25",
      title: "only the first watcher resumes after a reconnect",
      find: "for (const watcher of this.#watchers) this.serve(watcher);",
      replace: "for (const watcher of [...this.#watchers].slice(0, 1)) this.serve(watcher);",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/data/watch/watches.ts", "client/watch-stream", [
    {
      id: "CW26",
      title: "a watcher whose buffer was full never resumes",
      find: "if (watcher.hasOverflowed) this.#resume(watcher);",
      replace: "",
      caughtBy: { file: "client/watch-stream", test: "a watcher that overflowed" },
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
      id: "CW28",
      title: "a resume point skips the rest of the initial listing",
      find: "checked(held);\n      held =",
      replace: "checked(held, revision);\n      held =",
    },
    {
      id: "CW29",
      title: "changes during the initial listing are lost",
      find: "return start;\n",
      replace: "return currentHeader(calls, {});\n",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/data/lock-keys.ts", "client/watch-changes", [
    {
      id: "CW30",
      title: "the deletion of data that is named like a lock key is hidden",
      find: "if (isDelete) return wasLockKey ? [] : event;",
      replace: "if (isDelete) return [];",
    },
    {
      id: "CW31",
      title: "a key that becomes a lock key vanishes without a deletion",
      find: "wasLockKey || keyValue.version === 1 ? [] : { isDelete: true, keyValue }",
      replace: "[]",
    },
    {
      id: "CW32",
      title: "a lock key that became data is still treated as a lock key",
      find: "this.#lockKeys.delete(keyId(keyValue.key))",
      replace: "this.#lockKeys.has(keyId(keyValue.key))",
    },
    {
      id: "CW33",
      title: "a deleted key is looked up at the revision of its deletion",
      find: "revision: modRevision - 1",
      replace: "revision: modRevision",
    },
  ]),
  ...bugsIn("packages/quorate/src/protocol/watch-client.ts", "client/watch-stream", [
    {
      id: "CW21",
      title: "etcd 3.5.12 is trusted to order progress",
      find: "patch >= 13",
      replace: "patch >= 12",
    },
  ]),
];
