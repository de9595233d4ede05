/** Commands attach to the data directory of a running embedded store. */
import { execFileSync } from "node:child_process";
import { chmodSync, existsSync, mkdirSync, readdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { checkBackup } from "@quorate/raft";
import { CLI, copyLiveDirectory, freePorts, Processes, QUORATE_BUNDLE, until } from "@quorate/test-support";
import { type EmbeddedStore, openServer, openStore, type StoreOptions } from "quorate";
import { afterAll, describe, expect, test } from "vitest";
import type { ClusterState } from "../../src/server/console/wire.js";
import { recordingLogger } from "../client/warnings.js";
import { quorate, startConsole } from "./commands.js";

const processes = new Processes();
afterAll(() => processes.endAll());

const SMALL = { segmentBytes: 1024 * 1024 };
const NOBODY = 65_534;

function open(directory: string, options: Partial<StoreOptions> = {}): Promise<EmbeddedStore> {
  return openStore({ ...SMALL, directory, ...options });
}

/** An application that closes its store when it reads a line, and then has nothing left to do. */
async function startApplication(directory: string, options: Partial<StoreOptions> = {}) {
  const program = `
    const store = await (await import("${QUORATE_BUNDLE}")).openStore(${JSON.stringify({ ...SMALL, directory, ...options })});
    console.log("ready");
    process.stdin.once("data", () => store.close().then(() => process.stdin.destroy()));`;
  const child = processes.start("application", process.execPath, ["--input-type=module", "-e", program]);
  await child.waitForLine((line) => line === "ready", "that it is ready");
  return child;
}

describe.each<Partial<StoreOptions>>([{}, { thread: true }, { shared: true }])("with %o", (placement) => {
  test("commands reach the store, even if its path is too long for a socket address", async () => {
    const directory = join(processes.folder(), "long".repeat(40));
    const backup = join(processes.folder(), "backup");
    await using store = await open(directory, placement);
    const env = { QUORATE_ENDPOINTS: "overridden", QUORATE_USER: "ignored" };
    // `member list` waits only three seconds for an answer, so the commands must not compete for the CPU.
    const results = [
      await quorate(`put greeting hello --data ${directory}`, { env }),
      await quorate(`member list --data ${directory}`),
      await quorate(`backup ${directory} ${backup}`),
    ];
    expect(results).toEqual(["0 OK", expect.stringMatching(/^0 NAME.*\na .*leader/), expect.stringMatching(/^0 .*intact/)]);
    expect(await store.get("greeting")).toBe("hello");
    expect((await checkBackup(backup)).head.name).toBe("a");
    expect(store.clientAddress).toBeNull();
  });

  test("an attached command neither keeps the application alive nor takes its directory over", async () => {
    const directory = processes.folder();
    const application = await startApplication(directory, placement);
    const watch = processes.node("watch", CLI, ["watch", "a", "--rev", "1", "--data", directory]);
    await quorate(`put a first --data ${directory}`);
    await watch.waitForLine((line) => line === "first", "the first value");
    watch.kill("SIGSTOP");
    application.send("close");
    expect(await application.ended).toEqual({ code: 0, signal: null });
    expect(readdirSync(join(directory, "local"))).toEqual([]);

    watch.kill("SIGCONT");
    await using restarted = await open(directory);
    await restarted.put("a", "second");
    await watch.waitForLine((line) => line === "second", "the second value");
    watch.kill("SIGKILL");
  });
});

test("another user is refused, even if the data directory is open to all", async ({ skip }) => {
  skip(process.getuid?.() !== 0, "only root can start a process as another user");
  skip(!(await quorate("--version", { uid: NOBODY }).catch(String)).startsWith("0 "), "other users cannot run this checkout");
  const directory = processes.folder();
  chmodSync(directory, 0o777);
  mkdirSync(join(directory, "local"));
  chmodSync(join(directory, "local"), 0o777);
  await using store = await open(directory);
  for (const command of ["put a 1", "console"])
    expect(await quorate(`${command} --data ${directory}`, { uid: NOBODY })).toBe(
      `1 quorate: ${directory}: permission denied: run the command as the user that runs the application`,
    );
  expect(await store.get("a")).toBeUndefined();
  expect(await quorate(`put a 1 --data ${directory}`)).toBe("0 OK");
});

test("stale sockets from a crash or a copy accept no connections, and are replaced", async () => {
  const directory = processes.folder();
  const copy = join(processes.folder(), "copy");
  const application = await startApplication(directory);
  await quorate(`put a 1 --data ${directory}`);
  copyLiveDirectory(directory, copy, (from, to) => execFileSync("cp", ["-a", from, to]));
  expect(await quorate(`get a --data ${copy}`)).toBe(
    `1 quorate: ${copy}: no store is running in this directory: start the application`,
  );
  application.kill("SIGKILL");
  await application.ended;

  expect(existsSync(join(directory, "local", "grpc.sock"))).toBe(true);
  const files = readdirSync(directory, { recursive: true });
  expect(await quorate(`locks --data ${directory}`)).toMatch(/^1 .*no store is running/);
  expect(readdirSync(directory, { recursive: true })).toEqual(files);
  expect(await quorate(`backup ${directory} ${join(processes.folder(), "backup")}`)).toMatch(/^0 .*intact/);
  await using _restarted = await open(directory);
  expect(await quorate(`get a --data ${directory}`)).toBe("0 a\n1");
});

test("closing a store whose directory was replaced leaves the new store's sockets alone", async () => {
  const directory = join(processes.folder(), "data");
  const old = await open(directory, { logger: recordingLogger() });
  await until(
    () => existsSync(join(directory, "local", "grpc.sock")),
    () => "the socket",
  );
  renameSync(directory, `${directory}.old`);
  await using store = await open(directory);
  await store.put("a", "new");
  await old.close();
  expect(await quorate(`get a --data ${directory}`)).toBe("0 a\nnew");
});

test("a store that cannot create its sockets warns, and works", async () => {
  const directory = processes.folder();
  writeFileSync(join(directory, "local"), "");
  const logger = recordingLogger();
  await using store = await open(directory, { logger });
  await store.put("a", "1");
  expect(logger.lines).toContainEqual(
    expect.objectContaining({ level: "warn", message: expect.stringContaining("cannot attach") }),
  );
});

test.each(["shared", "thread", "reuse"])("localSocket: false is refused with %s, which needs the socket", async (option) => {
  await expect(open(processes.folder(), { localSocket: false, [option]: true })).rejects.toMatchObject({
    code: "invalidArgument",
    message: expect.stringContaining(option),
  });
});

test("a command that cannot attach says why", async () => {
  const [hidden, served, waiting, empty] = [processes.folder(), processes.folder(), processes.folder(), processes.folder()];
  const [port, peer, other] = await freePorts(3);
  await using _hidden = await open(hidden, { localSocket: false });
  await using _server = await openServer({
    ...SMALL,
    name: "a",
    directory: served,
    cluster: `a=127.0.0.1:${peer}`,
    listenClient: `127.0.0.1:${port}`,
  });
  const discover = (): Promise<string[]> => Promise.reject(new Error("the registry is down"));
  const discovery = { discover, expect: 3, insecure: true, peerAddress: `127.0.0.1:${other}` };
  await using _waiting = await open(waiting, { ...discovery, waitUntilReady: false, logger: recordingLogger() });
  const cases = [
    [`get a --data ${hidden}`, /^1 .*has no local socket.*localSocket: false/],
    [`console --data ${hidden}`, /^1 .*has no local socket.*--endpoints/],
    [`auth status --data ${served}`, /^0 Authentication Status: false/],
    [`status --data ${waiting}`, /^1 .*not serving yet: .*the registry is down/],
    [`get a --data ${empty}`, /^1 .*is not a data directory/],
    [`lock a --data ${empty}/missing -- true`, /^125 .*no such directory/],
    [`get a --data ${empty} --user root`, /^2 .*--data and --user are both given/],
  ] as const;
  await Promise.all(cases.map(async ([line, error]) => expect(await quorate(line)).toMatch(error)));
  expect(readdirSync(empty)).toEqual([]);
  expect(existsSync(join(hidden, "local"))).toBe(false);
});

test("the owner needs no login, but the client port still does", async () => {
  const directory = processes.folder();
  await using store = await open(directory, { listenClient: "127.0.0.1:0" });
  await store.put("a", "1");
  await quorate(`user add root:secret --data ${directory}`);
  expect(await quorate(`auth enable --data ${directory}`)).toMatch(/^0 /);
  expect(await quorate(`get a --data ${directory}`)).toBe("0 a\n1");
  expect(await quorate(`get a --endpoints ${store.clientAddress}`)).toMatch(/^1 .*log in with --user/);

  const { post } = await startConsole(processes, directory);
  expect(await (await post("viewer", {})).json()).toMatchObject({ user: null, isRoot: true });
  expect(await (await post("keys", { prefix: "", from: null, through: null })).json()).toMatchObject({ count: 1 });
  expect((await fetch(`http://${store.clientAddress}/console/`)).status).toBe(404);
});

test("a console that is attached later shows the disk sync time", async () => {
  const directory = processes.folder();
  await using store = await open(directory);
  const { post } = await startConsole(processes, directory);
  const syncMs = async (): Promise<unknown> => {
    await store.put("a", "1");
    const { members } = (await (await post("cluster", { seconds: 0 })).json()) as ClusterState;
    return members[0]?.details?.syncMs;
  };
  await expect.poll(syncMs, { timeout: 20_000 }).toBeTypeOf("number");
});

test("a follower of a discovered cluster serves commands, and its console sees the other members", async () => {
  const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
  const directories = addresses.map(() => processes.folder());
  const common = { discover: async () => addresses, expect: 3, secret: "a secret that only this test knows" };
  const stores = await Promise.all(directories.map((each, index) => open(each, { ...common, peerAddress: addresses[index] })));
  try {
    const directory = directories[stores.findIndex(({ node }) => node.status().role !== "leader")] ?? "";
    expect(await quorate(`put a 1 --data ${directory}`)).toBe("0 OK");
    expect(await Promise.all(stores.map((store) => store.get("a")))).toEqual(["1", "1", "1"]);
    const { post } = await startConsole(processes, directory);
    const state = (await (await post("cluster", { seconds: 0 })).json()) as ClusterState;
    expect(state.members.map(({ up }) => up)).toEqual([true, true, true]);
    expect(state.leader).not.toBeNull();
  } finally {
    await Promise.all(stores.map((store) => store.close()));
  }
});
