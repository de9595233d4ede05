/** What the session table tells the leader about future requests, and an on-disk machine about past ones. */
import { expect, test } from "vitest";
import { encodeSessionRequest, type SessionRequest } from "../../../../src/runtime/group/session-table/request.js";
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
  const forecast = table.forecast(1);
  const decisions = [call(1), call(2), call(2), OPEN, null, call(1, 0)].map((request) => forecast(request, 60));
  expect(decisions).toEqual(["respond", "run", "respond", "respond", "respond", "expired"]);
  expect(table.sessions).toEqual(used().sessions);
});

test("a new leader's forecast continues the cluster's time", () => {
  expect([100, 101].map((ledFor) => used().forecast(2)(call(2), ledFor))).toEqual(["run", "expired"]);
});

test("a forecast remembers a closed session until the table has closed it too", () => {
  const table = used();
  table.begin(sessionEntry(3, 1, 50, OPEN));
  const forecast = table.forecast(1);
  for (const session of [1, 3]) forecast({ kind: "close", session }, 60);
  expect([forecast(call(2), 60), forecast(call(1, 3), 60)]).toEqual(["expired", "expired"]);
});

test("a slot that the leader has found expired changes no session, but advances the time", () => {
  const table = used();
  const slot = { ledFor: 70, request: encodeSessionRequest({ kind: "close", session: 1 }), decision: "expired" } as const;
  expect(table.applySlot({ index: 3, term: 1 }, slot, new Uint8Array())).toEqual({ type: "expired" });
  expect([table.time, table.sessions]).toEqual([70, used().sessions]);
});

test("a member stops if its leader has run a command that the session had executed", () => {
  const slot = { ledFor: 60, request: encodeSessionRequest(call(1)), decision: "run" } as const;
  expect(() => used().applySlot({ index: 3, term: 1 }, slot, new Uint8Array())).toThrow("exactly the new commands");
});

test("a session that was used, opened or expired is reported as changed once", () => {
  const table = used();
  table.watchChanges();
  table.begin(sessionEntry(3, 1, 60, call(2)));
  expect([table.takeChanged(), table.takeChanged()]).toEqual([[1], []]);
  table.begin(sessionEntry(4, 1, 200, OPEN));
  expect(table.takeChanged()).toEqual([1, 4]);
});
