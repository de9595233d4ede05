/** What a command sees and what its caller is told: sessions, pipelined batches, drafts, timers, events and encodings. */
import { bugsIn, type Mutant } from "../mutant.js";

export const OUTCOMES: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/runtime/group/sessions/retry-until-known.ts", "runtime/group/sessions/client-session", [
    {
      id: "OU01",
      title: "a shed retry is reported as not executed after an attempt with an unknown outcome",
      find: "error !== null && inDoubt ?",
      replace: 'error !== null && inDoubt && error.reason !== "shed" ?',
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/sessions/client-session.ts", "runtime/group/sessions/client-session", [
    {
      id: "OU02",
      title: "a refused command of a resumed session is reported as not executed",
      find: "recordRefusal(this.#node, acrossAttempts(refusal))",
      replace: "recordRefusal(this.#node, refusal)",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/proposals/fairness.ts", "runtime/lanes", [
    {
      id: "OU03",
      title: "urgent commands and session requests share a batch",
      find: "type ??= urgent[0]?.entryType;",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/proposals/proposals.ts", "runtime/lanes", [
    {
      id: "OU04",
      title: "a command that has left the node can be shed",
      find: 'invariant(proposal.state === "waiting", "only',
      replace: 'invariant(proposal.state !== "settled", "only',
      caughtBy: { file: "runtime/shedding" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/admission/admission.ts", "runtime/group/sessions/client-session", [
    {
      id: "OU05",
      title: "a light caller's command joins a batch of another entry type",
      find: "BATCH_BYTES, batch[0]?.entryType, this.#limit,",
      replace: "BATCH_BYTES, undefined, this.#limit,",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/drafts/array-draft.ts", "machine/plain-data", [
    {
      id: "OU17",
      title: "a write to an element that was shifted out is logged",
      find: "position < shifted || position >= shifted + length) continue;",
      replace: "position >= shifted + length) continue;",
    },
    {
      id: "OU18",
      title: "a write to an element that was truncated is logged",
      find: "position < shifted || position >= shifted + length) continue;",
      replace: "position < shifted) continue;",
      caughtBy: { file: "machine/model", test: "random batches of a versioned machine match plain" },
    },
    {
      id: "OU19",
      title: "an array with a gap at its end is logged",
      find: 'if (typeof slot !== "object") throw new InvalidValue(hasGaps(this.path));\nreturn slot.value;',
      replace: 'return typeof slot === "object" ? slot.value : undefined;',
    },
  ]),
  ...bugsIn("packages/raft/src/machine/drafts/draft.ts", "machine/plain-data", [
    {
      id: "OU20",
      title: "a draft accepts a deletion after its command has ended",
      find: "delete(key: unknown): boolean {\nthis.scope.count(this);",
      replace: "delete(key: unknown): boolean {",
    },
    {
      id: "OU21",
      title: "a custom codec does not check primitive members",
      find: "this.scope.codec === defaultCodec && members.every",
      replace: "members.every",
      caughtBy: { file: "machine/define-machine" },
    },
    {
      id: "OU22",
      title: "one primitive member exempts the others from the codec's check",
      find: "members.every(isPrimitiveMember)",
      replace: "members.some(isPrimitiveMember)",
      caughtBy: { file: "machine/model", test: "random batches of a versioned machine match plain" },
    },
    {
      id: "OU23",
      title: "a nested change is lost unless its parent was written too",
      find: "parent.#noteChange();\n",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/values/round-trip.ts", "machine/define-machine", [
    {
      id: "OU24",
      title: "an object is accepted as the key of a primitive member",
      find: "isPrimitive(member[0]) && isPrimitive(member[1])",
      replace: "isPrimitive(member[1])",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/staged-backlog.ts", "machine/pipeline", [
    {
      id: "OU25",
      title: "a timer that an unapplied entry has canceled still fires",
      find: " || ended.has(id)) return undefined;",
      replace: ") return undefined;",
      caughtBy: { file: "machine/versioned", test: "a canceled timer does not fire, even if it is set or due" },
    },
    {
      id: "OU26",
      title: "a command can cancel one timer twice",
      find: " || own.ended.has(id)) return false;",
      replace: ") return false;",
    },
    {
      id: "OU27",
      title: "the timers of one command share an ID",
      find: "own.added.push(message.length) - 1;",
      replace: "Math.sign(own.added.push(message.length)) - 1;",
    },
    {
      id: "OU28",
      title: "a command cannot cancel a timer that it has just set",
      find: "own.added[id - this.#staged.nextId(backlog)]",
      replace: "undefined",
    },
    {
      id: "OU29",
      title: "a timer's command can cancel the timer that is firing",
      find: 'for (const step of before) if (step.kind === "remove") this.remove(step.backlog, step.id);',
      replace: "this.steps.push(...before);",
    },
    {
      id: "OU30",
      title: "a timer's ID ignores the timers of unapplied entries",
      find: "return this.#staged[backlog].nextId;",
      replace: "return this.applied[backlog].nextId;",
    },
    {
      id: "OU31",
      title: "a recurring timer at the limit cannot set its successor",
      find: "growth > 0 && ",
      replace: "",
      caughtBy: { file: "machine/versioned", test: "at limits.timers, a recurring timer still fires" },
    },
    {
      id: "OU32",
      title: "a repair sees the items that earlier commands have removed",
      find: "for (const item of items) if (!ended.has(item.id)) yield item;",
      replace: "yield* items;",
      caughtBy: { file: "machine/repair", test: "a repair does not see a timer that an earlier command" },
    },
    {
      id: "OU33",
      title: "a repair sees the items that it has removed",
      find: "this.#staged.pending(backlog)) if (!ended.has(item.id)) yield item;",
      replace: "this.#staged.pending(backlog)) yield item;",
      caughtBy: { file: "machine/repair", test: "a repair sees the timers and events of the earlier commands" },
    },
  ]),
  ...bugsIn(
    "packages/raft/src/machine/versioned/command-batch.ts",
    { file: "machine/versioned", test: "a canceled timer does not fire, even if it is set or due" },
    [
      {
        id: "OU34",
        title: "a timer fires although the previous command of its batch has canceled it",
        find: 'if (this.#pipeline.staged.get("timers", id) === undefined) return "cancelled";',
        replace: 'if (this.#applied.timers.items.get(id) === undefined) return "cancelled";',
      },
    ],
  ),
  ...bugsIn("packages/raft/src/machine/api/event-delivery.ts", "machine/event-acknowledgements", [
    {
      id: "OU36",
      title: "an event whose handler failed is acknowledged",
      find: "if (hasSucceeded) this.#acknowledge(",
      replace: "this.#acknowledge(",
    },
    {
      id: "OU37",
      title: "an event joins an acknowledgement that has already been proposed",
      find: "if (term.handled === ids) term.handled = [];",
      replace: "",
    },
    {
      id: "OU38",
      title: "an acknowledgement can exceed maxEntryBytes",
      find: "if (term.handled.length === EVENTS_PER_ACKNOWLEDGEMENT) term.handled = [];",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/classic/snapshot.ts", "machine/large-json", [
    {
      id: "OU39",
      title: "an escaped quote ends a string of a large snapshot",
      find: "bytes[at] === BACKSLASH ? 2 : 1",
      replace: "1",
    },
    {
      id: "OU40",
      title: "a large snapshot may have trailing bytes",
      find: "skip(undefined);",
      replace: "",
    },
    {
      id: "OU41",
      title: "a large snapshot's dictionary is decoded as an object",
      find: "fromContents(type, items())",
      replace: 'fromContents(type === "dictionary" ? "object" : type, items())',
    },
  ]),
  ...bugsIn("packages/raft/src/machine/values/text.ts", "machine/define-machine", [
    {
      id: "OU42",
      title: "short text is decoded as Latin-1",
      find: "bits < 0x80",
      replace: "bits < 0x100",
    },
  ]),
  ...bugsIn("packages/raft/src/core/bytes.ts", "core/bytes", [
    {
      id: "OU43",
      title: "the top byte of a 64-bit number is lost",
      find: "bytes[at + 7] = high >>> 24;",
      replace: "bytes[at + 7] = 0;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/wire/frame.ts", "runtime/wire/frame", [
    {
      id: "OU44",
      title: "a frame header that arrives in two chunks is overwritten",
      find: "target[this.#length + from - at]",
      replace: "target[from - at]",
    },
  ]),
  ...bugsIn("packages/raft/src/core/replication/commit.ts", "core/flow", [
    {
      id: "OU45",
      title: "entries that are applied out of order go unnoticed",
      find: "index < state.lastApplied && index > state.snapshot.lastIncludedIndex",
      replace: "index < 0",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/machine.ts", "machine/pipeline", [
    {
      id: "OU46",
      title: "a discarded entry is not counted",
      find: "else this.discarded += 1;",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/values/json-writer.ts", "machine/pipeline", [
    {
      id: "OU47",
      title: "a change is logged without its moves",
      find: "if (moves.length > 0) writeAscii",
      replace: "if (moves.length > 1) writeAscii",
    },
    {
      id: "OU48",
      title: "a change is logged without its deletions",
      find: "writeArray(deleted);",
      replace: "writeArray([]);",
      caughtBy: { file: "machine/model", test: "random batches of a versioned machine match plain" },
    },
    {
      id: "OU49",
      title: "a large value is read from the scratch buffer",
      find: "output === scratch ? SCRATCH_BUFFER : output.buffer",
      replace: "end <= scratch.length ? SCRATCH_BUFFER : scratch.buffer",
      caughtBy: { file: "machine/one-pass" },
    },
  ]),
  ...bugsIn("packages/raft/src/machine/values/state-tree.ts", "machine/plain-data", [
    {
      id: "OU50",
      title: "a long array's containers pass for immutable",
      find: "if (place.isInMap && change.length >= LONG_ARRAY) noteMutable(place);",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/classic/snapshot.ts", "machine/define-machine", [
    {
      id: "OU51",
      title: "a snapshot of a custom codec is decoded as JSON",
      find: "codec === defaultCodec ? decodeLargeJson(bytes) : decode(codec, bytes)",
      replace: "decodeLargeJson(bytes)",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/api/watch.ts", "runtime/heap", [
    {
      id: "OU52",
      title: "a watch ends if its reads time out during a restore",
      find: '.retry !== "now") throw error;',
      replace: '.retry !== "never") throw error;',
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/member-id.ts", "runtime/unsent-responses", [
    {
      id: "OU53",
      title: "a response reaches a later process that reuses the request's ID",
      find: " && one.processId === other.processId",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/peers/unsent-responses.ts", "runtime/unsent-responses", [
    {
      id: "OU54",
      title: "entries overtake a response that could not be sent",
      find: "this.sendWaiting(to) && ",
      replace: "",
    },
    {
      id: "OU55",
      title: "a request that was reported as not sent is sent later",
      find: 'type === "ProposeResponse"',
      replace: 'type.startsWith("Propose")',
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/hand-over.ts", "sim/known-outcomes", [
    {
      id: "OU56",
      title: "a closing follower abandons its commands",
      find: "  if (isFinished()) {",
      replace: "  if (!leads || isFinished()) {",
    },
  ]),
];
