/** What the session table tells the leader about future requests, and an on-disk machine about past ones. */
import { expect, test } from "vitest";
import type { SessionRequest } from "../../../../src/runtime/group/session-table/request.js";
import { SessionTable } from "../../../../src/runtime/group/session-table/table.js";
import { sessionEntry } from "./table-script.js";

const OPEN = { kind: "open", expireAfter: 100, maxSessions: 10, maxRequests: 10, maxResultBytes: 100 } as const;
const call = (sequence: number, session = 1): SessionRequest => ({
  kind: "command",
  session,
  sequence,
  lowestWaiting: 1,
  command: Uint8Array.of(1),
});

/** Session 1 has executed its first command at time 50 of term 1. */
function used(): SessionTable {
  const table = new SessionTable();
  for (const [position, request] of [OPEN, call(1)].entries())
    table.begin(sessionEntry(position + 1, 1, 50, request)).finish(undefined);
  return table;
}

test("a forecast executes each command once, and leaves the table unchanged", () => {
  const table = used();
  expect([call(1), call(2), call(2), OPEN, call(1, 0)].map(table.forecast(1, 60))).toEqual([false, true, false, false, false]);
  expect(table.sessions).toEqual(used().sessions);
});

test("a new leader's forecast continues the cluster's time", () => {
  expect([100, 101].map((ledFor) => used().forecast(2, ledFor)(call(2)))).toEqual([true, false]);
});

test("a forecast knows a session whose opening has not been applied", () => {
  expect(used().forecast(1, 60, [{ index: 3, ledFor: 55, request: OPEN }])(call(1, 3))).toBe(true);
});

test("a session that was used, opened or expired is reported as changed once", () => {
  const table = used();
  table.watchChanges();
  table.begin(sessionEntry(3, 1, 60, call(2)));
  expect([table.takeChanged(), table.takeChanged()]).toEqual([[1], []]);
  table.begin(sessionEntry(4, 1, 200, OPEN));
  expect(table.takeChanged()).toEqual([1, 4]);
});
