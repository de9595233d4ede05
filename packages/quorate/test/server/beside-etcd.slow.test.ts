/** Sends the same random requests to etcd and to Quorate. All responses and errors must match, including revisions. */
import { spawnSync } from "node:child_process";
import { isDeepStrictEqual } from "node:util";
import { etcdArguments, freePorts, Processes, until } from "@quorate/test-support";
import { afterAll, beforeAll, expect, test } from "vitest";
import {
  decodeCompactionResponse,
  decodeDeleteRangeResponse,
  decodePutResponse,
  decodeRangeResponse,
  decodeTxnResponse,
  encodeCompactionRequest,
  encodeDeleteRangeRequest,
  encodePutRequest,
  encodeRangeRequest,
  encodeTxnRequest,
  type RequestOp,
  type TxnRequest,
  WireReader,
  WireWriter,
} from "../../src/protocol/index.js";
import { compare, deleteRequest, putRequest, rangeRequest } from "../store/harness.js";
import { seeded } from "./differential/random.js";
import { Line } from "./line.js";
import { call, frame, openSingle, type Single } from "./single.js";

/** BESIDE_ETCD selects an etcd binary other than the installed one. */
const program = process.env["BESIDE_ETCD"] ?? "etcd";
const { status, stdout } = spawnSync(program, ["--version"], { encoding: "utf8" });
const missing = status !== 0;
/** From 3.7 on, etcd omits the lease from keys-only responses. */
const hasLeaseWithKeysOnly = Number(/Version: 3\.(\d+)/.exec(stdout)?.[1]) < 7;
if (missing) console.log("etcd is not installed (Debian: etcd-server)");

const REQUESTS = Number(process.env["BESIDE_REQUESTS"] ?? 2000);
const seed = Number(process.env["BESIDE_SEED"] ?? 1);
const { random, one, some } = seeded(seed);

let revision = 1;
const key = (): string => one("a", "b", "c", "ab", "a\0", "\0", "\xff", "z");
// No "from the key on": within a transaction a real etcd can be stopped with it (see txn.ts).
const end = (): string => one("", "", "b", "c", "\xff", "ab");
const range = (): ReturnType<typeof rangeRequest> =>
  rangeRequest({
    key: key(),
    rangeEnd: end(),
    limit: one(0, 0, 1, 2, -1),
    revision: one(0, 0, 0, revision, revision - 2, revision + 1, -1),
    sortOrder: random(3),
    // Equal values and versions have no order of their own in etcd.
    sortTarget: one(0, 0, 3),
    keysOnly: hasLeaseWithKeysOnly && random(4) === 0,
    countOnly: random(6) === 0,
    minModRevision: one(0, 0, revision - 3),
    maxCreateRevision: one(0, 0, revision - 2),
  });
const lease = (): bigint => one(1n, 2n, 3n, -4n);
const put = (): ReturnType<typeof putRequest> =>
  putRequest({
    key: key(),
    value: one("", "1", "2"),
    lease: random(3) === 0 ? lease() : 0n,
    prevKv: random(2) === 0,
    ignoreValue: random(6) === 0,
    ignoreLease: random(6) === 0,
  });
const remove = (): ReturnType<typeof deleteRequest> => deleteRequest({ key: key(), rangeEnd: end(), prevKv: random(2) === 0 });
function operation(depth: number): RequestOp {
  const kind = random(depth > 2 ? 7 : 9);
  if (kind < 3) return { kind: "range", request: range() };
  if (kind < 5) return { kind: "put", request: put() };
  return kind < 7 ? { kind: "deleteRange", request: remove() } : { kind: "txn", request: transaction(depth + 1) };
}
function transaction(depth = 0): TxnRequest {
  const comparison = (): ReturnType<typeof compare> =>
    compare({
      key: key(),
      rangeEnd: end(),
      target: random(5),
      result: random(4),
      number: one(0, 1, revision),
      value: one("", "1"),
      lease: random(2) === 0 ? lease() : 0n,
    });
  return { compare: some(2, comparison), success: some(3, () => operation(depth)), failure: some(3, () => operation(depth)) };
}

/** etcd before 3.6 looks at all puts of a transaction before its ranges; of two faults it then names another one. */
const FAULTS_OF_PUTS = ["etcdserver: key not found", "etcdserver: requested lease not found"];
const FAULTS_OF_RANGES = [
  "etcdserver: mvcc: required revision is a future revision",
  "etcdserver: mvcc: required revision has been compacted",
];
const isOtherOrder = ([theirs, ours]: readonly unknown[]): boolean =>
  FAULTS_OF_PUTS.includes(textOf(theirs)) && FAULTS_OF_RANGES.includes(textOf(ours));
/** On a busy machine either gives a request up after a while. A cluster of one executes it all the same, so the next one compares the two again. */
const isLate = (answer: unknown): boolean => textOf(answer).startsWith("etcdserver: request timed out");
const textOf = (answer: unknown): string =>
  typeof answer === "object" && answer !== null && "text" in answer ? String(answer.text) : "";

const processes = new Processes();
let single: Single;
let etcdPort = 0;
beforeAll(async () => {
  if (missing) return;
  const [client = 0, peer = 0] = await freePorts(2);
  etcdPort = client;
  const urls = { clientUrl: `http://127.0.0.1:${client}`, peerUrls: { a: `http://127.0.0.1:${peer}` } };
  processes.start("etcd", program, etcdArguments({ name: "a", directory: processes.folder(), ...urls }));
  // Neither compacts by itself.
  single = await openSingle(true, { autoCompaction: null });
  let up = false;
  const ask = async (): Promise<void> => {
    const get = frame(encodeRangeRequest(rangeRequest({ key: "a" })));
    while (!up) up = (await call(etcdPort, "/etcdserverpb.KV/Range", get)).code === 0;
  };
  void ask();
  await until(
    () => up,
    () => "etcd to answer",
  );
});
afterAll(async () => {
  if (missing) return;
  await processes.endAll();
  await single.close();
});

interface Asked {
  readonly method: string;
  readonly body: Uint8Array;
  readonly decode: (from: Uint8Array) => unknown;
}

/** The fields of an answer by their numbers; of a message or a key its bytes. */
function fieldsOf(message: Uint8Array): Map<number, (bigint | string)[]> {
  const fields = new Map<number, (bigint | string)[]>();
  const reader = new WireReader(message);
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    const value = (tag & 7) === 0 ? reader.int64Exact() : Buffer.from(reader.view()).toString("latin1");
    fields.set(tag >>> 3, [...(fields.get(tag >>> 3) ?? []), value]);
  }
  return fields;
}

function answerOf(message: Uint8Array, without: readonly number[] = []): object {
  const fields = fieldsOf(message);
  const header = fieldsOf(Buffer.from(String(fields.get(1)?.[0] ?? ""), "latin1"));
  // Keys and leases come in no certain order.
  const rest = [...fields]
    .filter(([field]) => field > 1 && !without.includes(field))
    .map(([field, values]) => [field, values.map(String).sort()]);
  return { header: { revision: Number(header.get(3)?.[0] ?? 0n) }, rest };
}

function numbers(...values: readonly bigint[]): Uint8Array {
  const writer = new WireWriter();
  for (const [index, value] of values.entries()) writer.int64ExactField(index + 1, value);
  return writer.finish();
}

/** No lease here ends by itself. */
const TTL = 100_000n;

function leaseRequest(): Asked {
  const asked = (method: string, body: Uint8Array, decode: Asked["decode"] = answerOf): Asked => ({ method, body, decode });
  const kind = random(10);
  if (kind < 4) return asked("Lease/LeaseGrant", numbers(one(TTL, TTL, TTL, 9_000_000_001n), lease()));
  if (kind < 6) return asked("Lease/LeaseRevoke", numbers(lease()));
  if (kind < 7) return asked("Lease/LeaseKeepAlive", numbers(lease()));
  if (kind < 8) return asked("Lease/LeaseLeases", numbers());
  const decode = (from: Uint8Array): unknown => {
    const left = Number(fieldsOf(from).get(3)?.[0] ?? 0n);
    // The two servers count by themselves.
    return { ...answerOf(from, [3]), isLeft: left > Number(TTL) - 1000 && left < Number(TTL) };
  };
  return asked("Lease/LeaseTimeToLive", numbers(lease(), one(0n, 1n)), decode);
}

function hashRequest(): Asked {
  // For a compaction's revision, newer etcd versions return the hash computed during that compaction (history-hash.ts).
  // After a compaction at revision 0, they also return it for the current revision.
  const revisions = [0, revision - 1, revision - 4, revision + 1].filter((each) => each >= 0 && !compacted.includes(each));
  // Only newer versions say in field 4 which revision it was.
  return {
    method: "Maintenance/HashKV",
    body: numbers(BigInt(one(...revisions))),
    decode: (from) => answerOf(from, [4]),
  };
}

/** The revisions of the last ten compactions, as many as etcd remembers hashes of. */
let compacted: readonly number[] = [];

function request(): Asked {
  const chosen = random(100);
  if (chosen < 15) return leaseRequest();
  if (chosen < 20) return hashRequest();
  const { method, ...rest } = keyValueRequest();
  return { method: `KV/${method}`, ...rest };
}

function keyValueRequest(): Asked {
  const kind = random(100);
  if (kind < 30) return { method: "Range", body: encodeRangeRequest(range()), decode: decodeRangeResponse };
  if (kind < 55) return { method: "Put", body: encodePutRequest(put()), decode: decodePutResponse };
  if (kind < 65) return { method: "DeleteRange", body: encodeDeleteRangeRequest(remove()), decode: decodeDeleteRangeResponse };
  if (kind < 97) {
    const decode = (from: Uint8Array): unknown => {
      const inner: number[] = [];
      return { ...decodeTxnResponse(from, inner), inner };
    };
    return { method: "Txn", body: encodeTxnRequest(transaction()), decode };
  }
  const at = one(revision - 5, revision, revision + 1, 0);
  if (at > (compacted.at(-1) ?? -1) && at <= revision) compacted = [...compacted, at].slice(-10);
  // Physical: until it has removed what it will, etcd may count that in its hash.
  const body = encodeCompactionRequest({ revision: at, physical: true });
  return { method: "Compact", body, decode: decodeCompactionResponse };
}

test.skipIf(missing)("this server responds like a real etcd", { timeout: 300_000 + REQUESTS * 50 }, async () => {
  const lines = [etcdPort, single.port].map((port) => new Line(port));
  let late = 0;
  for (let count = 0; count < REQUESTS; count += 1) {
    const { method, body, decode } = request();
    const answers = await Promise.all(
      lines.map(async (line) => {
        const { code, text, message } = await line.ask(`/etcdserverpb.${method}`, body);
        if (code !== 0) return { code, text };
        const { header, ...rest } = decode(message) as { readonly header: { readonly revision: number } };
        revision = Math.max(revision, header.revision);
        return { revision: header.revision, ...rest };
      }),
    );
    const where = `BESIDE_SEED=${seed}, request ${count}: ${method} ${Buffer.from(body).toString("hex")}`;
    if (answers.some(isLate)) {
      late += 1;
      continue;
    }
    // What `expect` does for its message takes longer than the requests.
    if (isDeepStrictEqual(answers[1], answers[0])) continue;
    if (method !== "KV/Txn" || !isOtherOrder(answers)) expect(answers[1], where).toEqual(answers[0]);
  }
  for (const line of lines) line.close();
  expect(revision).toBeGreaterThan(100);
  expect(late).toBeLessThan(1 + REQUESTS / 100);
});
