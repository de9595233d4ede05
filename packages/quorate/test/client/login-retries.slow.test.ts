/** How often a client logs in, and what it sends again, when a scripted server rejects its tokens. */
import { expect, onTestFinished, test, vi } from "vitest";
import { type ConnectAuthOptions, connect, RemoteChannel, Store, text, withLogin } from "../../src/client/index.js";
import { MAX_TOKENS } from "../../src/client/transport/auth/login-channel.js";
import { CallCode, CallError, type CallOptions, RefusedCall } from "../../src/client/transport/channel.js";
import { Auth } from "../../src/protocol/gen/auth_pb.js";
import { KV } from "../../src/protocol/gen/kv_pb.js";
import { Session } from "../../src/protocol/gen/session_pb.js";
import { decode, encode } from "../../src/protocol/rpc.js";
import { type CallResult, decodeSessionWrite, encodeCallResults } from "../../src/protocol/session.js";

const { authenticate } = Auth.method;
const refusal = (code: number, reason: string): RefusedCall => new RefusedCall(code, `etcdserver: ${reason}`);
const INVALID = refusal(CallCode.UNAUTHENTICATED, "invalid auth token");
const OUTDATED = refusal(CallCode.INVALID_ARGUMENT, "revision of auth store is old");
const MISSING = refusal(CallCode.INVALID_ARGUMENT, "user name is empty");
const DENIED = refusal(CallCode.PERMISSION_DENIED, "permission denied");
const WRONG = refusal(CallCode.INVALID_ARGUMENT, "authentication failed, invalid user ID or password");
const DISABLED = refusal(CallCode.FAILED_PRECONDITION, "authentication is not enabled");
const BUSY = refusal(CallCode.RESOURCE_EXHAUSTED, "too many requests");
const RESET = new CallError(CallCode.UNAVAILABLE, "the connection was reset");
const RESPONSE = encode(KV.method.put.output, { header: { revision: 7n } });

/** Each login and each request takes the next entry of its script, and succeeds once the script is empty. */
class ScriptedChannel extends RemoteChannel {
  readonly loginScript: CallError[] = [];
  readonly script: (CallError | CallResult)[] = [];
  readonly passwords: string[] = [];
  readonly tokens: (string | undefined)[] = [];
  readonly sequences: number[] = [];

  override async unary(path: string, request: Uint8Array, { token }: CallOptions): Promise<Uint8Array> {
    await Promise.resolve();
    if (path.endsWith("/Authenticate")) {
      this.passwords.push(decode(authenticate.input, request).password);
      const failure = this.loginScript.shift();
      if (failure !== undefined) throw failure;
      return encode(authenticate.output, { token: `t${this.passwords.length}` });
    }
    if (path.endsWith("/Open")) return encode(Session.method.open.output, { session: 1n, window: 100, ttlMs: 60_000 });
    if (path.endsWith("/Close")) return new Uint8Array(0);
    this.tokens.push(token);
    if (path.endsWith("/Write")) this.sequences.push(...decodeSessionWrite(request).calls.map(({ sequence }) => sequence));
    const result = this.script.shift() ?? RESPONSE;
    if (result instanceof CallError) throw result;
    return path.endsWith("/Write") ? encodeCallResults([result]) : RESPONSE;
  }
}

function setUp(auth: ConnectAuthOptions = { user: "app", password: "secret" }) {
  const server = new ScriptedChannel([]);
  const store = Store.over(withLogin(server, auth), text);
  onTestFinished(() => store.close());
  return { server, store };
}

/** Lets a call time out in virtual time, so that it makes the same attempts however busy the machine is. */
async function timeOut(call: (options: { timeoutMs: number }) => Promise<unknown>): Promise<unknown> {
  vi.useFakeTimers();
  const result = call({ timeoutMs: 200 });
  await Promise.allSettled([result, vi.advanceTimersByTimeAsync(1000)]);
  vi.useRealTimers();
  return result;
}

const inBatch = ({ code, message }: CallError, isRecorded: boolean): CallResult => ({ code, message, isRecorded });
const times = <T>(count: number, value: T): T[] => Array.from({ length: count }, () => value);

test.each([INVALID, OUTDATED, MISSING])("concurrent calls share one login, and one more after $message", async (rejection) => {
  const { server, store } = setUp();
  server.script.push(...times(50, rejection));
  await Promise.all(times(50, "a").map((key) => store.get(key)));
  expect(server.tokens).toEqual([...times(50, "t1"), ...times(50, "t2")]);
  expect(server.passwords).toHaveLength(2);
});

test("a call gives up if every new token is rejected", async () => {
  const { server, store } = setUp();
  server.script.push(...times(100, INVALID));
  const call = store.put("a", "1", { timeoutMs: Number.POSITIVE_INFINITY });
  await expect(call).rejects.toMatchObject({
    code: "refused",
    denial: "unauthenticated",
    outcome: "not-executed",
    retry: "never",
  });
  expect(server.passwords).toHaveLength(MAX_TOKENS);
});

test("a wrong password fails at once, and is not sent again for every call", async () => {
  vi.useFakeTimers({ toFake: ["performance"] });
  onTestFinished(() => void vi.useRealTimers());
  let password = "wrong";
  const { server, store } = setUp({ user: "app", password: () => password });
  server.loginScript.push(WRONG, WRONG);
  for (let call = 0; call < 20; call += 1)
    await expect(store.get("a")).rejects.toMatchObject({ code: "refused", denial: "unauthenticated" });
  vi.advanceTimersByTime(5000);
  await expect(store.get("a")).rejects.toMatchObject({ code: "refused", denial: "unauthenticated" });
  password = "right";
  await store.get("a");
  expect(server.passwords).toEqual(["wrong", "wrong", "right"]);
});

test("a login is retried on a busy or unreachable server, and a failed login gives a write a definite outcome", async () => {
  const { server, store } = setUp();
  server.loginScript.push(RESET, BUSY);
  expect(await store.put("a", "1")).toBe(7);
  expect([server.passwords.length, server.tokens]).toEqual([3, ["t3"]]);
  server.script.push(INVALID);
  server.loginScript.push(...times(100, RESET));
  await expect(timeOut((options) => store.put("a", "2", options))).rejects.toMatchObject({
    code: "unavailable",
    outcome: "not-executed",
  });
});

test("a permission error triggers a login only if the request had no token", async () => {
  const { server, store } = setUp();
  server.loginScript.push(DISABLED);
  server.script.push(DENIED, DENIED);
  await expect(store.get("a")).rejects.toMatchObject({ code: "refused", denial: "permissionDenied" });
  expect([server.passwords.length, server.tokens]).toEqual([2, [undefined, "t2"]]);
});

test("a recorded rejection of the token uses up the sequence number", async () => {
  const { server, store } = setUp();
  server.script.push(RESET, inBatch(OUTDATED, true), inBatch(INVALID, true));
  expect(await store.put("a", "1")).toBe(7);
  const [first = 0] = server.sequences;
  expect(server.sequences).toEqual([first, first, first + 1, first + 2]);
  expect(server.tokens).toEqual(["t1", "t1", "t2", "t3"]);
});

test("a rejection that is not recorded keeps the sequence number, and the unknown outcome", async () => {
  const { server, store } = setUp();
  server.script.push(RESET, INVALID, inBatch(OUTDATED, false));
  expect(await store.put("a", "1")).toBe(7);
  expect(new Set(server.sequences).size).toBe(1);
  server.script.push(RESET, INVALID);
  server.loginScript.push(WRONG);
  await expect(store.put("a", "2")).rejects.toMatchObject({ code: "refused", denial: "unauthenticated", outcome: "unknown" });
});

test("a token function is called again when its token is rejected", async () => {
  const tokens = ["first", "second", "not\nvalid"];
  const { server, store } = setUp({ token: async () => tokens.shift() ?? "not\nvalid" });
  server.script.push(INVALID);
  await store.get("a");
  expect([server.passwords, server.tokens]).toEqual([[], ["first", "second"]]);
  server.script.push(INVALID);
  await expect(timeOut((options) => store.get("a", options))).rejects.toThrow(/^the token is not valid in a header/);
});

test.each([
  ["app:hunter2", /auth is not an object/],
  [{ username: "app", password: "hunter2" }, /no option username.* user\b/],
  [{ user: "app", pass: "hunter2" }, /no option pass.* password/],
  [{ user: "app", password: "hunter2", token: "hunter2" }, /both a token and/],
])("connect refuses the auth option %j without showing the secret", (auth, message) => {
  const call = (): unknown => connect({ endpoints: "127.0.0.1:1", auth: auth as never });
  expect(call).toThrow(message);
  expect(call).not.toThrow(/hunter2/);
});

test("connect rejects credentials in an endpoint without showing them", () => {
  const call = (): unknown => connect({ endpoints: "http://app:hunter2@127.0.0.1:1" });
  expect(call).toThrow("an endpoint contains credentials");
  expect(call).not.toThrow(/hunter2/);
});
