/** `openStore`: as a single member, in a cluster, and growing from a single member into a cluster. */
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CertificateFolder, freePorts, until } from "@quorate/test-support";
import { connect, openStore, type StoreError, type StoreOptions, text } from "quorate";
import { afterAll, expect, onTestFinished, test, vi } from "vitest";

const folder = mkdtempSync(join(tmpdir(), "quorate-open-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const SINGLE_MEMBER_TIMEOUTS = { electionTimeoutMs: 200, heartbeatIntervalMs: 20, segmentBytes: 1024 * 1024 };

test("three processes form a cluster from the same program, given a name and the cluster", async () => {
  const ports = await freePorts(3);
  const cluster = ["a", "b", "c"].map((name, position) => `${name}=127.0.0.1:${ports[position]}`).join();
  const open = (name: string): ReturnType<typeof openStore> =>
    openStore({ ...SINGLE_MEMBER_TIMEOUTS, name, cluster, directory: join(folder, `three-${name}`) });
  const [a, b, c] = await Promise.all([open("a"), open("b"), open("c")]);
  await a.put("greeting", "hello");
  expect([await b.get("greeting"), await c.get("greeting")]).toEqual(["hello", "hello"]);
  expect(a.clientAddress).toBeNull();
  await Promise.all([a.close(), b.close(), c.close()]);
});

test("members and remote clients use TLS if they are given certificates", async () => {
  const certificates = new CertificateFolder();
  const tls = certificates.authority("ours").issue("all");
  const ports = await freePorts(2);
  const cluster = ["a", "b"].map((name, position) => `${name}=127.0.0.1:${ports[position]}`).join();
  const shared = { segmentBytes: SINGLE_MEMBER_TIMEOUTS.segmentBytes, cluster, peerTls: tls };
  const [a, b] = await Promise.all([
    openStore({ ...shared, name: "a", directory: join(folder, "tls-a"), clientTls: tls, listenClient: "127.0.0.1:0" }),
    openStore({ ...shared, name: "b", directory: join(folder, "tls-b") }),
  ]);
  await b.put("greeting", "hello");
  const remote = connect({ endpoints: a.clientAddress ?? "", tls });
  expect(await remote.get("greeting")).toBe("hello");
  await Promise.all([remote.close(), a.close(), b.close()]);
  certificates.remove();
});

test("other processes can join a store that started alone", async () => {
  const directory = join(folder, "grown");
  const alone = await openStore({ directory });
  await alone.put("greeting", "hello");
  const token = await alone.revision();
  await alone.close();

  const [first, second] = await freePorts(2);
  const initialMembers = `a=127.0.0.1:${first},b=127.0.0.1:${second}`;
  await expect(openStore({ ...SINGLE_MEMBER_TIMEOUTS, directory, cluster: initialMembers })).rejects.toMatchObject({
    code: "dataDirectory",
    message: expect.stringContaining(`pass cluster: "a=127.0.0.1:${first}", join: true and the same secret in every process`),
  });

  const cluster = `a=127.0.0.1:${first}`;
  const peerAddress = `127.0.0.1:${second}`;
  const warnings = vi.spyOn(process, "emitWarning").mockReturnValue();
  onTestFinished(() => warnings.mockRestore());
  const a = await openStore({ ...SINGLE_MEMBER_TIMEOUTS, directory, cluster });
  const joining = openStore({
    ...SINGLE_MEMBER_TIMEOUTS,
    name: "b",
    join: true,
    peerAddress,
    cluster,
    directory: join(folder, "joined"),
  });
  await expect(a.node.membership.add({ address: peerAddress })).rejects.toThrow("Restart a with join: true");
  await a.node.membership.add({ address: peerAddress }, { force: true });
  const b = await joining;
  expect(await b.get("greeting")).toBe("hello");
  expect(await b.put("greeting", "hello both")).toBeGreaterThan(token);
  // Even a program without a logger hears that the first process lacks join.
  expect(warnings.mock.calls.filter(([message]) => String(message).includes("join: true"))).toHaveLength(1);
  await Promise.all([a.close(), b.close()]);

  await expect(openStore({ directory })).rejects.toMatchObject({
    code: "dataDirectory",
    message: expect.stringContaining(`belongs to a cluster with b at ${peerAddress}: pass openStore the same cluster option`),
  });
});

test("closing a store ends its calls, releases its locks, and waits for a leader's work", async () => {
  const directory = join(folder, "closed");
  const store = await openStore({ directory });
  const steps: string[] = [];
  const leading = store.lead("job", async ({ signal }) => {
    steps.push("leads");
    await new Promise((resolve) => signal.addEventListener("abort", resolve));
    await Promise.resolve();
    steps.push("has stopped");
  });
  // Its lease outlasts the test: only closing can free it.
  const lock = await store.lock("held", { ttlMs: 600_000 });
  const watch = store.watch("job/", { after: await store.revision() });
  const next = watch.next();
  const waiting = store.lock("held", { ttlMs: 600_000 }).catch((error: unknown) => error);
  await until(
    () => steps.length === 1,
    () => "work to begin",
  );
  await Promise.all([store.close(), store.close()]);
  steps.push("is closed");
  expect(steps).toEqual(["leads", "has stopped", "is closed"]);
  expect([await leading, await next, lock.signal.aborted]).toEqual([undefined, { done: true, value: undefined }, true]);
  expect(await waiting).toMatchObject({ code: "closed" });
  await expect(store.put("a", "")).rejects.toMatchObject({ code: "closed", outcome: "not-executed" });

  const again = await openStore({ directory });
  await (await again.lock("held", { timeoutMs: 60_000 })).release();
  expect(await again.as(text).list({ prefix: "held" })).toEqual([]);
  await again.close();
});

test("closing a store releases a lock only when the function that holds it has finished", async () => {
  const store = await openStore({ directory: join(folder, "function"), listenClient: "127.0.0.1:0" });
  await using other = connect({ endpoints: store.clientAddress ?? "" });
  const steps: string[] = [];
  const begun = new Promise<void>((resolve) => {
    const work = store.lock("task", async ({ signal }) => {
      resolve();
      await new Promise((aborted) => signal.addEventListener("abort", aborted));
      // Nobody else has it while this one stops.
      expect(await other.lock("task", { timeoutMs: 200 }).catch(({ code }: StoreError) => code)).toBe("timeout");
      steps.push("has stopped");
    });
    work.catch(({ code }: StoreError) => steps.push(code));
  });
  await begun;
  await store.close();
  expect(steps).toEqual(["has stopped", "closed"]);
});

test("waiting for the other members can be aborted", async () => {
  const [first, second] = await freePorts(2);
  const cluster = `a=127.0.0.1:${first},b=127.0.0.1:${second}`;
  const opened = openStore({
    ...SINGLE_MEMBER_TIMEOUTS,
    cluster,
    directory: join(folder, "waits"),
    signal: AbortSignal.timeout(50),
  });
  await expect(opened).rejects.toMatchObject({ code: "aborted" });
});

test.each<[string, unknown, string]>([
  ["nothing", undefined, 'it needs at least { directory: "data" }'],
  ["no directory", {}, "directory is missing"],
  ["a misspelled option", { directory: "x", clusters: "" }, "openStore has no option clusters"],
  [
    "a member without an address",
    { directory: "x", cluster: "a=127.0.0.1:1,b" },
    'cluster contains "b": write each member as name=host:port',
  ],
  ["a single node with a cluster", { directory: "x", singleNode: true, cluster: "a=127.0.0.1:1" }, "remove one of them"],
  [
    "a name that is not in the cluster",
    { directory: join(folder, "unused"), name: "z", cluster: "a=127.0.0.1:1" },
    'name is "z", which is not an initial member in cluster (a): a node that joins later needs peerAddress',
  ],
  [
    "a wildcard address",
    { directory: join(folder, "unused"), cluster: "a=0.0.0.0:1", listenPeer: "127.0.0.1:1" },
    "listenPeer may still be",
  ],
  ["too little memory", { directory: join(folder, "unused"), memoryBytes: 1 }, "memoryBytes is 1: give at least"],
])("%s is refused with the remedy", async (_, options, sentence) => {
  await expect(openStore(options as StoreOptions)).rejects.toMatchObject({
    code: "invalidArgument",
    message: expect.stringContaining(sentence),
  });
});

test.each<[object, string]>([
  [{ name: "b", cluster: undefined }, "cluster is undefined"],
  [{ cluster: undefined }, "cluster is undefined"],
  [{ cluster: null }, "cluster is undefined"],
  [{ discover: undefined }, "discover is undefined"],
  [{ name: "b" }, "cluster is missing, although name is set"],
])("a process with %o forms its own cluster only with singleNode", async (options, cause) => {
  const directory = mkdtempSync(join(folder, "alone-"));
  await expect(openStore({ ...options, directory })).rejects.toThrow(new RegExp(`^${cause}.*singleNode: true`));
  expect(readdirSync(directory)).toEqual([]);
  await using store = await openStore({ ...options, directory, singleNode: true });
  expect(await store.put("a", "1")).toBeGreaterThan(0);
});

test("an option that is null is not set, unless that would turn off security", async () => {
  const directory = join(folder, "nulls");
  for (const option of ["secret", "peerTls", "clientTls"])
    await expect(openStore({ directory, listenClient: "127.0.0.1:0", [option]: null })).rejects.toThrow(option);
  await using store = await openStore({ directory, quotaBytes: null, auth: null, join: null, name: null } as never);
  expect(await store.put("a", "1")).toBeGreaterThan(0);
});

test("errors of an embedded store do not mention etcd", async () => {
  await using store = await openStore({ directory: join(folder, "words") });
  await expect(store.put("a", "x".repeat(2_000_000))).rejects.toMatchObject({
    code: "tooLarge",
    message: "request is too large",
  });
});
