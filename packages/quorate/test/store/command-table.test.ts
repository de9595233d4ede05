/** The rows of the log commands. auth.test.ts and feature-version.test.ts cover their access rules and versions. */
import { expect, test } from "vitest";
import { deleteOp, putOp, rangeOp, txnRequest } from "../../src/protocol/kv/operations.js";
import { encodeTxnRequest } from "../../src/protocol/kv/request-codec.js";
import {
  commandOnBehalfOf,
  commandText,
  commandWrites,
  encodeCommand,
  raiseFeatureVersionCommand,
  startRevisionCommand,
} from "../../src/store/index.js";

test("log inspect can describe the commands that a discovered cluster starts with", () => {
  expect(commandText(raiseFeatureVersionCommand(3))).toBe("raise the feature version to 3");
  expect(commandText(startRevisionCommand(1_700_000))).toBe("start the revisions at 1700000");
});

test("a command on behalf of a user names that user", () => {
  const command = commandOnBehalfOf({ kind: "token", user: "alice", revision: 1 }, startRevisionCommand(5));
  expect(commandText(command)).toBe('start the revisions at 5 as "alice"');
});

test("an unknown command has no description", () => {
  expect(() => commandText(Uint8Array.of(0xff))).toThrow("unknown kind");
});

test("the writes of a transaction include every branch, with whole keys", () => {
  const name = "é".repeat(100);
  const key = Buffer.from(name);
  const nested = txnRequest({ success: [deleteOp({ key, rangeEnd: Uint8Array.of(0xff) })] });
  const success = [rangeOp({ key }), putOp({ key, value: Buffer.from("1") })];
  const txn = encodeCommand("txn", encodeTxnRequest(txnRequest({ success, failure: [{ kind: "txn", request: nested }] })));
  expect(commandWrites(commandOnBehalfOf({ kind: "token", user: "alice", revision: 1 }, txn))).toEqual([
    `then put "${name}" = "1"`,
    `else then delete "${name}" to "\\xff"`,
  ]);
  expect(commandWrites(startRevisionCommand(5))).toBeNull();
});
