/** Users survive backups and recovery, and a lost root password can be replaced. */
import { execFile } from "node:child_process";
import { cpSync, existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { CLI, freePort, until } from "@quorate/test-support";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { Auth } from "../../../src/protocol/gen/auth_pb.js";
import { KV } from "../../../src/protocol/gen/kv_pb.js";
import { openServer, type QuorateServer } from "../../../src/server/index.js";
import { bytes } from "../../store/harness.js";
import { Caller, DENIED, FAST, LOGIN_FAILED, NO_USER } from "./caller.js";

const quorate = async (...words: string[]): Promise<string> =>
  (await promisify(execFile)(process.execPath, [CLI, ...words])).stdout;

const folder = mkdtempSync(join(tmpdir(), "quorate-reset-"));
const original = join(folder, "original");
const warnings: string[] = [];
let address: string;

async function open(directory: string, clusterToken = ""): Promise<[QuorateServer, Caller]> {
  const options = { name: "a", cluster: [{ name: "a", address }], listenClient: "127.0.0.1:0", auth: FAST };
  const server = await openServer({ ...options, directory, clusterToken }, { warn: (message) => warnings.push(message) });
  await server.ready;
  return [server, new Caller(Number(server.clientAddress.split(":")[1]))];
}

beforeAll(async () => {
  address = `127.0.0.1:${await freePort()}`;
  const [server, anonymous] = await open(original);
  const alice = await (await anonymous.enable()).addUser("alice", { "own/": "readwrite" });
  await alice.call(KV.method.put, { key: bytes("own/1") });
  await quorate("backup", server.clientAddress, join(folder, "online"), "--user", "root:root's password");
  await server.close();
  cpSync(original, join(folder, "survivor"), { recursive: true });
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const BUMP = ["--bump-revision", "1000", "--mark-compacted"];

test.each([
  ["restore", ["restore", join(folder, "online"), "--data"]],
  ["restore with a revision bump", ["restore", join(folder, "online"), ...BUMP, "--data"]],
  ["recover", ["recover", join(folder, "survivor"), "--yes", "--to"]],
  ["recover with a revision bump", ["recover", join(folder, "survivor"), "--yes", ...BUMP, "--to"]],
])("%s keeps users, and keeps new members from replaying the log", async (name, words) => {
  const directory = join(folder, name);
  const flags = words[0] === "restore" ? ["--cluster", `a=${address}`] : ["--peer-address", address];
  await quorate(...words, directory, "--name", "a", ...flags, "--cluster-token", name);
  const [server, anonymous] = await open(directory, name);
  onTestFinished(() => server.close());
  const alice = await anonymous.logIn("alice");
  expect(await anonymous.outcome(KV.method.range, { key: bytes("own/1") })).toBe(NO_USER);
  expect(await alice.outcome(KV.method.range, { key: bytes("other") })).toBe(DENIED);
  expect((await alice.call(KV.method.range, { key: bytes("own/1") })).count).toBe(1n);
  expect(server.node.status().firstLogIndex).toBeGreaterThan(1);
});

test("the log shows who wrote, and no hashes", async () => {
  const text = await quorate("log", "inspect", original, "--from", "1");
  expect(text).toContain('put "own/1" = "" as "alice"');
  expect(text).toContain('auth: user add "alice" as "root"');
  expect(text).not.toContain("$2");
});

test("reset-password sets the root password at the next start, once", async () => {
  const passwordFile = join(folder, "password.txt");
  writeFileSync(passwordFile, "\ufeffnew one\r\n");
  await expect(quorate("reset-password", folder, "--new-password-file", passwordFile)).rejects.toThrow("is not a data directory");
  expect(await quorate("reset-password", original, "--new-password-file", passwordFile)).toContain("Restart the member");
  const [server, anonymous] = await open(original);
  onTestFinished(() => server.close());
  await until(
    () => warnings.some((message) => message.includes("the root password was reset")),
    () => `the reset; the warnings are: ${warnings.join("; ")}`,
  );
  expect(existsSync(join(original, "reset-root-password"))).toBe(false);
  expect(await anonymous.outcome(Auth.method.authenticate, { name: "root", password: "root's password" })).toBe(LOGIN_FAILED);
  expect(await (await anonymous.logIn("root", "new one")).outcome(Auth.method.userList, {})).toBe("ok");
});
