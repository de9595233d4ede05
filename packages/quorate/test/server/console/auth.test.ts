/** What the console's routes reveal to whom while authentication is enabled. */
import { GENEROUS_MS } from "@quorate/test-support";
import { expect, test } from "vitest";
import { leadsElsewhere } from "../../../src/server/console/peers.js";
import type { Actions, Queries } from "../../../src/server/console/wire.js";
import { type ClusterShape, QUORATE, ROOT, SecuredCluster } from "../../client/secured.js";
import { base64, fromBase64, post, send } from "./calls.js";

const EDIT = { key: base64("app/a"), value: "", modRevision: 0 };
const FOR_USERS = {
  viewer: {},
  keys: { prefix: "", from: null, through: null },
  "previous-keys": { prefix: "", from: base64("z") },
  history: { key: base64("app/a"), revision: 0, known: null },
  holders: { filter: "" },
  jobs: { filter: "" },
  job: { name: "app/job" },
  "job-problems": {},
};
/** The type makes this list complete. */
const FOR_ROOT: Record<Exclude<keyof Queries | keyof Actions, keyof typeof FOR_USERS | "login">, object> = {
  cluster: { seconds: 0 },
  member: { seconds: 0 },
  put: EDIT,
  delete: EDIT,
  "pause-job": { name: "x", isPaused: true },
  unlock: { lease: "1", token: 1 },
  "run-job": { name: "app/job", tick: null },
  transfer: { name: "m0" },
  "add-member": { address: "127.0.0.1:1", learner: true },
  "promote-member": { id: "1" },
  "remove-member": { id: "1" },
  disarm: { memberId: "1", type: "NOSPACE" },
  process: { action: "kill", name: "m0" },
  backup: {},
};

async function start(shape: ClusterShape = {}) {
  const cluster = await SecuredCluster.withApp(QUORATE, { ...shape, options: { console: { actions: true } } });
  const port = Number(cluster.endpoints[0]?.split(":")[1]);
  const logIn = async (user: string, password: string) => {
    const { token } = JSON.parse((await post(port, "login", { user, password })).text) as Queries["login"][1];
    const headers = { authorization: token };
    const query = async <Name extends keyof Queries>(name: Name, request: Queries[Name][0]): Promise<Queries[Name][1]> =>
      JSON.parse((await post(port, name, request, headers)).text) as Queries[Name][1];
    return { token, headers, query };
  };
  return { cluster, port, app: await logIn("app", "app-secret"), root: await logIn(ROOT.user, ROOT.password) };
}

test("every data route needs a token, and the cluster and all actions need the root role", async () => {
  const { port, app, root } = await start();
  for (const [name, request] of Object.entries({ ...FOR_USERS, ...FOR_ROOT })) {
    expect((await post(port, name, request)).text, name).toMatch(/user name is empty/);
    expect((await post(port, name, request, { cookie: `token=${root.token}` })).text, name).toMatch(/user name is empty/);
    expect((await post(port, name, request, { authorization: "forged.1" })).status, name).toBe(401);
    expect((await post(port, name, request, app.headers)).status, name).toBe(name in FOR_ROOT ? 403 : 200);
  }
  for (const name of ["put", "backup", "member"] as const)
    expect((await post(port, name, FOR_ROOT[name], root.headers)).status).toBe(200);
  expect(await app.query("viewer", {})).toMatchObject({ user: "app", isRoot: false });
  expect(await root.query("viewer", {})).toMatchObject({ user: "root", isRoot: true });
  expect((await send(port, "/console/")).text).not.toMatch(/etcdserver/);
  expect((await post(port, "login", { user: "app", password: "wrong" })).text).toMatch(/authentication failed/);
  expect((await post(port, "login", ROOT, { origin: "http://other.example" })).status).toBe(403);
  expect((await post(port, "login", { user: "app", password: "x".repeat(20_000) })).text).toMatch(/exceeds the limit/);
});

test("a user sees only the keys, locks, leases and jobs that they may read", async () => {
  const { cluster, port, app, root } = await start();
  for (const prefix of ["app/sub/", "zone/", "_quorate/jobs/app/"]) await cluster.grant("app", prefix);
  const store = cluster.connect(ROOT);
  const time = new Date().toISOString();
  const job = JSON.stringify({ cron: "", timeZone: "", tick: time, runner: "", lease: "1", state: "failed", startedAt: time });
  for (const name of ["app/job", "hidden"]) await store.put(`_quorate/jobs/${name}`, job);
  await Promise.all(Array.from({ length: 60 }, (_, n) => store.put(`${n < 30 ? "app" : "zone"}/k${n + 10}`, "")));
  await Promise.all([store.put("hidden", "x"), store.lock("app/lock"), store.lock("hidden/lock"), store.lease()]);
  const mixed = await store.lease();
  for (const key of ["app/mixed", "hidden/mixed"]) await store.put(key, "", { lease: mixed });

  const first = await app.query("keys", FOR_USERS.keys);
  const second = await app.query("keys", { ...FOR_USERS.keys, from: first.next });
  const keys = [...first.rows, ...second.rows].map(({ key }) => fromBase64(key));
  const all = (await store.list("", { includeLockKeys: true })).map(({ key }) => key);
  expect(keys).toEqual(all.filter((key) => !key.includes("hidden") && !key.startsWith("_quorate/holders/")));
  const previous = await app.query("previous-keys", { prefix: "", from: base64("zz") });
  expect(fromBase64(previous ?? "")).toBe(keys.at(-50));
  expect([first.count, second.next]).toEqual([keys.length, null]);
  expect(await app.query("keys", { ...FOR_USERS.keys, through: first.next })).toMatchObject({ rows: first.rows, count: null });
  expect(await app.query("keys", { ...FOR_USERS.keys, prefix: base64("hidden") })).toEqual({ rows: [], next: null, count: 0 });
  expect((await post(port, "history", { ...FOR_USERS.history, key: base64("hidden") }, app.headers)).status).toBe(403);

  expect(await app.query("holders", { filter: "" })).toMatchObject({
    locks: { total: 1, rows: [{ name: "app/lock" }] },
    leases: { total: 1, rows: [{ firstKey: { bytes: expect.stringMatching(`^${base64("app/lock/")}`) } }] },
  });
  expect(await app.query("jobs", { filter: "" })).toMatchObject({ total: 1, rows: [{ name: "app/job" }] });
  expect([await app.query("job", { name: "app/job" }), await app.query("job", { name: "hidden" })]).toMatchObject([
    { runs: [{ state: "failed" }] },
    null,
  ]);
  const nothing = { rows: [], total: 0 };
  expect(await app.query("holders", { filter: base64("hidden") })).toEqual({ locks: nothing, leases: nothing });
  expect(await root.query("holders", { filter: "" })).toMatchObject({
    locks: { total: 2 },
    leases: { total: 4 },
  });
  expect(await root.query("jobs", { filter: "" })).toMatchObject({ total: 2 });
  await cluster.revoke("app", "app/");
  expect(await app.query("holders", { filter: "" })).toMatchObject({ locks: nothing, leases: nothing });
});

test("a member passes the caller's token on when it asks the others for their reports", async () => {
  const { root } = await start({ size: 2 });
  const reasons = async () => (await root.query("cluster", { seconds: 0 })).members.map(({ noDetails }) => noDetails);
  await expect.poll(reasons, { timeout: GENEROUS_MS }).toEqual([null, null]);
});

test("a token is not sent to the loopback URL of a member on another machine", () => {
  expect(leadsElsewhere("http://127.0.0.1:2379", "192.0.2.1:2380")).toBe(true);
  expect(leadsElsewhere("http://localhost:2379", "127.0.0.1:2380")).toBe(false);
  expect(leadsElsewhere("http://192.0.2.1:2379", "192.0.2.1:2380")).toBe(false);
});
