/** The embedded store behaves the same wherever its member runs. */
import { mkdirSync, readdirSync, statSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { checkBackup, type MembershipProgress, writeBackupFile } from "@quorate/raft";
import { freePorts, Processes, until } from "@quorate/test-support";
import { type EmbeddedStore, openServer, openStore, RaftError, type StoreOptions } from "quorate";
import { afterAll, describe, expect, test } from "vitest";
import { collectWarnings, recordingLogger } from "../client/warnings.js";

const processes = new Processes();
afterAll(() => processes.endAll());

const SMALL = { segmentBytes: 1024 * 1024 };

async function clusterOf(...names: string[]): Promise<string> {
  const ports = await freePorts(names.length);
  return names.map((name, index) => `${name}=127.0.0.1:${ports[index]}`).join();
}

describe.concurrent.each<Partial<StoreOptions>>([{}, { thread: true }, { shared: true }])("with %o", (placement) => {
  const open = (options: Partial<StoreOptions> = {}): Promise<EmbeddedStore> =>
    openStore({ ...SMALL, ...placement, directory: processes.folder(), ...options });

  test("the application can start before the store is ready, and follow its readiness", async () => {
    const cluster = await clusterOf("a", "b");
    const logger = recordingLogger();
    await using a = await open({ name: "a", cluster, waitUntilReady: false, logger });
    const early = a.put("early", "1", { timeoutMs: 60_000 });
    await until(
      () => a.readiness().reason?.includes("b at 127.0.0.1") === true,
      () => `a reason, not ${a.readiness().reason}`,
    );
    expect(a.readiness().ready).toBe(false);

    const b = await openStore({ ...SMALL, name: "b", cluster, directory: processes.folder() });
    await a.ready;
    expect(a.readiness()).toEqual({ ready: true, reason: null });
    await early;
    expect(await a.node.transferLeadership({ to: "a" })).toBe("a");

    await b.close();
    await until(
      () => !a.readiness().ready && logger.lines.some(({ level }) => level === "warn"),
      () => "a to lose its quorum",
    );
    expect(logger.lines).toContainEqual({
      level: "info",
      fields: { member: "a", event: expect.objectContaining({ type: "peerConnected", name: "b" }) },
      message: "member a: connected to b",
    });
    expect(logger.lines.some(({ level }) => level === "debug")).toBe(true);
  });

  test("ready rejects if the store is closed or the signal is aborted first", async () => {
    const closed = await open({ cluster: await clusterOf("a", "b"), waitUntilReady: false });
    await closed.close();
    await expect(closed.ready).rejects.toMatchObject({ code: "closed" });
    expect(closed.readiness()).toEqual({ ready: false, reason: "the store is closed" });
    await expect(open({ cluster: await clusterOf("a", "b"), signal: AbortSignal.timeout(50) })).rejects.toMatchObject({
      code: "aborted",
    });
  });

  test("metrics need no client port, and count the store's own calls", async () => {
    await using store = await open({ metrics: true });
    await store.put("a", "1");
    const text = await store.metrics();
    expect(store.clientAddress).toBeNull();
    expect(text).toContain("\netcd_server_has_leader 1\n");
    expect(/^grpc_server_handled_total\{.*grpc_method="Put",grpc_code="OK"\} (\d+)$/m.exec(text)?.[1]).toBe("1");
    expect(text).not.toContain("process_cpu");
  });

  test("the node can be observed and administered", async () => {
    const cluster = await clusterOf("a");
    await using store = await open({ cluster });
    const { node } = store;
    await expect(store.metrics()).rejects.toMatchObject({
      code: "invalidArgument",
      message: expect.stringContaining("metrics: true"),
    });
    expect(node.status()).toMatchObject({ id: "a", role: "leader", voters: ["a"] });

    const refusal: unknown = await node.membership.remove("nobody").catch((error: unknown) => error);
    expect(refusal).toBeInstanceOf(RaftError);
    expect(refusal).toMatchObject({ code: "unknownMember", outcome: "not-executed" });

    const events = node.events();
    const address = (await clusterOf("b")).slice(2);
    const stop = new AbortController();
    const progress: MembershipProgress[] = [];
    const adding = node.membership.add(
      { name: "b", address },
      { force: true, signal: stop.signal, onProgress: (each) => progress.push(each) },
    );
    await until(
      () => progress.some(({ committed }) => committed),
      () => "the change to be committed",
    );
    stop.abort();
    await expect(adding).rejects.toMatchObject({ code: "aborted" });
    await node.membership.cancel();
    expect(node.status().members.map(({ name }) => name)).toEqual(["a", "b"]);
    for await (const { type } of events) if (type === "configurationChanged") break;

    // Far more than fits into the buffers between the member and the store.
    for (let count = 0; count < 6; count += 1) await store.put(`large/${count}`, "x".repeat(1_000_000));
    const file = join(processes.folder(), "backup");
    await writeBackupFile(file, node.backup("now"));
    await checkBackup(file);
    expect(statSync(file).size).toBeGreaterThan(6_000_000);
  });

  test("a membership change can be aborted by its first progress report", async () => {
    await using store = await open({ cluster: await clusterOf("a") });
    const stop = new AbortController();
    const member = { name: "b", address: (await clusterOf("b")).slice(2) };
    const adding = store.node.membership.add(member, {
      force: true,
      signal: stop.signal,
      onProgress: () => stop.abort(),
      timeoutMs: 10_000,
    });
    await expect(adding).rejects.toMatchObject({ code: "aborted" });
  });

  test("errors do not mention etcd", async () => {
    await using store = await open();
    await expect(store.put("a", "x".repeat(1_800_000))).rejects.toMatchObject({
      code: "tooLarge",
      message: "request is too large",
    });
  });

  test("a locked directory is reported with the option that shares it", async () => {
    const directory = processes.folder();
    await using _first = await openStore({ ...SMALL, directory });
    await expect(open({ directory })).rejects.toMatchObject({
      name: "StoreError",
      code: "dataDirectory",
      message: expect.stringContaining("pass shared: true to openStore in all of them"),
    });
  });

  test("an invalid option creates nothing", async () => {
    const folder = processes.folder();
    await expect(open({ directory: join(folder, "data"), listenClient: "nowhere" })).rejects.toMatchObject({
      code: "invalidArgument",
    });
    expect(readdirSync(folder)).toEqual([]);
  });
});

describe("a shared directory", () => {
  const open = (directory: string, options: Partial<StoreOptions> = {}): Promise<EmbeddedStore> =>
    openStore({ ...SMALL, directory, shared: true, ...options });

  test("is taken over with its data, its client port and its event stream", async () => {
    const directory = processes.folder();
    const listenClient = `127.0.0.1:${(await freePorts(1))[0]}`;
    const owner = await open(directory, { listenClient });
    await using other = await open(directory, { listenClient });
    const { boot } = other.node.status();
    const events = other.node.events();
    await owner.put("a", "1");
    await owner.close();
    expect(await other.get("a")).toBe("1");
    expect(other.clientAddress).toBe(listenClient);
    await until(
      () => other.node.status().boot > boot,
      () => "the status of the new owner",
    );
    for await (const event of events) if (event.type === "dropped") break;
  });

  test("keeps its sockets from other users, even in a folder that was open to them", async () => {
    const directory = processes.folder();
    mkdirSync(join(directory, "local"), { mode: 0o755 });
    const store = await open(directory);
    expect(statSync(join(directory, "local")).mode & 0o777).toBe(0o700);
    await store.close();
    expect(readdirSync(join(directory, "local"))).toEqual([]);

    const linked = processes.folder();
    symlinkSync(processes.folder(), join(linked, "local"));
    await expect(open(linked)).rejects.toMatchObject({
      code: "dataDirectory",
      message: expect.stringContaining("symbolic link"),
    });
  });

  test("cannot be used by two members", async () => {
    const directory = processes.folder();
    await using _a = await open(directory, { name: "a", singleNode: true });
    await expect(open(directory, { name: "b", singleNode: true })).rejects.toMatchObject({
      code: "dataDirectory",
      message: expect.stringContaining('processes of member "a", but name is "b"'),
    });
  });

  test("reports a takeover that cannot succeed", async () => {
    const directory = processes.folder();
    const owner = await open(directory);
    const logger = recordingLogger();
    await using other = await open(directory, { cluster: await clusterOf("a", "b"), logger });
    await owner.close();
    expect(await other.failed).toContain("was created as a single-member cluster");
    // The warning says that the options differ from the owner's.
    expect(logger.lines.map(({ level }) => level)).toEqual(["warn", "error"]);
  });
});

test.each<[object, string]>([
  [{ shared: "/mnt" }, 'shared is "/mnt": it must be true or false'],
  [
    { thread: true, singleNode: false, cluster: [{ name: "a", address: "127.0.0.1:1", describe: () => "" }] },
    "the worker could not be started",
  ],
  [{ thread: true, directory: "" }, 'directory is ""'],
])("%o is refused", async (options, message) => {
  await expect(openStore({ directory: processes.folder(), singleNode: true, ...options })).rejects.toMatchObject({
    code: "invalidArgument",
    message: expect.stringContaining(message),
  });
});

test("options that are getters of a class are not lost", async () => {
  const cluster = await clusterOf("b");
  class Configuration {
    readonly directory = processes.folder();
    get name(): string {
      return "b";
    }
    get cluster(): string {
      return cluster;
    }
  }
  await using store = await openStore(new Configuration());
  expect(store.node.status().members.map(({ name, address }) => `${name}=${address}`)).toEqual([cluster]);

  const inherited = Object.create({ clientTls: { certFile: "missing.crt", keyFile: "missing.key" } }) as object;
  const own = { name: "a", cluster: [{ name: "a", address: cluster.slice(2) }], listenClient: "127.0.0.1:0" };
  await expect(openServer(Object.assign(inherited, own, { directory: processes.folder() }))).rejects.toThrow("missing.");
});

test("a broken logger only causes warnings", async () => {
  const warnings = collectWarnings();
  const logger = recordingLogger();
  const info = (): never => {
    throw new Error("disk full");
  };
  await using store = await openStore({ ...SMALL, directory: processes.folder(), logger: { ...logger, info } });
  expect(await store.put("a", "1")).toBeGreaterThan(0);
  expect(warnings[0]).toContain("the logger threw Error: disk full");
});
