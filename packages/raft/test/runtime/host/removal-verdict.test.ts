/** When the reports of the hosts prove that a group can no longer serve. Each letter is a host. */
import { expect, test } from "vitest";
import { NO_CONFIGURATION } from "../../../src/core/membership/configuration.js";
import { judgeStop } from "../../../src/runtime/host/groups/removal-verdict.js";
import { standInId } from "../../../src/runtime/host/list/stand-in.js";
import { memberId, memberName } from "../../../src/runtime/member-id.js";
import type { StopReport } from "../../../src/runtime/wire/host-notes.js";

const idOf = (name: string): string => memberId(name, BigInt(name.charCodeAt(0)));
const ids = (names: string): string[] => Array.from(names, idOf);

const EMPTY: StopReport = { group: 1, log: null, isComplete: true, promisedTo: null };

/** `voters` is such as "abc", or "abc>ade" for a joint configuration. */
function log(voters: string, lastTerm = 1, lastIndex = 10): StopReport {
  const [incoming = "", outgoing = ""] = voters.split(">").reverse();
  return {
    ...EMPTY,
    log: { group: 1, isRunning: true, lastIndex, lastTerm, voters: ids(incoming), votersOutgoing: ids(outgoing) },
  };
}

function verdictOn(reports: Record<string, StopReport>, { founders = ids("abc"), hosts = "abcde", promisesExpiredBy = 0 } = {}) {
  const verdict = judgeStop({
    record: { group: 1, name: "g", founding: { ...NO_CONFIGURATION, voters: founders } },
    stops: new Map(Object.entries(reports).map(([name, report]) => [idOf(name), { report, receivedAt: 5 }])),
    hosts: ids(hosts),
    promisesExpiredBy,
  });
  const names = verdict.is === "waiting" ? verdict.hosts : verdict.is === "lost" ? verdict.voters : [];
  return `${verdict.is} ${names.map(memberName).join("")}`.trim();
}

test("the voters that have not stopped must be no majority", () => {
  expect(verdictOn({ a: log("abc"), d: EMPTY, e: EMPTY })).toBe("waiting bc");
  expect(verdictOn({ a: log("abc"), b: log("abc") })).toBe("stopped");
  expect(verdictOn({ a: log("abcd") })).toBe("waiting bcd");
  expect(verdictOn({ a: log("abcd"), b: log("abcd") })).toBe("stopped");
});

test("initial members that never had data block the initial voters", () => {
  expect(verdictOn({ a: EMPTY, b: EMPTY })).toBe("stopped");
  expect(verdictOn({ a: EMPTY, d: log("") })).toBe("waiting bc");
});

test("the newest log decides, by term and then by index", () => {
  expect(verdictOn({ a: log("cde", 2, 5), b: log("abc", 1, 50) })).toBe("waiting cde");
  expect(verdictOn({ a: log("abc", 1, 5), b: log("cde", 1, 6) })).toBe("waiting cde");
});

test("both halves of a joint configuration must be blocked", () => {
  expect(verdictOn({ a: log("abc>cde"), b: log("abc>cde") })).toBe("waiting cde");
  expect(verdictOn({ d: log("abc>cde"), e: log("abc>cde") })).toBe("waiting abc");
  expect(verdictOn({ a: log("abc>cde"), c: log("abc"), d: EMPTY })).toBe("stopped");
});

test("a host that may have lost entries counts only once all hosts have stopped", () => {
  const damaged = { ...log("abc"), isComplete: false };
  expect(verdictOn({ a: log("abc"), b: damaged })).toBe("waiting c");
  expect(verdictOn({ a: damaged, b: damaged, c: damaged, d: EMPTY })).toBe("waiting e");
  expect(verdictOn({ a: damaged, b: damaged, c: damaged, d: EMPTY, e: EMPTY })).toBe("stopped");
});

test("a promised lease must have expired, unless its holder has stopped", () => {
  const promised = { ...log("abc"), promisedTo: idOf("c") };
  expect(verdictOn({ a: promised, b: log("abc") })).toBe("leased");
  expect(verdictOn({ a: promised, b: log("abc") }, { promisesExpiredBy: 5 })).toBe("stopped");
  expect(verdictOn({ a: promised, c: log("abc") })).toBe("stopped");
  expect(verdictOn({ a: { ...promised, promisedTo: "" }, c: log("abc") })).toBe("leased");
});

test("voters that were removed from the cluster may still run, and are lost only once no host can know better", () => {
  expect(verdictOn({ a: log("abc"), d: EMPTY }, { hosts: "ade" })).toBe("waiting e");
  expect(verdictOn({ a: log("abc"), d: EMPTY, e: EMPTY }, { hosts: "ade" })).toBe("lost bc");
  expect(verdictOn({ a: log("abc"), d: log("ade", 2) }, { hosts: "ade" })).toBe("stopped");
});

test("a group that is being restored waits for the host that restores it", () => {
  const founders = [standInId(BigInt("c".charCodeAt(0)))];
  expect(verdictOn({ a: EMPTY, b: EMPTY }, { founders })).toBe("waiting c");
  expect(verdictOn({ c: EMPTY }, { founders })).toBe("stopped");
});
