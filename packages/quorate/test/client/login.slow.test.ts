/** A client with credentials, against real servers. `ETCD_PROGRAMS` lists the etcd binaries, as for the other contract tests. */
import { inspect } from "node:util";
import { GENEROUS_MS, pause, until } from "@quorate/test-support";
import { describe, expect, test } from "vitest";
import { Calls } from "../../src/client/calls/calls.js";
import { listLocks, RemoteChannel, type Store, withLogin } from "../../src/client/index.js";
import { Auth } from "../../src/protocol/gen/auth_pb.js";
import { etcdLauncher, etcdVersion, type Launcher, QUORATE, ROOT, SecuredCluster } from "./secured.js";

const APP = { user: "app", password: "app-secret" };
const LONG_TIMEOUT = { timeoutMs: GENEROUS_MS };

const SERVERS: readonly (readonly [string, Launcher])[] = [
  ["Quorate", QUORATE],
  ...(process.env["ETCD_PROGRAMS"] ?? "etcd").split(",").flatMap((program) => {
    const version = etcdVersion(program);
    return version === null ? [] : [[`etcd ${version}`, etcdLauncher(program)] as const];
  }),
];

/** Collects the values that a watch reports from now on. */
async function follow(store: Store, keys: string) {
  const after = await store.revision();
  const values: (string | undefined)[] = [];
  const ended = (async () => {
    for await (const { value } of store.watch(keys, { after })) values.push(value);
  })().catch((error: unknown) => error);
  const reach = (count: number): Promise<void> =>
    Promise.race([
      until(
        () => values.length >= count,
        () => `${count} changes of ${keys}`,
      ),
      ended.then((error) => Promise.reject(error)),
    ]);
  return { values, ended, reach };
}

describe.each(SERVERS)("%s", (name, launch) => {
  test("reports missing and wrong credentials and missing permissions, without any secret", async () => {
    const cluster = await SecuredCluster.withApp(launch);
    const token = await cluster.token(APP.user, APP.password);
    const anonymous = cluster.connect();
    const wrong = cluster.connect({ user: "app", password: "wrong-secret" });
    const withToken = cluster.connect({ token });
    await withToken.put("app/a", "1");
    const cases = [
      [() => anonymous.put("app/a", "2"), "unauthenticated", /requires authentication: pass auth/],
      [() => wrong.put("app/a", "2"), "unauthenticated", /cannot log in as "app": the user name or the password is wrong/],
      [() => wrong.lock("app/lock"), "unauthenticated", /password is wrong/],
      [() => wrong.watch("app/", { after: 1 }).next(), "unauthenticated", /password is wrong/],
      [() => cluster.connect({ token: "forged-secret.1" }).get("app/a"), "unauthenticated", /the token was rejected/],
      [() => withToken.put("other", "2"), "permissionDenied", /grant the user a role/],
      [() => withToken.watch("other/", { after: 1 }).next(), "permissionDenied", /watch at "other\/" needs read permission/],
      [() => cluster.connect(APP).watch("other/", { after: 1 }).next(), "permissionDenied", /needs read permission/],
      [() => withToken.lock("other"), "permissionDenied", /prefix "other\/"/],
      [() => withToken.semaphore("app/s", 2), "permissionDenied", /prefix "_quorate\/semaphores\/app%2Fs\/"/],
      [() => withToken.once("app/o", () => {}), "permissionDenied", /prefix "_quorate\/once\/app\/o"/],
    ] as const;
    for (const [call, denial, message] of cases) {
      const error: unknown = await call().catch((thrown: unknown) => thrown);
      expect(error).toMatchObject({
        code: "refused",
        denial,
        outcome: "not-executed",
        retry: "never",
        message: expect.stringMatching(message),
      });
      const shown = inspect([error, wrong, withToken], { depth: null, showHidden: true });
      expect(shown).not.toContain("-secret");
      expect(shown).not.toContain(token);
    }
    expect(await withToken.get("app/a")).toBe("1");
  });

  test("a user with one prefix can use every call and recipe", async () => {
    const cluster = await SecuredCluster.withApp(launch);
    for (const prefix of ["semaphores/app%2F", "once/app/", "jobs/app/"]) await cluster.grant("app", `_quorate/${prefix}`);
    const root = cluster.connect(ROOT);
    await root.put("foreign", "x", { lease: await root.lease() });
    const store = cluster.connect(APP);
    const revision = await store.put("app/k/a", "1", { ttlMs: 60_000 });
    expect(await store.revision()).toBe(revision);
    expect(await store.compareAndSwap("app/k/a", revision, "2", { lease: await store.lease() })).toBe(revision + 1);
    expect(await store.increment("app/k/n")).toBe(1);
    await store.transact(async (transaction) => transaction.put("app/k/b", String((await transaction.list("app/k/")).length)));
    expect((await store.list("app/k/")).map(({ value }) => value)).toEqual(["2", "2", "1"]);
    expect((await store.scan("app/k/", { stale: true }).next()).value).toMatchObject({ key: "app/k/a" });
    using mirror = await store.mirror("app/k/");
    expect([await store.delete("app/k/a"), await store.deleteAll("app/k/")]).toEqual([true, 2]);
    await expect.poll(() => mirror.size, { timeout: GENEROUS_MS }).toBe(0);

    const held = await store.lock("app/lock");
    expect(await store.tryLock("app/lock")).toBeNull();
    const calls = new Calls(withLogin(RemoteChannel.to(cluster.endpoints), APP));
    expect(await listLocks(calls, "app/")).toMatchObject([{ name: "app/lock" }]);
    await calls.close();
    // A key that was detached from its lease makes the waiter ask whether that lease exists.
    const [own] = await store.list("app/lock/", { includeLockKeys: true });
    await root.put(own?.key ?? "", "");
    await expect(store.lock("app/lock", { timeoutMs: 0 })).rejects.toMatchObject({ code: "timeout" });
    await held.release();
    await store.lock("app/lock", () => {});

    const permit = await store.semaphore("app/s", 1);
    await Promise.all([store.semaphore("app/s", 1, () => {}), permit.release()]);
    expect(await store.once("app/o", () => {})).toBe(true);
    const seen = await store.lead("app/e", { value: "me" }, async () => [
      await store.leader("app/e"),
      (await store.observeLeader("app/e").next()).value,
    ]);
    expect(seen).toMatchObject([{ value: "me" }, { value: "me" }]);
    await new Promise((resolve) => void store.schedule("app/job", "* * * * * *", resolve));
    const yearly = await store.schedule("app/yearly", "0 0 0 1 1 * 2999", () => {});
    expect(await store.runJob("app/yearly", { wait: true })).toMatchObject({ state: "succeeded" });
    expect(await store.jobs({ prefix: "app/" })).toMatchObject([{ name: "app/job" }, { name: "app/yearly" }]);
    await yearly.stop();
    expect(await store.removeJob("app/yearly")).toBe(true);
  });

  test("keeps working while authentication is enabled and disabled", async () => {
    const cluster = await SecuredCluster.start(launch);
    await cluster.addUser(APP.user, APP.password, ["app/"]);
    const store = cluster.connect(APP);
    const first = await follow(store, "app/n");
    await store.put("app/n", "1");
    await first.reach(1);
    await cluster.enable();
    const second = await follow(store, "app/n");
    await store.put("app/n", "2");
    await cluster.rpc(Auth.method.authDisable, {});
    await store.put("app/n", "3");
    await cluster.rpc(Auth.method.authEnable, {});
    await store.put("app/n", "4");
    await Promise.all([first.reach(4), second.reach(3)]);
    expect([first.values.join(), second.values.join()]).toEqual(["1,2,3,4", "2,3,4"]);
  });

  const tokenTypes = name.startsWith("etcd 3.4") ? (["simple"] as const) : (["simple", "jwt"] as const);
  test.each<"simple" | "jwt">(tokenTypes)("watches and locks survive the expiry and rotation of %s tokens", async (tokens) => {
    const cluster = await SecuredCluster.withApp(launch, { tokens, tokenTtlSeconds: 2 });
    let password = APP.password;
    const store = cluster.connect({ user: APP.user, password: () => password });
    const root = cluster.connect(ROOT);
    const first = await follow(store, "app/n");
    const lock = await store.lock("app/lock", { ttlMs: 3000 });
    await root.put("app/n", "1");
    await first.reach(1);
    await cluster.setPassword(APP.user, "rotated");
    // The client learns the new password after the server does.
    const put = store.put("app/n", "2");
    await pause(100);
    password = "rotated";
    await put;
    // Longer than the lock's lease and the token last without a renewal.
    await pause(3100);
    const second = await follow(store, "app/n");
    await root.put("app/n", "3");
    await Promise.all([first.reach(3), second.reach(1)]);
    expect([first.values.join(), second.values.join()]).toEqual(["1,2,3", "3"]);
    expect(lock.signal.aborted).toBe(false);
    expect(await root.tryLock("app/lock")).toBeNull();
  });

  // etcd 3.4 neither ends watches nor checks renewals, and etcd 3.7 only checks renewals.
  // oxlint-disable-next-line vitest/no-conditional-tests -- It does not apply to etcd 3.4, so it is not a skip.
  if (!name.startsWith("etcd 3.4"))
    test("a revoked permission ends only the leases and watches that need it", async () => {
      const cluster = await SecuredCluster.withApp(launch);
      await cluster.grant("app", "temporary/");
      const store = cluster.connect(APP);
      const [kept, revoked] = [await follow(store, "app/n"), await follow(store, "temporary/")];
      const [lost, held] = await Promise.all([store.lock("temporary/l", { ttlMs: 3000 }), store.lock("app/l", { ttlMs: 3000 })]);
      await cluster.revoke("app", "temporary/");
      await expect
        .poll(() => String(lost.signal.reason), { timeout: GENEROUS_MS })
        .toMatch(/cannot be renewed: permission denied/);
      if (name === "Quorate") expect(await revoked.ended).toMatchObject({ code: "refused", denial: "permissionDenied" });
      await store.put("app/n", "1");
      await kept.reach(1);
      expect(held.signal.aborted).toBe(false);
    });

  test("loses no event and no lock while every member restarts in turn", async () => {
    const cluster = await SecuredCluster.withApp(launch, { size: 3 });
    const store = cluster.connect(APP);
    const { values, reach } = await follow(store, "app/n");
    const lock = await store.lock("app/lock", { ttlMs: 20_000 });
    const written: string[] = [];
    // Without sessions, the outcome of a write can be unknown. A comparison makes it safe to repeat.
    const write = async (): Promise<void> => {
      const value = String(written.length);
      written.push(value);
      for (
        let entry = await store.entry("app/n", LONG_TIMEOUT);
        entry?.value !== value;
        entry = await store.entry("app/n", LONG_TIMEOUT)
      )
        await store.compareAndSwap("app/n", entry?.revision ?? 0, value, { timeoutMs: 1000 }).catch((error: unknown) => {
          expect(error).toMatchObject({ retry: "now" });
        });
    };
    for (const index of [0, 1, 2]) {
      await cluster.stopMember(index);
      await write();
      await cluster.startMember(index);
      await write();
    }
    await reach(written.length);
    expect(values).toEqual(written);
    expect(lock.signal.aborted).toBe(false);
  });
});
