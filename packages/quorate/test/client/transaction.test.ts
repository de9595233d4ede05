/** Transaction isolation, against a server that commits other writes between a transaction's reads. */
import { expect, test } from "vitest";
import { Store } from "../../src/client/store.js";
import { CallCode, CallError, type Channel, RefusedCall } from "../../src/client/transport/channel.js";
import { text } from "../../src/index.js";
import { decodeRangeRequest } from "../../src/protocol/index.js";
import { decodeResult, encodeCommand, encodeResponseWithHeader } from "../../src/store/index.js";
import { inOneGo } from "../../src/store/steps.js";
import { putRequest, TestStore } from "../store/harness.js";

const ORIGIN = { clusterId: 1n, memberId: 2n, raftTerm: 3 };

/** `afterRead` is called once, between the first response and the second. */
function open(server: TestStore, afterRead: () => void): Store {
  let reads = 0;
  const unary = async (path: string, request: Uint8Array): Promise<Uint8Array> => {
    if (path.startsWith("/quoratepb.")) throw new RefusedCall(CallCode.UNIMPLEMENTED, "unknown service");
    if (path.endsWith("/Range")) {
      const answer = inOneGo(server.machine.rangeResponseInSteps(decodeRangeRequest(request), ORIGIN));
      if ("code" in answer) throw new CallError(CallCode.INTERNAL, answer.message);
      reads += 1;
      if (reads === 1) afterRead();
      return Buffer.concat(answer);
    }
    const result = decodeResult(server.command(encodeCommand("txn", request)));
    if (!result.ok) throw new CallError(CallCode.INTERNAL, result.fault.message);
    return encodeResponseWithHeader(ORIGIN, result);
  };
  const stream = (): never => expect.unreachable("nothing is watched");
  const channel: Channel = { unary, stream, close() {} };
  return Store.over(channel, text);
}

test("concurrent range reads see one revision, and a new key in either range causes a conflict", async () => {
  const server = new TestStore();
  server.put({ key: "b/1", value: "" });
  await using store = open(server, () => void server.put({ key: "a/1", value: "" }));
  const seen: (readonly number[])[] = [];
  await store.transact(async (transaction) => {
    const lists = await Promise.all([transaction.list("a/"), transaction.list("b/")]);
    seen.push(lists.map(({ length }) => length));
    transaction.put("keys", String(lists.flat().length));
  });
  expect(seen).toEqual([
    [0, 1],
    [1, 1],
  ]);
  expect(await store.get("keys")).toBe("2");
});

test("a read-only transaction also sees one revision", async () => {
  const server = new TestStore();
  const write = (value: string): void => {
    server.txn({ success: ["one", "other"].map((key) => ({ kind: "put", request: putRequest({ key, value }) })) });
  };
  write("old");
  await using store = open(server, () => write("new"));
  const seen = await store.transact((transaction) => Promise.all([transaction.get("one"), transaction.get("other")]));
  expect(seen).toEqual(["old", "old"]);
});
