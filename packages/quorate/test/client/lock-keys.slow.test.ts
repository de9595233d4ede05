/** A watch that starts after a revision must look up whether a deleted key was a lock key. */

import { expect, test } from "vitest";
import { Calls } from "../../src/client/calls/calls.js";
import { LockKeyFilter } from "../../src/client/data/lock-keys.js";
import { CallCode, type Channel, HttpError } from "../../src/client/transport/channel.js";
import { encodeTxnResponse } from "../protocol/encoders.js";

const LOCK_KEY = { key: Buffer.from("lock/2a"), value: Buffer.of(), lease: 0x2an, createRevision: 5, modRevision: 5, version: 1 };
const DELETION = { isDelete: true, keyValue: { ...LOCK_KEY, lease: 0n, createRevision: 0, modRevision: 6, version: 0 } };

function behindProxy(rejections: number): LockKeyFilter {
  let requests = 0;
  const channel: Channel = {
    async unary() {
      if (++requests <= rejections) throw new HttpError(CallCode.UNIMPLEMENTED, "HTTP status 404", 404);
      return encodeTxnResponse(
        { succeeded: true, responses: [{ kind: "range", response: { kvs: [LOCK_KEY], more: false, count: 1 } }] },
        { clusterId: 1n, memberId: 1n, revision: 6, raftTerm: 1 },
      );
    },
    stream: () => expect.unreachable("the lookup needs no stream"),
    close() {},
  };
  return new LockKeyFilter(new Calls(channel), false, undefined);
}

test("the deletion of a lock key stays hidden if a proxy briefly rejects the lookup", async () => {
  expect(await behindProxy(2).filter([DELETION])).toEqual([]);
});

test("a proxy that always rejects the lookup does not block the watch", async () => {
  expect(await behindProxy(Number.POSITIVE_INFINITY).filter([DELETION])).toEqual([DELETION]);
});
