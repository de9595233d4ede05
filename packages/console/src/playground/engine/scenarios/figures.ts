/** The two best-known figures of the Raft paper, each produced by a real history of elections, writes and crashes. */
import { LINK_MICROS } from "../../model/limits.js";
import { write } from "../requests.js";
import type { Stage, Steps } from "../script.js";

/** The terms of each log in Figure 7. The paper's leader is g. */
const FIGURE_7: Readonly<Record<string, string>> = {
  a: "1 1 1 4 4 5 5 6 6",
  b: "1 1 1 4",
  c: "1 1 1 4 4 5 5 6 6 6 6",
  d: "1 1 1 4 4 5 5 6 6 6 7 7",
  e: "1 1 1 4 4 4 4",
  f: "1 1 1 2 2 2 3 3 3 3 3",
  g: "1 1 1 4 4 5 5 6 6 6",
};

/** Each term's leader, the length to which its log grows, and how much of it each follower receives. */
const HISTORY: readonly (readonly [string, number, Readonly<Record<string, number>>])[] = [
  ["g", 3, { a: 3, b: 3, c: 3, d: 3, e: 3, f: 3 }],
  ["f", 6, {}],
  ["f", 11, {}],
  ["e", 7, { a: 5, b: 4, c: 5, d: 5, g: 5 }],
  ["g", 7, { a: 7, c: 7, d: 7 }],
  ["c", 11, { a: 9, d: 10, g: 10 }],
  ["d", 12, {}],
];

export function* logRepair(stage: Stage): Steps {
  const everyone = "abcdefg";
  for (const [leader, length, limits] of HISTORY) {
    stage.limitEntries(limits);
    yield* stage.elect(leader);
    stage.candidates = "";
    for (let index = stage.core(leader).lastLogIndex; index <= length; index += 1) {
      if (index > stage.core(leader).lastLogIndex) write(stage.sandbox, leader);
      yield* stage.all(leader, ({ durableIndex }) => durableIndex >= index);
      const receivers = Object.keys(limits).filter((name) => index <= (limits[name] ?? 0));
      const progress = (name: string): number => stage.core(leader).progress.get(stage.core(name).id)?.matchIndex ?? 0;
      yield () => receivers.every((name) => progress(name) >= index);
    }
    stage.act("crash", leader);
    yield* stage.restart(leader);
    yield* stage.wait(80);
  }
  // Hold back further campaigns, so that the scene is calm.
  for (const name of everyone) stage.sandbox.endCampaign(name);
  yield* stage.wait(LINK_MICROS / 2000);
  const isFigure = everyone.split("").every((name) => stage.terms(name) === FIGURE_7[name]);
  yield* stage.say(
    "logMatching",
    "After seven terms of crashes and lost messages, the logs below are those of Figure 7. Each cell shows the term of its entry. ‹a› and ‹b› lack entries, ‹c› and ‹d› have extra ones, and ‹e› and ‹f› have both problems. Now ‹g› runs for term 8.",
  );
  stage.loses = null;
  const since = stage.seen.length;
  yield* stage.elect("g");
  yield* stage.wait(7);
  const wasDenied = stage.who((event) => event.type === "voteRefused" && event.reason === "logNotUpToDate", since) !== undefined;
  yield* stage.say(
    "upToDate",
    "‹g› won, although ‹c› and ‹d› denied their votes because their logs are more up to date. A majority is enough. ‹g› has appended a no-op, and starts by assuming that every log matches its own: nextIndex is 11 for everyone.",
  );
  const rejections = (): number => stage.seen.slice(since).filter(({ event }) => event.type === "appendRefused").length;
  yield () => rejections() >= 4;
  yield* stage.wait(4);
  yield* stage.say(
    "logMatching",
    "‹g›'s request says: append this if your entry 10 is from term 6. That holds for ‹c› and ‹d›, which replace their extra entries. The other four reject it (✕), with a hint about where their logs might match.",
  );
  yield () => "abef".split("").every((name) => (stage.core("g").progress.get(stage.core(name).id)?.nextIndex ?? 11) < 11);
  yield* stage.wait(4);
  yield* stage.say(
    "nextIndex",
    "‹g› has moved each nextIndex (▲) back to just after the last matching entry, and sends everything from there. ‹e› and ‹f› will have to delete their conflicting entries.",
  );
  yield* stage.all(everyone, ({ commitIndex }) => commitIndex === 11);
  const isRepaired = everyone.split("").every((name) => stage.terms(name) === `${FIGURE_7["g"]} 8`);
  stage.conclude(
    "truncate",
    isFigure && wasDenied && isRepaired,
    "All seven logs now equal the leader's. The leader never changed its own entries, and only uncommitted entries were deleted.",
  );
}

/** An entry of this size fills an AppendEntries request, so the leader's no-op travels separately. */
const LARGE_BYTES = 1024 * 1024 + 1;

export function* oldTerms(stage: Stage): Steps {
  const { sandbox } = stage;
  const matchIndexOf = (name: string): number => stage.core("a").progress.get(stage.core(name).id)?.matchIndex ?? 0;
  yield* stage.elect("b");
  yield* stage.all("abcde", ({ commitIndex }) => commitIndex === 1);
  stage.act("crash", "b");
  yield* stage.restart("b");
  stage.limitEntries({ b: 3 });
  yield* stage.elect("a");
  write(sandbox, "a", LARGE_BYTES);
  yield () => matchIndexOf("b") === 3;
  yield* stage.say(
    "commit",
    "‹a› leads term 2. Its write x = 1, at index 3, has reached only ‹b›. Now ‹a› crashes, and ‹e› runs for term 3.",
  );
  stage.limitEntries({});
  stage.act("crash", "a");
  yield* stage.elect("e");
  yield* stage.all("e", ({ durableIndex }) => durableIndex === 2);
  yield* stage.say(
    "upToDate",
    "‹e› won with the votes of ‹c› and ‹d›, and put a different entry at index 2. It crashes before it can replicate that entry, and ‹a› comes back.",
  );
  stage.act("crash", "e");
  yield* stage.restart("a");
  // c must see the first probe in order to reject it, but never receives the no-op of term 4.
  stage.loses = (message, _from, to) =>
    message.type === "AppendEntries" &&
    (to === "d" ||
      (to === "c" &&
        message.entries.some(({ term }) => term === 4) &&
        stage.core("a").progress.get(stage.core("c").id)?.nextIndex !== 4));
  yield* stage.elect("a");
  yield () => matchIndexOf("b") >= 3 && matchIndexOf("c") === 3;
  const { commitIndex } = stage.core("a");
  yield* stage.say(
    "commit",
    `‹a› leads term 4, and has copied x = 1 to ‹c›. The write is on a majority (‹a›, ‹b› and ‹c›), and ‹a› knows it. Yet ‹a›'s commitIndex is still ${commitIndex}, because the entry is from an older term. To see why, we crash ‹a› again.`,
  );
  stage.act("crash", "a");
  stage.limitEntries({});
  yield* stage.restart("e");
  yield* stage.elect("e");
  yield* stage.say(
    "upToDate",
    "‹e› won term 5. Its last entry is from term 3, which is more up to date than ‹c›'s from term 2, so ‹c› voted for it. Now ‹e› replicates its log.",
  );
  stage.loses = null;
  yield* stage.restart("a");
  yield* stage.all("abcde", (core) => core.commitIndex === 3);
  const isOverwritten = "abcde".split("").every((name) => stage.terms(name) === "1 3 5");
  stage.conclude(
    "commit",
    commitIndex < 2 && isOverwritten,
    "x = 1 was on a majority, and it is gone from every log. Had ‹a› committed it by counting replicas, an acknowledged write would have been lost. This is why a leader counts replicas only for entries of its own term.",
  );
}
