/** A new group serves promptly, and a host's calls report their own outcomes while it starts. */
import { describe, expect, test } from "vitest";
import { Fleet } from "./fleet.js";
import { RecoveryWorld, upTo } from "./recovery-world.js";

describe("the first leader", () => {
  test.each([
    ["all hosts are up", "", {}],
    ["a host is down", "c", {}],
    ["a host has a higher priority", "", { b: 5 }],
  ])(
    "is the preferred voter, without a timeout or a second election, if %s",
    (_title, down, priorities: Record<string, number>) => {
      const fleet = new Fleet("abc", 0, {
        options: { balanceLeaders: true },
        each: (name) => ({ priority: priorities[name] ?? 1 }),
      });
      if (down !== "") fleet.kill(down);
      fleet.run(3000);
      const groups = upTo(12).map((number) => `new${number}`);
      for (const group of groups) {
        const before = fleet.now;
        fleet.create("a", group);
        fleet.write("a", group, 1);
        expect(fleet.now - before, group).toBeLessThan(0.2);
      }
      fleet.run(40_000);
      const statuses = groups.map((group) => fleet.node("a", group).status());
      expect(new Set(statuses.map(({ currentTerm }) => currentTerm))).toEqual(new Set([1]));
      expect(new Set(statuses.map(({ leader }) => leader?.name)).size).toBe("b" in priorities ? 1 : 3 - down.length);
    },
  );
});

describe("if group 0 loses its leader during a creation", () => {
  async function create(timeoutMs: number, alsoKills = false) {
    const fleet = new Fleet("abc", 0);
    fleet.create("a", "earlier");
    fleet.run(1000);
    const leader = fleet.at("a").host.root.leader()?.name ?? "";
    const [caller = "", third = ""] = ["a", "b", "c"].filter((name) => name !== leader);
    const { root } = fleet.at(leader).host;
    root.received = () => undefined;
    const created = fleet
      .api(caller)
      .createGroup("g", { timeoutMs })
      .then(
        (node) => node.status().voters,
        (error: unknown) => error,
      );
    await fleet.pass(10);
    fleet.kill(leader);
    if (alsoKills) fleet.kill(third);
    const began = fleet.now;
    return { outcome: await fleet.settled(created), seconds: fleet.now - began };
  }

  test("the call continues with the next leader", async () => {
    expect((await create(20_000)).outcome).toEqual(["a", "b", "c"]);
  });

  test("the call ends at its deadline if there is none, with an unknown outcome", async () => {
    const { outcome, seconds } = await create(10_000, true);
    expect([outcome, Math.round(seconds)]).toMatchObject([{ code: "timeout", outcome: "unknown" }, 10]);
  });
});

describe("while a host cannot start a new group", () => {
  function start() {
    const fleet = new Fleet("abc", 0);
    fleet.at("b").virtualDisk.before = (kind, path) => (kind === "open" && path.endsWith(".group.tmp") ? "ENOSPC" : null);
    return { fleet, host: fleet.api("b") };
  }

  test.each(["timeout", "aborted", "closed"])("a call that ends as %s has its own outcome", async (code) => {
    const { fleet, host } = start();
    const abort = new AbortController();
    const options = { timeoutMs: 1000, signal: abort.signal };
    const created = host.createGroup("g", options).catch((error: unknown) => error);
    await fleet.pass(200);
    const located = host.locate("g", options).catch((error: unknown) => error);
    await fleet.pass(200);
    if (code === "aborted") abort.abort();
    if (code === "closed") await fleet.settled(host.close());
    expect(await fleet.settled(Promise.all([created, located]))).toMatchObject([
      { code, outcome: "executed" },
      { code, outcome: "not-executed" },
    ]);
  });

  test("a later caller is told the cause too", async () => {
    const { fleet, host } = start();
    fleet.create("a", "g");
    await fleet.pass(200);
    await expect(fleet.settled(host.createGroup("g", { timeoutMs: 100 }))).rejects.toThrow(
      /not been able to start it yet: .*ENOSPC/,
    );
  });

  test("a lookup finds the group absent once it is removed", async () => {
    const { fleet, host } = start();
    fleet.create("a", "g");
    await fleet.pass(200);
    const located = host.locate("g");
    await fleet.settled(fleet.api("a").removeGroup("g"));
    expect(await fleet.settled(located)).toBeNull();
  });

  test("a restore says that its group is stored", () => {
    const world = new RecoveryWorld("a");
    world.fill("a", "g", 3);
    const backup = world.finish(world.localBackup("a", "g"));
    world.at("a").virtualDisk.before = (kind, path) => (kind === "open" && path.endsWith(".group.tmp") ? "ENOSPC" : null);
    expect(() => world.restore("a", "copy", backup)).toThrow(
      expect.objectContaining({ message: expect.stringContaining("was restored, but does not serve yet"), outcome: "executed" }),
    );
  });
});

test("a creation that times out on a busy host says so, and its group starts later", () => {
  const fleet = new Fleet("a", 0);
  const { host } = fleet.at("a");
  const late: string[] = [];
  // The timeouts are spread, so that some elapse after the group is listed, and before it has started.
  for (const number of upTo(200))
    host.create(`g${number}`, null, 1 + number / 10, (error) => {
      if (error?.outcome === "executed") late.push(error.message);
    });
  fleet.run(5000);
  expect(late[0]).toMatch(/because it is busy starting \d+ groups/);
  for (const message of late) expect(message).toMatch(/^the group exists, but this host has not finished starting it/);
  expect(host.census.present.size).toBe(host.size);
});
