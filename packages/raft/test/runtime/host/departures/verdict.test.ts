/** The pure rules by which a group releases a departing host, and keeps that release. */
import { expect, test } from "vitest";
import { NO_CONFIGURATION } from "../../../../src/core/membership/configuration.js";
import { keepsReleases } from "../../../../src/runtime/host/departures/marks.js";
import { judgeDeparture } from "../../../../src/runtime/host/departures/verdict.js";
import { idOf, idsOf } from "../placement/samples.js";

const report = (voters: string, rest = {}) => [
  { group: 1, isRunning: true, lastIndex: 5, lastTerm: 2, voters: idsOf(voters), votersOutgoing: [], ...rest },
];
type Reports = Record<string, ReturnType<typeof report>>;
const surveyOf = (reports: Reports) => new Map(Object.entries(reports).map(([name, each]) => [idOf(name), each]));
const abc = report("abc");

test.each<[string, Reports, Reports, string, string]>([
  ["all voters run", { a: abc }, { a: abc, b: abc, c: abc }, "weakened", "needed"],
  ["it is down, and the others run", { a: abc }, { a: abc, c: abc }, "weakened", "needed"],
  ["it is not a member", { a: report("ac") }, { a: report("ac") }, "released", "released"],
  ["it is a learner", { a: report("abc") }, { a: report("ac") }, "released", "needed"],
  ["it is the only voter", { b: report("b") }, { b: report("b") }, "needed", "needed"],
  ["another voter is down", { a: abc }, { a: abc, b: abc }, "needed", "needed"],
  ["another voter has failed", { a: abc }, { a: abc, b: abc, c: report("abc", { isRunning: false }) }, "needed", "needed"],
  [
    "another voter is a former host",
    { a: report("abx") },
    { a: report("abx"), b: report("abx"), x: report("abx") },
    "needed",
    "needed",
  ],
  [
    "another voter has not heard from the leader",
    { a: abc },
    { a: abc, c: report("abc", { lastTerm: 1 }) },
    "unconfirmed",
    "needed",
  ],
  ["the old voters need it", { a: abc }, { a: report("ac", { votersOutgoing: idsOf("ab") }), c: abc }, "needed", "needed"],
  ["no leader has responded", {}, { a: report("ac"), c: report("ac") }, "unconfirmed", "unconfirmed"],
  [
    "the leader was deposed",
    { a: report("a") },
    { a: report("a"), c: report("bc", { lastTerm: 3 }) },
    "unconfirmed",
    "unconfirmed",
  ],
  ["the leader has fallen silent", { a: report("ac") }, { c: report("ac") }, "unconfirmed", "unconfirmed"],
])("the standing for the removal and the retirement of b when %s", (_title, led, all, ...expected) => {
  const reports = { led: surveyOf(led), all: surveyOf(all), hosts: idsOf("abc") };
  const standings = (["removal", "retirement"] as const).map((kind) => judgeDeparture({ kind, leaving: idsOf("b") }, reports)(1));
  expect(standings).toEqual(expected);
});

test.each([
  ["abc", "abd", ["c"], "", true],
  ["abc", "abcd", ["c"], "", true],
  ["abc", "ac", ["c"], "", false],
  ["abc", "abcd", ["d"], "", false],
  ["abc", "abx", [], "", false],
  ["abx", "ax", [], "", false],
  ["abc", "ac", ["c"], "b", false],
  ["abcde", "acde", ["c"], "", true],
  ["abcde", "acde", ["c"], "d", false],
  ["abc", "ab", ["b", "c"], "", false],
  ["bc", "abc", ["bc"], "", true],
])("changing %s to %s during the removals %j, with %j down, is allowed: %s", (now, next, removals, down, expected) => {
  const surroundings = { hosts: idsOf("abcde"), removals: removals.map(idsOf), isUp: (id: string) => !idsOf(down).includes(id) };
  expect(keepsReleases({ ...NO_CONFIGURATION, voters: idsOf(now) }, idsOf(next), surroundings)).toBe(expected);
});
