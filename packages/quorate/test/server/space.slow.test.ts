/** A member that reaches its quota: which requests are rejected, with etcd's messages, and how the member recovers. */
import { afterEach, expect, test } from "vitest";
import { AlarmResponseSchema, StatusResponseSchema } from "../../src/protocol/gen/maintenance_pb.js";
import {
  encodeCompactionRequest,
  encodeDeleteRangeRequest,
  encodePutRequest,
  encodeRangeRequest,
  encodeTxnRequest,
  type RequestOp,
  WireWriter,
} from "../../src/protocol/index.js";
import { decode } from "../../src/protocol/rpc.js";
import { GrpcCode } from "../../src/server/index.js";
import { AlarmType } from "../../src/store/index.js";
import { deleteRequest, putRequest, rangeRequest } from "../store/harness.js";
import { type Answer, call, frame, openSingle, type Single } from "./single.js";

const KIB = 1024;
const QUOTA_BYTES = 4096 * KIB;
const NO_SPACE = { code: GrpcCode.RESOURCE_EXHAUSTED, text: "etcdserver: mvcc: database space exceeded" };
type Outcome = Pick<Answer, "code" | "text">;
const OK: Outcome = { code: GrpcCode.OK, text: "" };

let single: Single | null = null;
afterEach(async () => {
  await single?.close();
  single = null;
});

async function ask(path: string, request: Uint8Array): Promise<Answer> {
  return call(single?.port ?? 0, `/etcdserverpb.${path}`, frame(request));
}
async function outcome(path: string, request: Uint8Array): Promise<Outcome> {
  const { code, text } = await ask(path, request);
  return { code, text };
}
const put = (key: string, bytes: number): Promise<Outcome> =>
  outcome("KV/Put", encodePutRequest(putRequest({ key, value: "x".repeat(bytes) })));
const txn = (op: RequestOp): Promise<Outcome> => outcome("KV/Txn", encodeTxnRequest({ compare: [], success: [], failure: [op] }));

const [GET, ACTIVATE, DEACTIVATE] = [0, 1, 2];
async function alarms(action: number, memberId = 0n, type = 0): Promise<readonly string[]> {
  const request = new WireWriter(32);
  request.int64Field(1, action);
  request.int64ExactField(2, memberId);
  request.int64Field(3, type);
  const answer = await ask("Maintenance/Alarm", request.finish());
  expect({ code: answer.code, text: answer.text }).toEqual(OK);
  return decode(AlarmResponseSchema, answer.message).alarms.map(({ memberID, alarm }) => `${memberID} ${alarm}`);
}
async function status(): Promise<{ memberId: bigint | undefined; dbSize: number; errors: readonly string[] }> {
  const { header, dbSize, errors } = decode(StatusResponseSchema, (await ask("Maintenance/Status", new Uint8Array(0))).message);
  return { memberId: header?.memberId, dbSize: Number(dbSize), errors };
}
const health = async (): Promise<string> => (await fetch(`http://127.0.0.1:${single?.port}/health`)).text();

test("a full member rejects writes until space is freed and the alarm is disarmed", { timeout: 60_000 }, async () => {
  single = await openSingle(true, { quotaBytes: QUOTA_BYTES, autoCompaction: null });
  expect((await status()).dbSize).toBeGreaterThan(0);
  expect(await alarms(GET)).toEqual([]);
  let written = 0;
  let answer: Outcome = OK;
  for (; answer.code === GrpcCode.OK && written < 100; written += 1) answer = await put("k", 400 * KIB);
  expect(answer).toEqual(NO_SPACE);
  expect(written).toBeGreaterThan(5);
  const { memberId, errors, dbSize } = await status();
  expect(dbSize).toBeLessThanOrEqual(QUOTA_BYTES);
  expect(errors).toEqual([`memberID:${memberId} alarm:NOSPACE`]);
  expect(await alarms(GET)).toEqual([`${memberId} ${AlarmType.NOSPACE}`]);
  expect(await health()).toBe('{"health":"false","reason":"ALARM NOSPACE"}');

  expect(await put("small", 1)).toEqual(NO_SPACE);
  expect(await txn({ kind: "put", request: putRequest({ key: "small" }) })).toEqual(NO_SPACE);
  const nested = { compare: [], success: [{ kind: "put", request: putRequest({ key: "small" }) }], failure: [] } as const;
  expect(await txn({ kind: "txn", request: nested })).toEqual(NO_SPACE);
  expect(await outcome("KV/Range", encodeRangeRequest(rangeRequest({ key: "k" })))).toEqual(OK);
  expect(await txn({ kind: "deleteRange", request: deleteRequest({ key: "none" }) })).toEqual(OK);
  expect(await outcome("KV/DeleteRange", encodeDeleteRangeRequest(deleteRequest({ key: "k" })))).toEqual(OK);
  const revision = single.server.node.read((machine) => machine.currentRevision);
  const compaction = encodeCompactionRequest({ revision: await revision, physical: true });
  expect(await outcome("KV/Compact", compaction)).toEqual(OK);

  // Room alone does not end it, as in etcd: somebody is to look.
  expect(await put("small", 1)).toEqual(NO_SPACE);
  expect(await alarms(DEACTIVATE, memberId, AlarmType.NOSPACE)).toEqual([`${memberId} ${AlarmType.NOSPACE}`]);
  expect(await alarms(GET)).toEqual([]);
  expect(await put("small", 1)).toEqual(OK);
  expect((await status()).errors).toEqual([]);
  expect(await health()).toBe('{"health":"true","reason":""}');
});

test("an alarm can be raised and disarmed manually", { timeout: 60_000 }, async () => {
  single = await openSingle(true);
  expect(await alarms(ACTIVATE, 0n, AlarmType.NOSPACE)).toEqual([`0 ${AlarmType.NOSPACE}`]);
  expect(await alarms(ACTIVATE, 0n, AlarmType.NOSPACE)).toEqual([`0 ${AlarmType.NOSPACE}`]);
  expect(await alarms(GET, 0n, AlarmType.CORRUPT)).toEqual([]);
  expect(await put("k", 1)).toEqual(NO_SPACE);
  expect(await alarms(DEACTIVATE, 0n, AlarmType.NOSPACE)).toEqual([`0 ${AlarmType.NOSPACE}`]);
  expect(await alarms(DEACTIVATE, 0n, AlarmType.NOSPACE)).toEqual([]);
  expect(await put("k", 1)).toEqual(OK);
});

test("history is compacted before any write is rejected", { timeout: 60_000 }, async () => {
  single = await openSingle(true, { quotaBytes: QUOTA_BYTES });
  for (let written = 0; written < 60; written += 1) expect(await put(`k${written % 2}`, 400 * KIB)).toEqual(OK);
  expect((await status()).dbSize).toBeLessThanOrEqual(QUOTA_BYTES);
  // Data that is not history stays, and is refused like any other.
  let answer: Outcome = OK;
  for (let written = 0; answer.code === GrpcCode.OK && written < 100; written += 1)
    answer = await put(`more${written}`, 400 * KIB);
  expect(answer).toEqual(NO_SPACE);
  expect(await outcome("KV/Range", encodeRangeRequest(rangeRequest({ key: "more0" })))).toEqual(OK);
});

test("early compaction for lack of space is logged, once a minute", async () => {
  const warnings: string[] = [];
  single = await openSingle(true, { quotaBytes: QUOTA_BYTES }, { warn: (text) => warnings.push(text) });
  for (let write = 0; write < 150; write += 1) expect(await put("key", 64 * KIB)).toEqual(OK);
  const line = /^compacted history up to revision \d+ of \d+, earlier than the configured retention.* raise --quota-bytes/;
  expect(warnings).toEqual([expect.stringMatching(line)]);
});
