/** Deny by default: every endpoint has a policy, and only the expected ones serve anonymous clients and ordinary users. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { Authority } from "../../../src/api/auth/authority.js";
import { enforcePolicies } from "../../../src/api/auth/enforcement.js";
import { policyOf } from "../../../src/api/auth/policies.js";
import { DEFAULT_AUTH_SETTINGS, type Endpoint, type HttpEndpoint } from "../../../src/api/index.js";
import type { RpcEndpoint } from "../../../src/api/pipeline/pipeline.js";
import { textResponse } from "../../../src/transport/http/route.js";
import { bytes } from "../../store/harness.js";
import { openSingle, type Single } from "../single.js";
import { BAD_TOKEN, Caller, DENIED, FAST, NO_USER } from "./caller.js";

const key = bytes("secret");
/** Requests that would be valid. The empty request is valid for the other methods. */
const REQUESTS: Readonly<Record<string, Record<string, unknown>>> = {
  Range: { key },
  RangeStream: { key },
  Put: { key },
  DeleteRange: { key },
  Txn: { success: [{ request: { case: "requestPut", value: { key } } }] },
  Watch: { requestUnion: { case: "createRequest", value: { key } } },
  LeaseGrant: { TTL: 60n },
  Lock: { name: key },
  Unlock: { key },
  Campaign: { name: key },
  Leader: { name: key },
  Observe: { name: key },
  Proclaim: { leader: { name: key, key, rev: 1n } },
  Resign: { leader: { name: key, key, rev: 1n } },
  UserGet: { name: "root" },
};

let single: Single;
let nobody: Caller;
beforeAll(async () => {
  single = await openSingle(true, { auth: FAST, console: { actions: true } }, { warn: () => undefined });
  nobody = await (await new Caller(single.port).enable()).addUser("nobody");
});
afterAll(() => single.close());

const nameOf = (endpoint: Endpoint): string => (endpoint.kind === "http" ? `${endpoint.method} ${endpoint.path}` : endpoint.path);
const methods = (): RpcEndpoint[] => single.server.endpoints.filter((endpoint) => endpoint.kind !== "http");
const routes = (): HttpEndpoint[] => single.server.endpoints.filter((endpoint) => endpoint.kind === "http");

/** The status of a call, or else its first response as text. */
async function answerTo(caller: Caller, { descriptor }: RpcEndpoint): Promise<string> {
  const stream = caller.open(descriptor);
  stream.send(REQUESTS[descriptor.name] ?? {});
  if (descriptor.name !== "Watch") {
    stream.finish();
    return stream.ended;
  }
  const response = await stream.response(0);
  stream.close();
  return String(Reflect.get(response, "cancelReason"));
}

async function methodsServing(caller: Caller, refusal: string): Promise<string[]> {
  const serving: string[] = [];
  for (const method of methods())
    if (!(await answerTo(caller, method)).endsWith(refusal)) serving.push(method.path.replace(/^.*\./, ""));
  return serving.toSorted();
}

async function routesServing(token: string | undefined, refusal: string): Promise<string[]> {
  const serving: string[] = [];
  const origin = `http://127.0.0.1:${single.port}`;
  for (const route of routes().filter(({ forwardsTo }) => forwardsTo === undefined)) {
    const headers = { origin, "content-type": "application/json", ...(token !== undefined && { authorization: token }) };
    const body = route.method === "POST" ? { body: "{}" } : {};
    const response = await fetch(origin + route.path, { method: route.method, headers, redirect: "manual", ...body });
    if (!(await response.text()).includes(refusal)) serving.push(nameOf(route));
  }
  return serving.toSorted();
}

test("every gRPC method and HTTP route has a policy", () => {
  expect(methods().length).toBeGreaterThan(50);
  expect(single.server.endpoints.filter((endpoint) => policyOf(endpoint) === null).map(nameOf)).toEqual([]);
  const paths = methods().map(({ path }) => path);
  for (const { forwardsTo } of routes()) if (forwardsTo !== undefined) expect(paths).toContain(forwardsTo);
});

test("an endpoint without a policy refuses even root", async () => {
  const authority = new Authority(DEFAULT_AUTH_SETTINGS);
  authority.observe(await single.server.node.read(({ auth }) => auth));
  const enforce = enforcePolicies({ authority, backend: () => null, hasLeader: () => false });
  const route = enforce<HttpEndpoint>({ kind: "http", method: "GET", path: "/new", handle: () => textResponse(200, "data") });
  const caller = { transport: "http", address: "127.0.0.1", certificateName: "root" } as const;
  const request = { query: new URLSearchParams(), readBody: () => Promise.resolve("") };
  await expect(route.handle(request, { path: "/new", caller, metadata: {}, timeoutMs: null })).rejects.toThrow(DENIED);
});

const PUBLIC_METHODS = ["Auth/Authenticate", "Health/Check", "Health/Watch"];
const PUBLIC_ROUTES = /^GET \/(version|metrics|health|livez|readyz|console)\b|^POST \/console\/api\/login$/;

test("without a valid token, only login and monitoring are served", async () => {
  expect(await methodsServing(new Caller(single.port), NO_USER)).toEqual([...PUBLIC_METHODS, "Auth/AuthStatus"].toSorted());
  expect(await methodsServing(new Caller(single.port, "forged"), BAD_TOKEN)).toEqual(PUBLIC_METHODS);
  for (const [token, refusal] of [
    [undefined, NO_USER],
    ["forged", BAD_TOKEN],
  ] as const)
    expect((await routesServing(token, refusal)).filter((route) => !PUBLIC_ROUTES.test(route))).toEqual([]);
});

test("the gateway's routes have the policies of their methods", async () => {
  const served = new Set<string>();
  for (const { path, forwardsTo } of routes().filter((route) => route.path.startsWith("/v3/"))) {
    const body = path === "/v3/watch" ? { create_request: { key: "YQ==" } } : { key: "YQ==" };
    const response = await fetch(`http://127.0.0.1:${single.port}${path}`, { method: "POST", body: JSON.stringify(body) });
    const reader = response.body?.getReader();
    const first = Buffer.from((await reader?.read())?.value ?? []).toString();
    await reader?.cancel();
    if (!first.includes(NO_USER)) served.add(String(forwardsTo));
  }
  expect([...served].toSorted()).toEqual(["/etcdserverpb.Auth/AuthStatus", "/etcdserverpb.Auth/Authenticate"]);
});

test("a user without permissions can only use leases and sessions, and read the cluster's status", async () => {
  expect(await methodsServing(nobody, DENIED)).toEqual(
    [
      ...PUBLIC_METHODS,
      ...["Auth/AuthStatus", "Cluster/MemberList", "Maintenance/Alarm", "Maintenance/Status"],
      ...["Grant", "KeepAlive", "Leases", "Revoke", "TimeToLive"].map((name) => `Lease/Lease${name}`),
      ...["Session/Close", "Session/Open", "Session/Write"],
    ].toSorted(),
  );
  const served = (await routesServing(nobody.token, DENIED)).filter((route) => !PUBLIC_ROUTES.test(route));
  // The console's tests check that these show only what the user may read.
  const filtered = ["history", "holders", "job", "job-problems", "jobs", "keys", "previous-keys", "viewer"].map(
    (name) => `POST /console/api/${name}`,
  );
  expect(served).toEqual(["GET /quorate/v1/members", ...filtered]);
});
