/** The objects example under load, through a deploy, a rollback, new, retired and lost hosts, deletions, and a restore. */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import type { PlacementStatus } from "@quorate/raft";
import { type Child, CLI, present, until } from "@quorate/test-support";
import { expect, onTestFinished, test } from "vitest";
import { setUpShops } from "./shops.js";

type Shops = Awaited<ReturnType<typeof setUpShops>>;

/** Orders from one shop, as the buyer of the same name, through changing hosts, and watches it on every host. A stream is reopened only when it has ended. */
class Customer {
  readonly tenant: string;
  readonly acknowledged: string[] = [];
  readonly refused: string[] = [];
  /** The number of orders according to the latest acknowledgement, and to each host's stream. */
  count = 0;
  readonly seen = new Map<string, number>();
  readonly done: Promise<unknown>;

  constructor(shops: Shops, tenant: string, signal: AbortSignal) {
    this.tenant = tenant;
    this.done = Promise.all([this.#write(shops, signal), ...Array.from("abcdef", (name) => this.#watch(shops, name, signal))]);
  }

  async #write({ call }: Shops, signal: AbortSignal): Promise<void> {
    for (let index = 0; !signal.aborted; index += 1, await pause(250)) {
      const item = `${this.tenant}-${index}`;
      const order = async (offset: number): Promise<string[]> => {
        const path = `/shops/${this.tenant}/orders?buyer=${this.tenant}&item=${item}`;
        return (await call("abcdef".charAt((index + offset) % 6), "POST", path, item)).split(" ");
      };
      // Every order is sent twice, to different hosts.
      const responses = await Promise.all([order(0), order(3)]);
      if (responses.every(([status]) => status === "503")) this.refused.push(item);
      const [status, body] = responses.find(([each]) => each === "200") ?? [];
      if (status !== "200") continue;
      this.acknowledged.push(item);
      this.count = Number(body);
    }
  }

  async #watch({ urlOf }: Shops, name: string, signal: AbortSignal): Promise<void> {
    const follow = async (): Promise<void> => {
      const { body } = await fetch(urlOf(name, `/shops/${this.tenant}/live`), { signal: AbortSignal.any([signal]) });
      for await (const chunk of body ?? [])
        for (const [, count] of Buffer.from(chunk)
          .toString()
          .matchAll(/data: (\d+)/g))
          this.seen.set(name, Number(count));
    };
    for (; !signal.aborted; await pause(300)) await follow().catch(() => undefined);
  }
}

async function exitCodeOf(child: Child, what: string): Promise<number | null> {
  await until(
    () => !child.running,
    () => `${what} to exit: ${child.lines.slice(-5).join("\n")}\n${child.errors}`,
    60_000,
  );
  return (await child.ended).code;
}

/** Starts the initial hosts. */
async function setUpDrill(initial = "abcde") {
  const shops = await setUpShops(initial);
  const { run, ready, call, processes, cluster } = shops;
  const running = (): string[] => cluster.names.filter((name) => cluster.isRunning(name));
  const customers: Customer[] = [];
  const load = new AbortController();
  onTestFinished(() => load.abort());

  function start(name: string, release: string): void {
    run("server", name, release);
  }
  async function stop(name: string, signal: NodeJS.Signals | null): Promise<number | null> {
    const child = cluster.member(name);
    if (signal !== null) child.kill(signal);
    return exitCodeOf(child, `${name}, after ${signal ?? "its removal"},`);
  }
  async function addTenants(count: number): Promise<void> {
    for (let left = count; left > 0; left -= 1) {
      const tenant = `t${customers.length}`;
      expect(await call("a", "POST", `/shops/${tenant}/orders?buyer=${tenant}&item=first`)).toBe("200 1");
      customers.push(new Customer(shops, tenant, load.signal));
    }
  }
  async function expectProgress(after: string): Promise<void> {
    for (const [customer, before] of customers.map((each) => [each, each.count + 1] as const))
      await until(
        () => customer.count > before && running().every((name) => (customer.seen.get(name) ?? 0) > before),
        () => `${customer.tenant} to advance after ${after}: ${customer.count}, ${JSON.stringify([...customer.seen])}`,
        // A watch waits ten election timeouts for a lost message.
        20_000,
      );
  }
  async function deploy(release: string, names = running()): Promise<void> {
    for (const name of names) {
      expect(await stop(name, "SIGTERM")).toBe(0);
      start(name, release);
      await ready(name);
    }
    await expectProgress(`the deploy of release ${release}`);
  }
  async function quorate(via: string, words: string): Promise<string> {
    const command = processes.node("quorate", CLI, [...words.split(" "), "--data", cluster.directory(via)]);
    expect(await exitCodeOf(command, `quorate ${words}`), command.lines.join("\n") + command.errors).toBe(0);
    return command.lines.join("\n");
  }
  async function addHost(name: string): Promise<void> {
    start(name, "1");
    await quorate("a", `member add ${cluster.addresses(name).peer}`);
    await ready(name);
  }
  /** Waits until no shard has to move, and each has three of these hosts, which all have shards. */
  async function expectVoters(names: string): Promise<void> {
    type Status = { readonly placement: PlacementStatus; readonly groups: readonly { readonly voters: readonly string[] }[] };
    let status: Status | undefined;
    const isSettled = async (): Promise<boolean> => {
      [status] = (JSON.parse(await quorate("a", "status --json --timeout-ms 30000")) as { endpoints: Status[] }).endpoints;
      return status?.placement.settled === true && status.placement.hosts.length === names.length;
    };
    await until(isSettled, () => `the tenants to settle on ${names}: ${JSON.stringify(status)}`, 120_000, 1000);
    const voters = present(status, "the status").groups.map((group) => group.voters);
    expect(voters.map(({ length }) => length)).toEqual(voters.map(() => 3));
    expect([...new Set(voters.flat())].sort().join("")).toBe(names);
  }
  /** Ends the load. */
  async function expectAllOrders(): Promise<void> {
    load.abort();
    for (const { tenant, done, acknowledged, refused } of customers) {
      await done;
      const orders = JSON.parse((await call("a", "GET", `/shops/${tenant}/orders`)).slice(4)) as string[];
      expect(new Set(orders).size).toBe(orders.length);
      expect(orders.filter((item) => acknowledged.includes(item))).toEqual(acknowledged);
      expect(orders.filter((item) => refused.includes(item))).toEqual([]);
      const purchases = async (): Promise<string[]> =>
        (JSON.parse((await call("a", "GET", `/customers/${tenant}/purchases`)).slice(4)) as { item: string }[])
          .map(({ item }) => item)
          .sort();
      await expect.poll(purchases, { timeout: 60_000 }).toEqual(orders.toSorted());
    }
  }

  for (const name of initial) start(name, "1");
  await Promise.all(running().map(ready));
  return {
    ...shops,
    customers,
    start,
    stop,
    addTenants,
    addHost,
    expectProgress,
    expectVoters,
    deploy,
    quorate,
    expectAllOrders,
  };
}

const LONG = { timeout: 600_000 };

test("no acknowledged order is lost or doubled, and no watch goes silent", LONG, async () => {
  const { ready, start, stop, addTenants, addHost, expectProgress, deploy, quorate, expectAllOrders } = await setUpDrill();
  await addTenants(6);
  await deploy("held", ["a", "b"]);
  await addTenants(2);
  await deploy("held", ["c", "d", "e"]);
  await addTenants(2);
  await expectProgress("new tenants");
  await deploy("1");

  await addHost("f");
  expect(await quorate("c", "member retire c")).toContain("c has been retired");
  expect(await stop("c", null)).toBe(0);
  await expectProgress("the retirement");

  await stop("b", "SIGKILL");
  await expectProgress("the kill");
  start("b", "1");
  await ready("b");
  await deploy("2");
  expect(await quorate("a", "group show shop/t9 --timeout-ms 30000")).toContain("state version 2");
  await expectAllOrders();
});

test("three hosts grow to six, lose one with its disk, and shrink to four, and no acknowledged order is lost", LONG, async () => {
  const { cluster, stop, addTenants, addHost, expectProgress, expectVoters, quorate, expectAllOrders } = await setUpDrill("abc");
  await addTenants(16);
  await expectProgress("the start");
  for (const name of "def") await addHost(name);
  await expectVoters("abcdef");
  await expectProgress("the growth");

  await stop("b", "SIGKILL");
  rmSync(cluster.directory("b"), { recursive: true });
  await addTenants(2);
  expect(await quorate("e", "member retire b")).toContain("b has been retired");
  await expectVoters("acdef");
  await expectProgress("the loss");

  expect(await quorate("a", "member retire d")).toContain("d has been retired");
  expect(await stop("d", null)).toBe(0);
  await expectVoters("acef");
  await expectProgress("the retirement");

  // Every tenant has three live voters with all its orders, so it survives the loss of another host.
  await stop("c", "SIGKILL");
  await expectProgress("the kill");
  await expectAllOrders();
});

/** Deletes a shop again and again, while a writer on each host orders from it, which creates it anew. */
async function reuseName({ call }: Shops, tenant: string, rounds: number): Promise<void> {
  const hosts = Array.from("abcde");
  const path = `/shops/${tenant}`;
  /** `round` is the number of deletions that had completed when the order began. */
  const sent: { host: string; item: string; round: number; response: string }[] = [];
  const deleted = new Set<string>();
  let round = 0;
  onTestFinished(() => {
    round = rounds;
  });
  const writers = hosts.map(async (host) => {
    for (let index = 0; round < rounds; index += 1, await pause(5)) {
      const order = { host, item: `${host}-${index}`, round };
      sent.push({ ...order, response: await call(host, "POST", `${path}/orders?buyer=${tenant}&item=${order.item}`) });
    }
  });
  const acknowledged = () => sent.filter((order) => order.round === round && order.response.startsWith("200 "));

  for (; round < rounds; round += 1) {
    // A writer sends one order at a time, so its orders that raced with the deletion and the creation have ended by then.
    await until(
      () => hosts.every((host) => acknowledged().some((order) => order.host === host)),
      () => `an order for ${tenant} through every host, after ${JSON.stringify(sent.slice(-5))}`,
    );
    const expected = acknowledged();
    const orders = JSON.parse((await call("a", "GET", `${path}/orders`)).slice(4)) as string[];
    // The response is the order's position, which any deleted order before it would shift.
    expect(expected.map(({ response }) => orders[Number(response.slice(4)) - 1])).toEqual(expected.map(({ item }) => item));
    const refused = sent.filter(({ response }) => response.startsWith("503 ")).map(({ item }) => item);
    expect(orders.filter((item) => deleted.has(item) || refused.includes(item))).toEqual([]);
    for (const item of orders) deleted.add(item);
    expect(await call(hosts[(round + 2) % 5] ?? "", "DELETE", path)).toBe("204 ");
  }
  await Promise.all(writers);
  expect(sent.filter(({ response }) => !/^(200|503|504) /.test(response))).toEqual([]);
}

test("an order that begins after a deletion never sees the deleted shop, and is never lost with it", LONG, async () => {
  const drill = await setUpDrill();
  await drill.addTenants(3);
  await Promise.all(["x", "y", "z"].map((tenant) => reuseName(drill, tenant, 15)));
  await drill.expectProgress("the deletions");
  await drill.expectAllOrders();
});

test(
  "a backup under load brings back every order, although the restore is killed, and clients create their shops",
  LONG,
  async () => {
    const old = await setUpDrill();
    await old.addTenants(6);
    const idle = Array.from({ length: 120 }, (_, index) => `idle${index}`);
    for (const tenant of idle) {
      expect(await old.call("b", "POST", `/shops/${tenant}/orders?buyer=idle&item=saved`)).toBe("200 1");
    }
    await expect.poll(() => old.call("a", "GET", "/customers/idle/purchases"), { timeout: 60_000 }).toMatch(/^200 /);
    await old.expectProgress("the start");
    const saved = old.customers.map(({ tenant, acknowledged }) => [tenant, [...acknowledged]] as const);
    const backup = join(old.cluster.folder, "nightly");
    expect(await old.quorate("c", `backup ${backup}`)).toMatch(/saved \d+ groups/);
    await old.expectAllOrders();
    for (const name of "abcde") {
      await old.stop(name, "SIGKILL");
      rmSync(old.cluster.directory(name), { recursive: true });
    }

    const { call, cluster, processes, quorate, ready, start, stop } = await setUpDrill("abcd");
    const restoreThrough = (via: string) => processes.node("quorate", CLI, ["restore", backup, "--data", cluster.directory(via)]);
    /** Waits until the restore is open, and has done more than this many groups. */
    async function doneAbove(count: number, command: Child): Promise<number> {
      let done = -1;
      const isAbove = async (): Promise<boolean> => {
        const metrics = await call("d", "GET", "/metrics");
        done = Number(/^quorate_raft_groups\S* (\d+)/m.exec(metrics)?.[1]);
        return done > count || !command.running;
      };
      await until(isAbove, () => `more than ${count} groups, not ${done}`, 60_000, 5);
      return done;
    }
    const first = restoreThrough("a");
    const done = await doneAbove(0, first);
    const clients = idle.map(async (tenant) => {
      const order = () => call("d", "POST", `/shops/${tenant}/orders?buyer=idle&item=later`, "later");
      while (!(await order()).startsWith("200 ")) await pause(100);
    });
    await stop("a", "SIGKILL");
    expect(await exitCodeOf(first, "the first restore")).toBe(1);
    start("a", "1");
    await ready("a");
    const second = restoreThrough("b");
    await doneAbove(done + 20, second);
    second.kill("SIGKILL");
    expect(await quorate("c", `restore ${backup}`)).toMatch(/restored \d+ groups/);
    await Promise.all(clients);

    const ordersOf = async (tenant: string) =>
      JSON.parse((await call("a", "GET", `/shops/${tenant}/orders`)).slice(4)) as string[];
    for (const [tenant, items] of saved) expect(await ordersOf(tenant)).toEqual(expect.arrayContaining([...items]));
    for (const tenant of idle) expect(await ordersOf(tenant)).toEqual(["saved", "later"]);
  },
);
