/** Calls to a new single-member cluster, in order, and Quorate's responses. */
import { base64, Exchange, post } from "./client.js";

export interface Call {
  readonly name: string;
  readonly path: string;
  readonly body: string;
  /** For a stream that stays open: how many lines to wait for. */
  readonly lines: number | undefined;
  readonly expected: Outcome;
}

export interface Outcome {
  readonly status: number;
  /** A header is reduced to its revision. */
  readonly messages: readonly unknown[];
}

const [A, B, ONE, TWO] = ["a", "b", "1", "2"].map(base64);
const LEASE = "9007199254740993";
const NAME = base64("job");
const HOLDER = base64("job/20000000000001");
const ALL = { key: base64("\0"), range_end: base64("\0") };

const kv = (key: unknown, created: number, modified: number, version: number, value?: string) => ({
  key,
  create_revision: String(created),
  mod_revision: String(modified),
  version: String(version),
  ...(value !== undefined && { value }),
});
const ok = (revision: number | null, fields: object = {}): Outcome => ({
  status: 200,
  messages: [{ header: revision, ...fields }],
});
const streamed = (...results: readonly object[]): Outcome => ({ status: 200, messages: results.map((result) => ({ result })) });
const failed = (status: number, code: number, message: string): Outcome => ({
  status,
  messages: [{ error: message, code, message }],
});

function call(name: string, path: string, body: object | string, expected: Outcome, lines?: number): Call {
  return { name, path, body: typeof body === "string" ? body : JSON.stringify(body), expected, lines };
}

const CANDIDATE = { name: NAME, key: HOLDER, rev: "8", lease: LEASE };

export const CALLS: readonly Call[] = [
  call("put", "/v3/kv/put", { key: A, value: ONE }, ok(2)),
  call("put in camel case", "/v3beta/kv/put", { key: A, value: TWO, prevKv: true }, ok(3, { prev_kv: kv(A, 2, 2, 1, ONE) })),
  call("the oldest prefix", "/v3alpha/kv/range", { key: B }, ok(3)),
  call("range in the past", "/v3/kv/range", { key: A, revision: 2 }, ok(3, { kvs: [kv(A, 2, 2, 1, ONE)], count: "1" })),
  call(
    "transaction",
    "/v3/kv/txn",
    {
      compare: [{ key: B, target: "VERSION", result: 0, version: "0" }],
      success: [{ request_put: { key: B } }, { requestRange: { ...ALL, count_only: true } }],
    },
    ok(4, { succeeded: true, responses: [{ response_put: { header: 4 } }, { response_range: { header: 4, count: "2" } }] }),
  ),
  call(
    "sorted range",
    "/v3/kv/range",
    { ...ALL, limit: "1", sort_order: "DESCEND", unknown: { field: 1 } },
    ok(4, { kvs: [kv(B, 4, 4, 1)], more: true, count: "2" }),
  ),
  call("delete", "/v3/kv/deleterange", { key: B, prev_kv: true }, ok(5, { deleted: "1", prev_kvs: [kv(B, 4, 4, 1)] })),
  call("no body", "/v3/kv/range", "", failed(400, 3, "etcdserver: key is not provided")),
  call("text after the request", "/v3/kv/range", `{"key":"${B}"} {"key":"${A}"}`, ok(5)),
  call(
    "truncated JSON",
    "/v3/kv/put",
    '{"key":',
    failed(400, 3, "the request is not valid JSON: it ends before its closing brace"),
  ),
  call("a key that is not base64", "/v3/kv/put", { key: "a b" }, failed(400, 3, '"key" is "a b": it must be a base64 string')),
  call(
    "a misspelled enum value",
    "/v3/kv/range",
    { key: B, sort_order: "DOWN" },
    failed(400, 3, '"sort_order" is "DOWN": it must be one of NONE, ASCEND, DESCEND'),
  ),
  call("unknown path", "/v3/kv/get", {}, failed(404, 5, "Not Found")),
  call(
    "watch",
    "/v3/watch",
    { create_request: { key: B, start_revision: 5, watch_id: 7, filters: ["NOPUT"] } },
    streamed(
      { header: 5, watch_id: "7", created: true },
      { header: 5, watch_id: "7", events: [{ type: "DELETE", kv: { key: B, mod_revision: "5" } }] },
    ),
    2,
  ),
  call("compact", "/v3/kv/compaction", { revision: 4, physical: true }, ok(5)),
  call(
    "compacted",
    "/v3/kv/range",
    { key: A, revision: 3 },
    failed(400, 11, "etcdserver: mvcc: required revision has been compacted"),
  ),
  call(
    "watch of a compacted revision",
    "/v3/watch",
    { create_request: { key: A, start_revision: 2 } },
    streamed({ header: 5, created: true }, { header: null, canceled: true, compact_revision: "4" }),
    2,
  ),
  call("a lease ID as a number", "/v3/lease/grant", `{"ID":${LEASE},"TTL":600}`, ok(5, { ID: LEASE, TTL: "600" })),
  call("duplicate lease", "/v3/lease/grant", { ID: LEASE, TTL: 600 }, failed(400, 9, "etcdserver: lease already exists")),
  call(
    "two renewals in one body",
    "/v3/lease/keepalive",
    `{"ID":"${LEASE}"}\n{"ID":"5"}`,
    streamed({ header: 5, ID: LEASE, TTL: "600" }, { header: 5, ID: "5" }),
  ),
  call("leases", "/v3/kv/lease/leases", "", ok(5, { leases: [{ ID: LEASE }] })),
  call("unknown lease", "/v3/kv/lease/timetolive", { ID: 5 }, ok(5, { ID: "5", TTL: "-1" })),
  call("revoke of an unknown lease", "/v3/lease/revoke", { ID: 5 }, failed(404, 5, "etcdserver: requested lease not found")),
  call("lock", "/v3/lock/lock", { name: NAME, lease: LEASE }, ok(6, { key: HOLDER })),
  call("unlock", "/v3/lock/unlock", { key: HOLDER }, ok(7)),
  call("no leader", "/v3/election/leader", { name: NAME }, failed(500, 2, "election: no leader")),
  call("campaign", "/v3/election/campaign", { name: NAME, lease: LEASE, value: ONE }, ok(8, { leader: CANDIDATE })),
  call("proclaim", "/v3/election/proclaim", { leader: CANDIDATE, value: TWO }, ok(9)),
  call(
    "observe",
    "/v3/election/observe",
    { name: NAME },
    streamed({ header: 9, kv: { ...kv(HOLDER, 8, 9, 2, TWO), lease: LEASE } }),
    1,
  ),
  call("resign", "/v3/election/resign", { leader: CANDIDATE }, ok(10)),
  call("revoke", "/v3/kv/lease/revoke", { ID: LEASE }, ok(10)),
  call("add a role", "/v3/auth/role/add", { name: "reader" }, ok(10)),
  call("grant a permission", "/v3/auth/role/grant", { name: "reader", perm: { permType: "WRITE", ...ALL } }, ok(10)),
  call("get a role", "/v3/auth/role/get", { role: "reader" }, ok(10, { perm: [{ permType: "WRITE", ...ALL }] })),
  call("add a user", "/v3/auth/user/add", { name: "app", options: { no_password: true } }, ok(10)),
  call("list users", "/v3/auth/user/list", {}, ok(10, { users: ["app"] })),
  call("enable without root", "/v3/auth/enable", {}, failed(400, 9, "etcdserver: root user does not exist")),
  call("alarms", "/v3/maintenance/alarm", { action: "GET" }, ok(10)),
  call("unknown member", "/v3/cluster/member/promote", { ID: "5" }, failed(404, 5, "etcdserver: member not found")),
];

export async function outcomeOf(port: number, { path, body, lines }: Call): Promise<Outcome> {
  if (lines === undefined) return parsed(await post(port, path, body));
  const exchange = new Exchange(port, path);
  exchange.request.end(body);
  await exchange.lines(lines);
  exchange.request.destroy();
  return parsed(await exchange.answer());
}

function parsed({ status, text }: { readonly status: number; readonly text: string }): Outcome {
  const reduced = (name: string, value: { readonly revision?: string }): unknown =>
    name !== "header" ? value : value.revision === undefined ? null : Number(value.revision);
  const lines = text.split("\n").filter((line) => line !== "");
  return { status, messages: lines.map((line): unknown => (line.startsWith("{") ? JSON.parse(line, reduced) : line)) };
}
