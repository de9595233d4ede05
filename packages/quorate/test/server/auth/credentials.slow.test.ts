/** Passwords, simple tokens, JSON Web Tokens and client certificates. */
import { generateKeyPairSync } from "node:crypto";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Worker } from "node:worker_threads";
import { CertificateFolder } from "@quorate/test-support";
import { SignJWT, UnsecuredJWT } from "jose";
import { afterAll, afterEach, expect, onTestFinished, test, vi } from "vitest";
import { JsonWebTokens } from "../../../src/api/auth/json-web-tokens.js";
import { MAX_WAITING_PER_ADDRESS, Passwords } from "../../../src/api/auth/passwords.js";
import type { JwtKeys } from "../../../src/api/auth/settings.js";
import { Auth } from "../../../src/protocol/gen/auth_pb.js";
import { KV } from "../../../src/protocol/gen/kv_pb.js";
import { Watch } from "../../../src/protocol/gen/watch_pb.js";
import { authSettingsOf } from "../../../src/server/auth-settings.js";
import type { ServerOptions } from "../../../src/server/index.js";
import { bytes } from "../../store/harness.js";
import { openSingle } from "../single.js";
import { BAD_TOKEN, Caller, DENIED, FAST, LOGIN_FAILED, NO_USER, OLD_REVISION, prefix } from "./caller.js";

const { put } = KV.method;
const { authenticate, userAdd, userDelete, userChangePassword } = Auth.method;
const own = { key: bytes("own/1") };

const folder = mkdtempSync(join(tmpdir(), "quorate-credentials-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));
afterEach(() => void vi.useRealTimers());

function file(name: string, content: string | Buffer): string {
  writeFileSync(join(folder, name), content);
  return join(folder, name);
}

async function start(options: Partial<ServerOptions> = {}): Promise<Caller> {
  const single = await openSingle(true, { ...options, auth: { ...FAST, ...options.auth } });
  onTestFinished(() => single.close());
  return new Caller(single.port);
}

function advanceClock(ms: number): void {
  const now = Date.now();
  vi.useFakeTimers({ toFake: ["Date"] });
  vi.setSystemTime(now + ms);
}

const ec = generateKeyPairSync("ec", { namedCurve: "P-256" });
const privateKeyFile = file("ec.key", ec.privateKey.export({ type: "sec1", format: "pem" }));
const publicKeyFile = file("ec.pub", ec.publicKey.export({ type: "spki", format: "pem" }));

test("only the right password logs in, and neither it nor the token reaches the disk", async () => {
  const directory = join(folder, "data");
  const anonymous = await start({ directory });
  const root = await anonymous.enable();
  await root.call(userAdd, { name: "certificate only", options: { noPassword: true } });
  expect(await anonymous.outcome(authenticate, { name: "root", password: "wrong" })).toBe(LOGIN_FAILED);
  expect(await anonymous.outcome(authenticate, { name: "unknown", password: "" })).toBe(LOGIN_FAILED);
  expect(await anonymous.outcome(authenticate, { name: "certificate only" })).toContain("no password user");
  await root.call(userAdd, { name: "locked", password: "x" });
  await root.call(userChangePassword, { name: "locked" });
  expect(await anonymous.outcome(authenticate, { name: "locked" })).toBe(LOGIN_FAILED);
  expect(await root.outcome(userAdd, { name: "long", password: "é".repeat(37) })).toContain("the password has 74 bytes");

  const files = readdirSync(directory, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  const stored = Buffer.concat(files.map((entry) => readFileSync(join(entry.parentPath, entry.name))));
  expect(["certificate only", "root's password", String(root.token)].map((text) => stored.includes(text))).toEqual([
    true,
    false,
    false,
  ]);
});

test("a simple token expires when it is not used, and when its user is deleted", async () => {
  const root = await (await start()).enable();
  const [busy, idle] = [await root.addUser("alice", { "own/": "write" }), await root.logIn("alice")];
  for (let step = 0; step < 2; step += 1) {
    advanceClock(200_000);
    expect(await busy.outcome(put, own)).toBe("ok");
    expect(await new Caller(root.port, `Bearer ${root.token}`).outcome(put, own)).toBe("ok");
  }
  expect(await idle.outcome(put, own)).toBe(BAD_TOKEN);
  await root.call(userDelete, { name: "alice" });
  await root.call(userAdd, { name: "alice", password: "another person's" });
  await root.call(Auth.method.userGrantRole, { user: "alice", role: "alice" });
  expect(await busy.outcome(put, own)).toBe(BAD_TOKEN);

  await root.call(Auth.method.authDisable, {});
  expect(await idle.outcome(put, own)).toBe("ok");
  await root.call(Auth.method.authEnable, {});
  expect(await root.outcome(put, own)).toBe(BAD_TOKEN);
});

test("a JWT is valid for key requests until the users change, but its open watchers continue", async () => {
  const root = await (await start({ auth: { jwt: { algorithm: "ES256", privateKeyFile } } })).enable();
  const alice = await root.addUser("alice", { "own/": "readwrite" });
  expect(await alice.outcome(put, own)).toBe("ok");
  const stream = alice.open(Watch.method.watch);
  stream.send({ requestUnion: { case: "createRequest", value: prefix("own/") } });
  await stream.response(0);
  await root.call(Auth.method.roleAdd, { name: "unrelated" });
  expect(await alice.outcome(put, own)).toBe(OLD_REVISION);
  const again = await alice.logIn("alice");
  expect(await again.outcome(put, own)).toBe("ok");
  expect((await stream.response(1)).events).toHaveLength(1);
  stream.close();

  await root.call(userChangePassword, { name: "root", password: "new" });
  expect(await root.outcome(Auth.method.userList, {})).toBe(BAD_TOKEN);
  const latest = await alice.logIn("alice");
  expect(await latest.outcome(put, own)).toBe("ok");
  advanceClock(302_000);
  expect(await latest.outcome(put, own)).toBe(BAD_TOKEN);
});

test("a member with only the public key accepts tokens of another issuer, and no forgeries", async () => {
  const anonymous = await start({ auth: { jwt: { algorithm: "ES256", publicKeyFile } } });
  await expect(anonymous.enable()).rejects.toThrow("no private key");
  const claims = { username: "root", revision: 3 };
  const signed = (alg: string, key: Parameters<SignJWT["sign"]>[0], payload: object = claims) =>
    new SignJWT({ ...payload }).setProtectedHeader({ alg }).sign(key);
  const outcomeWith = async (token: string | Promise<string>) => new Caller(anonymous.port, await token).outcome(put, own);
  expect(await outcomeWith(signed("ES256", ec.privateKey))).toBe("ok");
  for (const forged of [
    signed("ES256", generateKeyPairSync("ec", { namedCurve: "P-256" }).privateKey),
    signed("HS256", readFileSync(publicKeyFile)),
    signed("ES256", ec.privateKey, { username: "root" }),
    signed("ES256", ec.privateKey, { ...claims, exp: 1 }),
    new UnsecuredJWT(claims).encode(),
  ])
    expect(await outcomeWith(forged)).toBe(BAD_TOKEN);
});

test("a JWT has only one valid encoding, so that its variants cannot fill the cache", async () => {
  const root = await (await start({ auth: { jwt: { algorithm: "ES256", privateKeyFile } } })).enable();
  const token = String(root.token);
  const padded = `${token.slice(0, -10)}${" ".repeat(10_000)}${token.slice(-10)}`;
  expect(await new Caller(root.port, padded).outcome(put, own)).toBe(BAD_TOKEN);
});

test("invalid JWTs take only one of the threads that also write the log", async () => {
  const { jwt } = authSettingsOf({ jwt: { algorithm: "ES256", privateKeyFile } });
  const tokens = new JsonWebTokens(jwt as JwtKeys, 60_000);
  const [valid, other] = [await tokens.issue("alice", 1), await tokens.issue("bob", 1)];
  const [head, , signature] = valid.split(".");
  const verify = crypto.subtle.verify.bind(crypto.subtle);
  const counts = { running: 0, most: 0 };
  const spy = vi.spyOn(crypto.subtle, "verify").mockImplementation((...given) => {
    counts.running += 1;
    counts.most = Math.max(counts.most, counts.running);
    return verify(...given).finally(() => {
      counts.running -= 1;
    });
  });
  onTestFinished(() => spy.mockRestore());
  const invalid = Array.from({ length: 50 }, (_, index) => `${head}.${1000 + index}.${signature}`);
  const identities = await Promise.all([...invalid, valid, other].map(async (token) => tokens.identify(token)));
  expect(identities.map(({ user }) => user).slice(-3)).toEqual(["", "alice", "bob"]);
  expect(counts.most).toBe(1);
});

test("a large login is refused before it waits for a thread", async () => {
  const anonymous = await start();
  await anonymous.enable();
  expect(await anonymous.outcome(authenticate, { name: "root", password: "x".repeat(10_000) })).toBe(LOGIN_FAILED);
  expect(await anonymous.outcome(authenticate, { name: "root", password: "x".repeat(1_000_000) })).toContain("at most 16384");
});

test.each([{}, { jwt: { algorithm: "ES256", privateKeyFile } }])(
  "a login rechecks a password that changes while it is verified",
  async (auth) => {
    const root = await (await start({ auth })).enable();
    await root.addUser("alice");
    const matches = vi.spyOn(Passwords.prototype, "matches");
    onTestFinished(() => matches.mockRestore());
    const outcomeIfChangedTo = (password: string): Promise<string> => {
      matches.mockImplementationOnce(async () => {
        await root.call(userChangePassword, { name: "alice", password });
        return true;
      });
      return root.outcome(authenticate, { name: "alice", password: "alice's password" });
    };
    expect(await outcomeIfChangedTo("alice's password")).toBe("ok");
    expect(await outcomeIfChangedTo("another one")).toBe(LOGIN_FAILED);
  },
);

test("bad settings are reported with their value", () => {
  const other = generateKeyPairSync("ed25519").publicKey.export({ type: "spki", format: "pem" });
  const saved = `\ufeff${readFileSync(privateKeyFile, "utf8").replaceAll("\n", "\r\n")}`;
  expect(
    authSettingsOf({ jwt: { algorithm: "ES256", privateKeyFile: file("saved.key", saved), publicKeyFile } }).jwt,
  ).not.toBeNull();
  for (const [options, message] of [
    [{ jwt: { algorithm: "none" } }, "the JWT algorithm is 'none'"],
    [{ jwt: { algorithm: "ES256" } }, "needs a private key file, a public key file, or both"],
    [{ jwt: { algorithm: "RS256", privateKeyFile } }, "is of type ec prime256v1, but RS256 needs rsa"],
    [{ jwt: { algorithm: "ES256", privateKeyFile: publicKeyFile } }, "it must contain a private key"],
    [{ jwt: { algorithm: "ES256", privateKeyFile, publicKeyFile: file("other.pub", other) } }, "do not belong together"],
    [{ jwt: { algorithm: "HS256", privateKeyFile: file("empty", "") } }, "it is empty"],
  ] as const)
    expect(() => authSettingsOf(options)).toThrow(message);
});

test.each([true, false])("a certificate names a user if certificateUsers is %s", async (certificateUsers) => {
  const certificates = new CertificateFolder();
  onTestFinished(() => certificates.remove());
  const ca = certificates.authority("ca");
  const { port } = await start({ clientTls: ca.issue("server"), auth: { certificateUsers } });
  const holder = (name: string, token?: string): Caller => {
    const { certFile, keyFile } = ca.issue(name);
    return new Caller(port, token, { ca: readFileSync(ca.certFile), cert: readFileSync(certFile), key: readFileSync(keyFile) });
  };
  await (await holder("stranger").enable()).addUser("alice", { "own/": "write" });
  expect(await holder("alice").outcome(put, own)).toBe(certificateUsers ? "ok" : NO_USER);
  expect(await holder("stranger").outcome(put, own)).toBe(certificateUsers ? DENIED : NO_USER);
  expect(await holder("alice", "forged").outcome(put, own)).toBe(BAD_TOKEN);
});

test("a burst of logins stays off the event loop, is bounded, and does not starve other addresses", async () => {
  const passwords = new Passwords(10);
  const from = (address: string) =>
    ({ path: "", caller: { transport: "grpc", address, certificateName: null }, metadata: {}, timeoutMs: null }) as const;
  const hash = await passwords.hash("right", from("a"));
  const finished: boolean[] = [];
  const sentToWorker = vi.spyOn(Worker.prototype, "postMessage");
  onTestFinished(() => sentToWorker.mockRestore());
  const burst = Array.from({ length: MAX_WAITING_PER_ADDRESS + 10 }, () =>
    passwords.matches("wrong", hash, from("a")).then((isMatch) => finished.push(isMatch), String),
  );
  expect(await passwords.matches("right", hash, from("b"))).toBe(true);
  expect(finished.length).toBeLessThan(20);
  expect(sentToWorker.mock.calls.length).toBeGreaterThan(finished.length);
  passwords.stop();
  expect((await Promise.all(burst)).at(-1)).toContain("too many requests");
});

test.each([
  ["HS256", 32],
  ["HS384", 48],
  ["HS512", 64],
])("a key for %s needs %i bytes, except in quorate etcd", (algorithm, bytes) => {
  const options = (key: string) => ({ jwt: { algorithm, privateKeyFile: file("hmac.key", key) } });
  expect(authSettingsOf(options("k".repeat(bytes))).jwt).not.toBeNull();
  for (const short of ["\n", "k".repeat(bytes - 1)]) {
    expect(() => authSettingsOf(options(short))).toThrow(`but ${algorithm} needs at least ${bytes}`);
    expect(authSettingsOf(options(short), true).jwt).not.toBeNull();
  }
});
