/** What the console tells an operator about each condition, and how it shows bytes as text. */
import { expect, test } from "vitest";
import { SeededRandom } from "../../../raft/src/sim/index.js";
import type { ClusterState } from "../../src/console/api.js";
import { diagnose } from "../../src/console/diagnosis.js";
import { brief, editable, formatKey, formatValue, parseKey, toBase64 } from "../../src/console/format.js";
import { cluster, down, member } from "./states.js";

const [a, b, c] = [member("a", {}, { role: "leader" }), member("b"), member("c")];
const slow = { time: 0, term: 2, appliedPerSecond: 0, syncMs: 300, memoryBytes: 0, dataBytes: 0 };
const second = { type: "secondCluster", message: "discovery shows a second cluster" };

const CASES: readonly (readonly [ClusterState, ...string[]])[] = [
  [cluster([a, b, c]), "good: Healthy"],
  [cluster([a, b, down("c")]), "warn: c is unreachable"],
  [cluster([a, b, down("c")], { leader: null }), "bad: There is no leader", "warn: c is unreachable"],
  [
    cluster([a, down("b"), down("c"), member("d", { voter: false })]),
    "bad: Quorum is lost: 1 of 3 voters is up, and 2 are needed",
  ],
  [cluster([a, b, member("c", {}, { leader: null })]), "warn: c has no contact with the leader"],
  [cluster([a, b, member("c", { lag: 10_001 })]), "warn: c is lagging"],
  [cluster([a, b, member("c", { samples: [slow, slow] })]), "warn: c has a slow disk"],
  [cluster([a, b, member("c", {}, { recovering: "it lost entries" })]), "warn: c is repairing a damaged log"],
  [cluster([a, b, member("c", {}, { dataBytes: 2 ** 28 })]), "warn: c is close to the storage quota"],
  [cluster([a, b, member("c", {}, { memoryBytes: 2 ** 30 })]), "warn: c is low on memory"],
  [cluster([a, b, member("c", {}, { version: "2.0.0" })]), "good: Healthy", "accent: The members run different versions"],
  [cluster([a, down("d", { voter: false, started: false })]), "good: Healthy", "accent: d is joining"],
  [
    cluster([a, b, down("c")], { alarms: [{ memberId: "b", type: "NOSPACE" }] }),
    "bad: NOSPACE alarm: b has exceeded its storage quota",
    "warn: c is unreachable",
  ],
  [
    cluster([a, member("b", {}, { alarms: [second] }), c], { discoveryAlarms: [second] }),
    "bad: Discovery has found a second cluster",
  ],
  [
    cluster([member("a", {}, { state: "founding" }), down("b"), down("c")], { leader: null }),
    "warn: The cluster has not formed yet",
  ],
  [cluster([], { notReady: "waiting for 2 replicas" }), "warn: This member has not joined a cluster yet"],
];

test.each(CASES.map(([state, ...expected]) => ({ state, expected })))("$expected", ({ state, expected }) => {
  expect(diagnose(state).map(({ tone, title }) => `${tone}: ${title}`)).toEqual(expected);
});

test("many elections in the history are reported", () => {
  const history = new Map([["a", new Map([1, 2, 3, 4, 5, 6].map((term) => [term, { term }]))]]);
  expect(diagnose(cluster([a, b, c]), history)).toMatchObject([{ title: "Leadership is unstable" }]);
});

test("a job's warning comes first, and does not hide the cluster's health", () => {
  const [none, one] = [
    { rows: [], total: 0 },
    { rows: ["report"], total: 1 },
  ];
  const findings = diagnose(cluster([a, b, c]), new Map(), { failed: one, late: none, paused: one });
  expect(findings.map(({ title }) => title)).toEqual(["1 job has failed", "Healthy", "1 job is paused"]);
});

test.each([true, false])("the advice for a member names the options that it needs to join (started: %s)", (started) => {
  const { remedy } = diagnose(cluster([a, b, down("c", { started })])).at(-1) ?? {};
  for (const flag of ["--join", "--name", "--peer-address", "--cluster", "--cluster-token"])
    expect(remedy).toContain(`${flag}\``);
});

test("a filter reads every key as the list shows it", () => {
  const random = new SeededRandom(1);
  const parts = ["a", " ", "\\", "n", "x41", "u{41}", "\n", "\0", "é", "\x85", "\xa0", "\u200d", "\u{e0001}", "🙂"];
  const chunks = [...parts.map((part) => atob(toBase64(part))), "\xa0", "\xff"];
  const keys = Array.from({ length: 500 }, () => btoa(Array.from({ length: 4 }, () => random.pick(chunks)).join("")));
  expect(keys.map((key) => parseKey(formatKey(key)))).toEqual(keys);
  for (const text of ["C:\\dir", "a\\", "\\x4", "\\u{110000}"]) expect(parseKey(text)).toBe(toBase64(text));
});

test("invisible characters and binary data are escaped", () => {
  expect(formatKey(toBase64("é\u202etxt\n\0"))).toBe("é\\u202etxt\\n\\x00");
  expect(formatKey(btoa("a\xff"))).toBe("a\\xff");
  expect(formatValue({ bytes: btoa("a\xc3"), size: 3 })).toBe("a…");
});

test("keys that differ in whitespace or in an escape look different", () => {
  const keys = ["a b", "a  b", "a b ", " a b", "a\u00a0b", "a\\xa0b", "a\u200d b", "a\u{e0001} b"];
  expect(keys.map((key) => formatKey(toBase64(key)))).toEqual(
    String.raw`a b|a\x20\x20b|a b\x20|\x20a b|a\u00a0b|a\\xa0b|a\u200d b|a\u{e0001} b`.split("|"),
  );
  expect(formatValue({ bytes: toBase64("a  \\"), size: 4 })).toBe("a  \\");
});

test("a long name is shortened between two characters", () => {
  expect(brief("x".repeat(200))).toBe("x".repeat(200));
  expect(brief("🙂".repeat(5000))).toBe(`${"🙂".repeat(200)}…`);
});

test("editing preserves a byte order mark and CRLF, and refuses what it would damage", () => {
  const draft = editable(toBase64("\ufeffa\r\nb\r\n"));
  expect(draft?.restore(`${draft.text}c\n`)).toBe("\ufeffa\r\nb\r\nc\r\n");
  expect([toBase64("a\r\nb\n"), toBase64("a\rb"), btoa("\xff")].map(editable)).toEqual([null, null, null]);
});
