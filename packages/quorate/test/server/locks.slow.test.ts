/**
 * The Lock and Election services, compared with etcd if it is installed, and together with clients that implement the lock recipe
 * themselves.
 */
import { spawnSync } from "node:child_process";
import { Processes, until } from "@quorate/test-support";
import { connect, type Store } from "quorate";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { startEtcd } from "../client/backends.js";
import { type Answer, type Fields, LockClient } from "./lock-client.js";
import { openSingle } from "./single.js";

const LOCK = "/v3lockpb.Lock/Lock";
const UNLOCK = "/v3lockpb.Lock/Unlock";
const ELECTION = "/v3electionpb.Election";

async function quorate() {
  const { port, close } = await openSingle();
  return { endpoint: `127.0.0.1:${port}`, end: close };
}

async function etcd() {
  const processes = new Processes();
  return { endpoint: await startEtcd(processes), end: () => processes.endAll() };
}

const hasEtcd = spawnSync("etcd", ["--version"]).status === 0;

describe.each([["quorate", quorate] as const, ...(hasEtcd ? [["etcd", etcd] as const] : [])])("%s", (server, start) => {
  let client: LockClient;
  let store: Store;
  let endpoint: string;
  const processes = new Processes();
  let end: () => Promise<void>;
  beforeAll(async () => {
    const started = await start();
    ({ end, endpoint } = started);
    client = new LockClient(endpoint);
    store = connect({ endpoints: endpoint });
  });
  afterAll(async () => {
    client.close();
    await store.close();
    await processes.endAll();
    await end();
  });

  /** Keys below a name: whoever has it or waits for it. */
  async function candidates(name: string): Promise<number> {
    // "0" is the character after "/".
    return (await client.call("/etcdserverpb.KV/Range", { 1: `${name}/`, 2: `${name}0`, 9: 1 })).number(4);
  }

  const untilCandidates = (name: string, number: number): Promise<void> =>
    until(
      async () => (await candidates(name)) === number,
      () => `${number} candidates for ${name}`,
    );

  const grant = async (seconds: number): Promise<bigint> =>
    (await client.call("/etcdserverpb.Lease/LeaseGrant", { 1: seconds })).id(2);

  const leases = async (): Promise<number> => (await client.call("/etcdserverpb.Lease/LeaseLeases", {})).count(2);

  test("a lock has one holder at a time, in the order of the calls", async () => {
    const first = await client.call(LOCK, { 1: "orders" });
    expect(first.text(2)).toMatch(/^orders\/[0-9a-f]+$/);
    expect(first.message(1).number(3)).toBeGreaterThan(1);
    const order: string[] = [];
    const wait = async (name: string): Promise<void> => {
      const lock = await client.call(LOCK, { 1: "orders" });
      order.push(name);
      await client.call(UNLOCK, { 1: lock.text(2) });
    };
    const second = wait("second");
    await untilCandidates("orders", 2);
    const third = wait("third");
    await untilCandidates("orders", 3);
    expect(order).toEqual([]);
    await client.call(UNLOCK, { 1: first.text(2) });
    await Promise.all([second, third]);
    expect(order).toEqual(["second", "third"]);
    expect(await candidates("orders")).toBe(0);
  });

  test("canceled and timed-out calls leave nothing behind", async () => {
    const lease = await grant(60);
    const held = await client.call(LOCK, { 1: "cancelled", 2: lease });
    const mine = await grant(60);
    const before = await leases();
    for (const path of [LOCK, `${ELECTION}/Campaign`])
      for (const own of [0, mine]) {
        const waiting = client.call(path, { 1: "cancelled", 2: own });
        const ended = waiting.catch((error: unknown) => error);
        await untilCandidates("cancelled", 2);
        waiting.cancel();
        expect(await ended).toMatchObject({ code: 1 });
        await untilCandidates("cancelled", 1);
        // etcd keeps the key of a call that ends while the key is being written, until its lease ends.
        if (server === "etcd") continue;
        const late = client.call(path, { 1: "cancelled", 2: own }, 100);
        await expect(late).rejects.toMatchObject({ details: expect.stringMatching(/deadline exceeded/i) });
        await untilCandidates("cancelled", 1);
      }
    // Those that etcd makes for calls without one last for another minute.
    if (server === "quorate")
      await until(
        async () => (await leases()) === before,
        () => "the leases of the calls to end",
      );
    // The same lease has it already, and a call that comes too late does not take it away.
    expect((await client.call(LOCK, { 1: "cancelled", 2: lease })).text(2)).toBe(held.text(2));
    await client.call(UNLOCK, { 1: held.text(2) });
  });

  test("the Lock service and the client's lock exclude each other", async () => {
    const lock = await store.lock("shared", { ttlMs: 60_000 });
    const waiting = client.call(LOCK, { 1: "shared" });
    await untilCandidates("shared", 2);
    await lock.release();
    const key = (await waiting).text(2);
    await expect(store.lock("shared", { timeoutMs: 50 })).rejects.toMatchObject({ code: "timeout" });
    await client.call(UNLOCK, { 1: key });
    await (await store.lock("shared")).release();
  });

  test.skipIf(!hasEtcd).each([
    ["lock", LOCK],
    ["elect", `${ELECTION}/Campaign`],
  ])("the Lock service interoperates with etcdctl %s", async (command, path) => {
    const name = `etcdctl-${command}`;
    const words = [`--endpoints=${endpoint}`, command, name, ...(command === "elect" ? ["candidate"] : [])];
    const etcdctl = processes.start("etcdctl", "etcdctl", words, { ETCDCTL_API: "3" });
    const key = await etcdctl.waitForLine((line) => line.startsWith(name), "its key");
    const waiting = client.call(path, { 1: name });
    await untilCandidates(name, 2);
    etcdctl.kill("SIGINT");
    const answer = await waiting;
    expect(path === LOCK ? answer.text(2) : answer.message(2).text(2)).not.toBe(key);
    await etcdctl.ended;
  });

  test.skipIf(!hasEtcd)("etcdctl lock and a store that reuses its lease take turns", async () => {
    const lock = await store.lock("turns");
    const etcdctl = processes.start("etcdctl", "etcdctl", [`--endpoints=${endpoint}`, "lock", "turns"], { ETCDCTL_API: "3" });
    await untilCandidates("turns", 2);
    expect(etcdctl.lines).toEqual([]);
    await lock.release();
    // The same key reappears at once, but behind that of etcdctl.
    const next = store.lock("turns");
    await etcdctl.waitForLine((line) => line.startsWith("turns"), "its key");
    await untilCandidates("turns", 2);
    expect([await store.tryLock("turns"), await Promise.race([next, Promise.resolve("waits")])]).toEqual([null, "waits"]);
    etcdctl.kill("SIGINT");
    await (await next).release();
  });

  test("an unknown lease is rejected", async () => {
    await expect(client.call(LOCK, { 1: "leases", 2: 4711 })).rejects.toMatchObject({
      // etcd forgets the code on the way from one service to the other.
      code: server === "etcd" ? 2 : 5,
      details: "etcdserver: requested lease not found",
    });
    expect(await candidates("leases")).toBe(0);
  });

  // Debian's etcd gives it the lock all the same.
  // oxlint-disable-next-line vitest/no-conditional-tests -- It does not apply to etcd, so it is not a skip.
  if (server !== "etcd")
    test("a waiting call fails when its lease ends", async () => {
      const held = await client.call(LOCK, { 1: "ended" });
      const lease = await grant(60);
      const waiting = client.call(LOCK, { 1: "ended", 2: lease });
      const ended = waiting.catch((error: unknown) => error);
      await untilCandidates("ended", 2);
      await client.call("/etcdserverpb.Lease/LeaseRevoke", { 1: lease });
      expect(await ended).toMatchObject({ code: 2, details: "mutex: session is expired" });
      await client.call(UNLOCK, { 1: held.text(2) });
    });

  test("a leader is elected, proclaims a new value, is observed, and resigns", async () => {
    const name = "election";
    await expect(client.call(`${ELECTION}/Leader`, { 1: name })).rejects.toMatchObject({
      code: 2,
      details: "election: no leader",
    });
    const seen: string[] = [];
    const stop = client.stream(`${ELECTION}/Observe`, { 1: name }, (answer: Answer) => seen.push(answer.message(2).text(5)));
    const saw = (value: string): Promise<void> =>
      until(
        () => seen.at(-1) === value,
        () => `the observer to see ${value}: ${seen.join()}`,
      );
    const first = await client.call(`${ELECTION}/Campaign`, { 1: name, 3: "first" });
    const leader = leaderKey(first);
    expect(leader).toMatchObject({ 1: name, 2: expect.stringMatching(/^election\/[0-9a-f]+$/) });
    await saw("first");
    const second = client.call(`${ELECTION}/Campaign`, { 1: name, 3: "second" });
    await untilCandidates(name, 2);
    await client.call(`${ELECTION}/Proclaim`, { 1: leader, 2: "first, still" });
    await saw("first, still");
    expect((await client.call(`${ELECTION}/Leader`, { 1: name })).message(2).text(5)).toBe("first, still");
    await client.call(`${ELECTION}/Resign`, { 1: leader });
    const next = leaderKey(await second);
    await saw("second");
    await expect(client.call(`${ELECTION}/Proclaim`, { 1: leader, 2: "too late" })).rejects.toMatchObject({
      code: 2,
      details: "election: not leader",
    });
    await client.call(`${ELECTION}/Resign`, { 1: next });
    stop();
    expect(await candidates(name)).toBe(0);
  });

  // etcd takes any key below the name for a leader's.
  // oxlint-disable-next-line vitest/no-conditional-tests -- It does not apply to etcd, so it is not a skip.
  if (server !== "etcd")
    test("data under an election's name is not treated as a leader", async () => {
      await store.put("mixed/data", "no leader");
      await expect(client.call(`${ELECTION}/Leader`, { 1: "mixed" })).rejects.toMatchObject({ details: "election: no leader" });
      const won = await client.call(`${ELECTION}/Campaign`, { 1: "mixed", 3: "leader" });
      expect((await client.call(`${ELECTION}/Leader`, { 1: "mixed" })).message(2).text(5)).toBe("leader");
      await client.call(`${ELECTION}/Resign`, { 1: leaderKey(won) });
    });

  test("a leader whose key was rewritten without its lease still leads", async () => {
    const lease = await grant(60);
    const won = await client.call(`${ELECTION}/Campaign`, { 1: "detached", 2: lease, 3: "first" });
    const next = client.call(`${ELECTION}/Campaign`, { 1: "detached", 3: "third" });
    next.catch(() => undefined);
    await untilCandidates("detached", 2);
    await store.put("detached/data", "");
    await store.put(won.message(2).text(2), "rewritten");
    const soon = new Promise((resolve) => setTimeout(resolve, 1000, "waits"));
    expect(await Promise.race([next, soon])).toBe("waits");
    expect((await client.call(`${ELECTION}/Leader`, { 1: "detached" })).message(2).text(5)).toBe("rewritten");
    // etcd waits until every older key is deleted.
    if (server === "etcd") return next.cancel();
    await client.call("/etcdserverpb.Lease/LeaseRevoke", { 1: lease });
    await client.call(`${ELECTION}/Resign`, { 1: leaderKey(await next) });
  });

  test("Proclaim and Resign are rejected without the leader field", async () => {
    for (const method of ["Proclaim", "Resign"])
      await expect(client.call(`${ELECTION}/${method}`, {})).rejects.toMatchObject({
        code: 2,
        details: '"leader" field must be provided',
      });
  });
});

function leaderKey(answer: Answer): Fields {
  const leader = answer.message(2);
  return { 1: leader.text(1), 2: leader.text(2), 3: leader.number(3), 4: leader.id(4) };
}
