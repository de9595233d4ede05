/** `createTestHosts`, as a program's own tests use it. */
import { setTimeout as sleep } from "node:timers/promises";
import { expect, expectTypeOf, onTestFinished, test, vi } from "vitest";
import { defineMachine } from "../../src/index.js";
import { createTestHosts, type TestHost } from "../../src/testing.js";

const DAY_MS = 86_400_000;

const org = defineMachine({
  version: 1,
  initial: { tickets: [] as string[], overdue: [] as number[] },
  events: {} as { assigned: { to: string; ticket: string } },
  commands: {
    open(state, ticket: string, to?: string): number {
      if (to !== undefined) this.emit("assigned", { to, ticket });
      return state.tickets.push(ticket);
    },
    remind(_state, command: "escalate" | "explode"): void {
      this.after(DAY_MS, command);
    },
    escalate: (state) => void state.overdue.push(Date.now()),
    explode(): void {
      throw new Error("the timer is broken");
    },
  },
  queries: { count: (state) => state.tickets.length, overdue: (state) => state.overdue },
});
const user = defineMachine({
  version: 1,
  initial: { inbox: new Map<string, string>() },
  commands: { deliver: (state, key: string, ticket: string) => void state.inbox.set(key, ticket) },
  queries: { inbox: (state) => [...state.inbox.values()] },
});
const OPTIONS = { objects: { org, user }, placement: { replicas: 3 } };

function notify({ objects }: TestHost<never, typeof OPTIONS.objects>) {
  return objects.org.handle({ assigned: ({ to, ticket }, { key }) => objects.user(to).deliver(key, ticket) });
}

function silenceWarnings() {
  const warn = vi.spyOn(process, "emitWarning").mockImplementation(() => undefined);
  onTestFinished(() => warn.mockRestore());
  return warn;
}

test("objects are typed, and can be called, listed, inspected and removed through any host", async () => {
  await using cluster = await createTestHosts(OPTIONS, { hosts: 5, failOnError: true });
  for (const host of cluster.hosts) await host.objects.org("acme").open(host.id);
  const count = await cluster.host("e").objects.org("acme").count();
  expectTypeOf(count).toEqualTypeOf<number>();
  expect(count).toBe(5);
  expect((await cluster.host("a").locate("org/acme"))?.voters).toHaveLength(3);
  expect(await (await cluster.leader("org/acme")).objects.org.admin("acme").timers()).toEqual([]);
  expect(await cluster.host("b").objects.org.list()).toEqual(["acme"]);
  await cluster.host("b").objects.org.remove("acme");
  await expect(cluster.host("c").objects.org("acme").count()).rejects.toMatchObject({ reason: "groupNotFound" });
  await cluster.settle();
});

test("groups work through routes, nodes and hooks", async () => {
  await using cluster = await createTestHosts({ stateMachine: org }, { hosts: 4, failOnError: true });
  const seen: string[] = [];
  for (const host of cluster.hosts) host.onReplica((node) => org.handle(node, { assigned: ({ to }) => void seen.push(to) }));
  const node = await cluster.host("a").createGroup("acme", { members: ["a", "b", "c"] });
  await org.client(node).open("printer");
  expect(await org.at(cluster.host("d").route("acme")).open("toner", "ada")).toBe(2);
  await cluster.settle();
  expect(seen).toEqual(["ada"]);
});

test.each([1, 2, 3])("a message between objects survives a crash, without waiting in real time (seed %i)", async (seed) => {
  silenceWarnings();
  await using cluster = await createTestHosts(OPTIONS, { hosts: 4, seed, failOnError: true });
  const handlings = cluster.hosts.map((host) => notify(host as never));
  await cluster.host("a").objects.org("acme").open("printer");
  const leader = await cluster.leader("org/acme");
  // The handler's call can only time out, which would take five real seconds if it counted as real I/O.
  const others = cluster.hosts.filter((host) => host !== leader);
  await leader.objects.org("acme").open("toner", "ada");
  cluster.partition(...cluster.hosts.map((host) => [host]));
  await cluster.advance(20_000);
  cluster.crash(leader);
  cluster.heal();
  const inbox = () =>
    others[0]?.objects
      .user("ada")
      .inbox()
      .catch(() => []);
  await cluster.until(async () => (await inbox())?.length === 1);
  const back = await cluster.restart(leader);
  await cluster.settle();
  expect(await back.objects.user("ada").inbox()).toEqual(["toner"]);
  await Promise.all(handlings.map((handling) => handling.close()));
});

test("time does not outrun a handler's real I/O", async () => {
  await using cluster = await createTestHosts(OPTIONS, { failOnError: true });
  const attempts: number[] = [];
  for (const { objects } of cluster.hosts)
    objects.org.handle({
      async assigned({ to, ticket }, { key, attempt }) {
        await objects.user(to).deliver(key, ticket);
        await sleep(30);
        attempts.push(attempt);
      },
    });
  await cluster.host("a").objects.org("acme").open("toner", "ada");
  const start = cluster.now;
  await cluster.until(() => attempts.length > 0);
  expect(attempts).toEqual([1]);
  expect(cluster.now - start).toBeLessThan(5000);
});

test("a crash rejects the host's calls and ends its watches, and a minority serves nothing", async () => {
  await using cluster = await createTestHosts(OPTIONS);
  const [a, b] = [cluster.host("a"), cluster.host("b")];
  await a.objects.org("acme").open("printer");
  const [own, other] = [a.objects.org.watch("acme", "count"), b.objects.org.watch("acme", "count")];
  expect([(await own.next()).value, (await other.next()).value]).toEqual([1, 1]);
  cluster.partition([a]);
  await expect(a.objects.org("acme").count()).rejects.toMatchObject({ code: "timeout" });
  const pending = Promise.allSettled([
    a.objects.org("acme").open("lost"),
    a.objects.org("new").open("lost"),
    a.objects.org.list(),
  ]);
  const ended = own.next();
  cluster.crash(a);
  expect(await pending).toMatchObject([0, 1, 2].map(() => ({ reason: { code: "closed" } })));
  expect((await ended).done).toBe(true);
  await b.objects.org("acme").open("toner");
  expect((await other.next()).value).toBe(2);
  expect(cluster.hosts.map(({ id }) => id)).toEqual(["b", "c"]);
  await other.return();
});

test("skipped time fires the timers of idle objects, which a watch then reports", async () => {
  await using cluster = await createTestHosts(OPTIONS, { now: "2031-05-01T00:00:00Z", failOnError: true });
  const { objects } = cluster.host("a");
  await objects.org("acme").remind("escalate");
  await cluster.advance(5000);
  await using watch = objects.org.watch("acme", "overdue");
  expect((await watch.next()).value).toEqual([]);
  await cluster.skip(DAY_MS);
  expect(new Date((await watch.next()).value?.[0] ?? 0).toISOString()).toMatch(/^2031-05-02T00:00:/);
});

test("a deploy adds a kind, a new host takes its share, and another retires", async () => {
  const optionsOf = (id: string) => ({ objects: { org }, placement: { replicas: 3, zone: `zone-${id}` } });
  await using cluster = await createTestHosts(optionsOf, { failOnError: true });
  const names = Array.from({ length: 8 }, (_, index) => `org-${index}`);
  await Promise.all(names.map((name) => cluster.host("a").objects.org(name).open(name)));
  for (const id of "abc") await cluster.restart(id, { objects: { org, user } });
  const d = await cluster.add({ objects: { org, user } });
  await d.objects.user("ada").deliver("key", "toner");
  await d.retire("a");
  await cluster.settle();
  expect(cluster.hosts.map(({ id }) => id)).toEqual(["b", "c", "d"]);
  for (const name of names) expect((await d.locate(`org/${name}`, { refresh: true }))?.voters).toEqual(["b", "c", "d"]);
  expect(await d.objects.org("org-3").count()).toBe(1);
});

test("the same seed gives the same run", async () => {
  async function run(seed: number): Promise<string> {
    await using cluster = await createTestHosts(OPTIONS, { seed });
    await cluster.host("a").objects.org("acme").open("printer");
    cluster.crash(await cluster.leader("org/acme"));
    return `${(await cluster.leader("org/acme")).id} at ${cluster.now}`;
  }
  const [first, again, other] = [await run(1), await run(1), await run(2)];
  expect([again === first, other === first]).toEqual([true, false]);
});

test("a timer that throws fails the test with failOnError", async () => {
  silenceWarnings();
  const cluster = await createTestHosts(OPTIONS, { failOnError: true });
  await cluster.host("a").objects.org("acme").remind("explode");
  await expect(cluster.skip(DAY_MS)).rejects.toThrow(/in group \/org\/8\/16, .*the object "acme" .*the timer is broken.*seed 1/s);
  await expect(cluster.close()).rejects.toThrow("the timer is broken");
});

test("replicas whose results differ fail the test, even if their group is idle", async () => {
  silenceWarnings();
  const machine = (id: string) => ({
    apply: (entries: readonly unknown[]) => entries.map(() => Uint8Array.of(id === "c" ? 1 : 0)),
    snapshot: () => [],
    restore: () => undefined,
  });
  const cluster = await createTestHosts((id) => ({ stateMachine: () => machine(id) }));
  const node = await cluster.host("a").createGroup("odd");
  await cluster.advance(3000);
  await node.propose(Uint8Array.of(7));
  await cluster.settle();
  await expect(cluster.close()).rejects.toThrow(/in group odd, the results at \d+ differ/);
});

test("mistakes are explained, and change nothing", async () => {
  await expect(createTestHosts({ ...OPTIONS, seed: 2 } as never)).rejects.toThrow("pass it in the second argument");
  await expect(createTestHosts({ objects: { org } }, { placement: {} } as never)).rejects.toThrow("in the first argument");
  await expect(createTestHosts({ ...OPTIONS, directory: "a" } as never)).rejects.toThrow("directory");
  await expect(createTestHosts(org as never)).rejects.toThrow("{ objects: { counter } }");
  await expect(createTestHosts({})).rejects.toThrow("stateMachine");
  await using cluster = await createTestHosts(OPTIONS);
  await expect(cluster.restart("a", { maxGroups: 0 })).rejects.toThrow("maxGroups");
  await expect(cluster.add({ maxGroups: 0 })).rejects.toThrow("maxGroups");
  await expect(cluster.host("a").restoreGroup("acme", "acme.backup")).rejects.toThrow("no file system");
  expect(() => cluster.host("z")).toThrow("one of the IDs a, b, c");
  await cluster.host("a").objects.org("acme").open("printer");
  for (const id of "bc") cluster.crash(id);
  await expect(cluster.settle({ timeoutMs: 3000 })).rejects.toThrow(/b: down.*without a leader.*: \/org\/8\/16/s);
});
