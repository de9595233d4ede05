/** The server must send every event once, in order, and before any progress notification that covers it. */
import { bugsIn, type Mutant } from "../mutant.js";

export const SERVER_WATCHES: readonly Mutant[] = [
  ...bugsIn("packages/quorate/src/api/watch/watch-stream.ts", "server/watch/watch-service", [
    {
      id: "SW01",
      title: "a periodic progress notification overtakes a lagging watcher's events",
      find: "else if (!each.isCurrent) late = true;",
      replace: "else if (!each.isCurrent && !each.isAsked) late = true;",
      caughtBy: { file: "server/watch/watch-service", test: "on a fake clock" },
    },
    {
      id: "SW02",
      title: "requested progress overtakes a lagging watcher's events",
      find: "if (late) return false;",
      replace: "",
      caughtBy: { file: "server/watch/watch-service", test: "on a fake clock" },
    },
    {
      id: "SW03",
      title: "progress is sent between the fragments of a revision",
      find: "if (this.isFull) return false;",
      replace: "",
      caughtBy: { file: "server/watch/watch-service", test: "on a fake clock" },
    },
    {
      id: "SW04",
      title: "progress is reported to a watcher that starts in the future",
      find: "this.asked = false;\n        each.isAsked = false;",
      replace: "each.isAsked = false;",
      caughtBy: { file: "server/watch/watch-service", test: "on a fake clock" },
    },
    {
      id: "SW05",
      title: "watchers do not resume when their stream has drained",
      find: "for (const each of this.watchers.values()) each.resume();",
      replace: "",
      caughtBy: { file: "server/watch/watch-service", test: "on a fake clock" },
    },
    {
      id: "SW06",
      title: "a canceled watcher still gets events",
      find: "watcher.remove();",
      replace: "",
      caughtBy: { file: "server/watch/watch-service", test: "on a fake clock" },
    },
    {
      id: "SW07",
      title: "a duplicate watch ID replaces the existing watcher",
      find: "this.watchers.has(request.watchId) && request.watchId !== 0n",
      replace: "request.watchId < 0n",
      caughtBy: { file: "server/watch/watch-service", test: "on a fake clock" },
    },
    {
      id: "SW08",
      title: "a generated watch ID collides with one that the client chose",
      find: "while (this.watchers.has(this.nextId)) this.nextId += 1n;",
      replace: "",
      caughtBy: { file: "server/watch/watch-service", test: "on a fake clock" },
    },
  ]),
  ...bugsIn("packages/quorate/src/api/watch/stream-watcher.ts", "server/watch/watch-service", [
    {
      id: "SW09",
      title: "events are dropped while the stream is full",
      find: "if (stream.isFull || this.permit",
      replace: "if (stream.isFull) return true;\n    if (this.permit",
      caughtBy: { file: "server/watch/watch-service", test: "on a fake clock" },
    },
    {
      id: "SW10",
      title: "fragments are not marked as such",
      find: "index === last ? [] : [FRAGMENT]",
      replace: "index <= last ? [] : [FRAGMENT]",
      caughtBy: { file: "server/watch/watch-service", test: "on a fake clock" },
    },
    {
      id: "SW11",
      title: "fragments that did not fit into the stream are lost",
      find: "this.rest = rest.slice(sent);",
      replace: "this.rest = [];",
      caughtBy: { file: "server/watch/watch-service", test: "on a fake clock" },
    },
    {
      id: "SW12",
      title: "a revision is fragmented for a client that did not allow it",
      find: "!this.fragments || chunks.length === 1",
      replace: "chunks.length === 1",
      caughtBy: { file: "server/watch/watch-service", test: "on a fake clock" },
    },
    {
      id: "SW13",
      title: "the header of historical events claims the current revision",
      find: "this.service.header(revision)",
      replace: "this.service.header(this.service.hub.currentRevision)",
      caughtBy: { file: "server/watch/watch-service", test: "on a fake clock" },
    },
    {
      id: "SW14",
      title: "a compacted watcher ends without the compacted revision",
      find: "{ canceled: true, compacted: revision }",
      replace: "{ canceled: true }",
      caughtBy: { file: "server/watch/watch" },
    },
  ]),
  ...bugsIn("packages/quorate/src/store/watch/hub.ts", "store/watch/interleavings", [
    {
      id: "SW15",
      title: "a watcher without a start revision gets the current revision's events",
      find: "this.currentRevision + 1 : startRevision",
      replace: "this.currentRevision : startRevision",
    },
    {
      id: "SW16",
      title: "a watcher in the catch-up scan counts as caught up",
      find: "this.front.hasGiven(placed(watcher), currentRevision)",
      replace: "(this.front.hasGiven(placed(watcher), currentRevision) || !this.behind.isEmpty)",
    },
    {
      id: "SW17",
      title: "a watcher that has ended can be resumed",
      find: "&& !placed(watcher).over",
      replace: "",
    },
  ]),
  ...bugsIn("packages/quorate/src/store/watch/scan.ts", "store/watch/interleavings", [
    {
      id: "SW18",
      title: "a watcher joins in the middle of a revision",
      find: "this.midway ? this.reading + 1 : this.reading",
      replace: "this.reading",
    },
    {
      id: "SW19",
      title: "a watcher joins a batch that began before its start",
      find: "(full || this.waiting.first <= modRevision)",
      replace: "full",
    },
    {
      id: "SW20",
      title: "a watcher joins a scan that has already read its first events",
      find: "this.given === this.joinableFrom && this.delivery === null",
      replace: "this.delivery === null",
    },
    {
      id: "SW21",
      title: "a watcher that has caught up gets its events again",
      find: "watcher.next = this.given;\n      watcher.owner = null;",
      replace: "watcher.owner = null;",
    },
    {
      id: "SW22",
      title: "events collected before a snapshot was installed are delivered twice",
      find: "this.forget();\n      this.reading = this.given;",
      replace: "this.reading = this.given;",
    },
    {
      id: "SW23",
      title: "an active watcher silently skips compacted events",
      find: "if (this.reading < compactedRevision)",
      replace: "if (this.reading < 0)",
    },
    {
      id: "SW24",
      title: "a waiting watcher silently skips a compacted revision",
      find: "list.first < compactedRevision",
      replace: "list.first < compactedRevision - 1",
    },
    {
      id: "SW25",
      title: "a watcher silently skips a revision that is too large",
      find: "this.end(watcher);\n      watcher.listener.tooLarge(this.reading);",
      replace: "",
    },
  ]),
  ...bugsIn("packages/quorate/src/store/watch/history.ts", "store/watch/interleavings", [
    {
      id: "SW26",
      title: "events of a partly applied command are delivered",
      find: "if (cursor.modRevision > currentRevision) return false;",
      replace: "",
    },
    {
      id: "SW27",
      title: "a reader keeps its position in a slab that was replaced",
      find: "|| records.slabAt(this.slabIndex) !== this.slab",
      replace: "",
    },
    {
      id: "SW28",
      title: "a reader that lost its slab repeats part of a revision",
      find: "|| (probe.modRevision === revision && probe.sub < this.sub)",
      replace: "",
    },
  ]),
  ...bugsIn("packages/quorate/src/store/watch/watcher-index.ts", "store/watch/interleavings", [
    {
      id: "SW29",
      title: "watchers with different filters share their events",
      find: "a.puts === b.puts && a.deletes === b.deletes &&",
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
    {
      id: "SW31",
      title: "watchers go back in time after a snapshot from the leader (etcd issue 15271)",
      find: "this.reading = this.given;",
      replace: "this.reading = Math.min(this.given, Math.max(1, history.compactedRevision));",
    },
    {
      id: "SW32",
      title: "watchers that are late for a pass over the history starve (etcd issue 17529)",
      find: "[this.waiting, this.nextPass] = [this.nextPass, this.waiting];",
      replace: "void this.nextPass;",
    },
    {
      id: "SW33",
      title: "a watcher that starts in the future sees earlier events (etcd issue 20221)",
      find: "while (this.waiting.first <= revision)",
      replace: "while (this.waiting.first <= revision + 3)",
    },
    {
      id: "SW34",
      title: "a slow watcher never gets the events that it rejected because of backpressure",
      find: "watcher.owner = null;\n        watcher.next = this.given;",
      replace: "watcher.owner = null;\n        watcher.next = reading;",
      caughtBy: { file: "store/watch/hub" },
    },
    {
      id: "SW35",
      title: "the events of one revision are delivered in two parts",
      find: "if (this.collect(history)) continue;\n      if (this.touched.length > 0 && !this.midway)",
      replace: "this.collect(history);\n      if (this.touched.length > 0)",
    },
  ]),
  ...bugsIn("packages/quorate/src/store/watch/hub.ts", "store/watch/hub", [
    {
      id: "SW36",
      title: "a watcher that starts at the latest revision gets no progress (etcd issue 15220)",
      find: "watcher.startRevision <= currentRevision",
      replace: "watcher.startRevision < currentRevision",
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
  ...bugsIn("packages/quorate/src/api/space/auto-compaction.ts", "server/auto-compaction", [
    {
      id: "SW39",
      title: "history is compacted one sample before its retention has passed",
      find: "nowMs - oldest.atMs >= this.#periodMs",
      replace: "nowMs - oldest.atMs >= this.#periodMs - this.#sampleEveryMs",
    },
  ]),
  ...bugsIn("packages/quorate/src/store/watch/history.ts", "store/watch/interleavings", [
    {
      id: "SW38",
      title: "a watcher from the compacted revision misses its deletions (etcd issue 19179)",
      find: "!cursor.isDead(compactedRevision)",
      replace: "!cursor.isDead(compactedRevision + 1)",
    },
  ]),
];
