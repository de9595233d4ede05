/** The queue of responses that could not be sent. sim/known-outcomes.test.ts tests it on complete nodes. */

import { expect, test } from "vitest";
import type { Message } from "../../src/core/message.js";
import { UnsentResponses } from "../../src/runtime/group/peers/unsent-responses.js";
import type { PeerHello } from "../../src/runtime/ports.js";
import { PROTOCOL_VERSION } from "../../src/runtime/wire/handshake.js";

const HELLO: PeerHello = {
  clusterId: new Uint8Array(16),
  name: "b",
  incarnation: 1n,
  boot: 1,
  founders: [],
  processId: 1n,
  version: PROTOCOL_VERSION,
};
const HEARTBEAT: Message = { type: "Heartbeat", term: 1, leaderCommit: 9, readRound: 0, leases: false };
const response = (requestId: number): Message => ({
  type: "ProposeResponse",
  term: 1,
  requestId,
  firstIndex: 9,
  entryTerm: 1,
  refusal: null,
});

/** The connection accepts messages until it has taken `capacity` of them. */
function queueOf(...messages: Message[]) {
  const link = { hello: HELLO, capacity: 0, sent: [] as Message[] };
  const send = (_to: string, message: Message): boolean => link.sent.length < link.capacity && link.sent.push(message) > 0;
  const queue = new UnsentResponses({ helloOf: () => link.hello }, { send });
  queue.requestedBy("b", HELLO);
  for (const message of messages) queue.send("b", message);
  link.capacity = Number.POSITIVE_INFINITY;
  return { queue, link };
}

test("only responses are kept, and each is sent once, before any later message", () => {
  const request: Message = { type: "ProposeRequest", term: 1, requestId: 7, entryType: "command", commands: [] };
  const { queue, link } = queueOf(response(1), HEARTBEAT, request, response(2));
  link.capacity = 1;
  expect(queue.send("b", HEARTBEAT)).toBe(false);
  link.capacity = 10;
  expect(queue.send("b", HEARTBEAT)).toBe(true);
  expect(link.sent).toEqual([response(1), response(2), HEARTBEAT]);
});

test.each([
  ["a restart", { boot: 2 }],
  ["a disk rollback", { processId: 2n }],
])("responses are dropped after %s", (_, change) => {
  for (const asksFirst of [false, true]) {
    const { queue, link } = queueOf(response(1));
    link.hello = { ...HELLO, ...change };
    if (asksFirst) queue.requestedBy("b", link.hello);
    queue.send("b", HEARTBEAT);
    expect(link.sent).toEqual([HEARTBEAT]);
  }
});

test("the oldest response is dropped at the limit", () => {
  const { queue, link } = queueOf(...Array.from({ length: 4097 }, (_, id) => response(id)));
  queue.sendWaiting("b");
  expect([link.sent.length, link.sent[0]]).toEqual([4096, response(1)]);
});

test("the oldest member is forgotten at the limit", () => {
  const { queue, link } = queueOf(response(1));
  for (let id = 0; id < 128; id += 1) queue.requestedBy(`m${id}`, HELLO);
  queue.sendWaiting("b");
  expect(link.sent).toEqual([]);
});
