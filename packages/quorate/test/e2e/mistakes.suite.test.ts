/** Each drill makes a mistake, does what the message says, and must end with a healthy cluster and every write. */
import { join } from "node:path";
import { freePorts, Processes } from "@quorate/test-support";
import { afterAll, describe, expect, test } from "vitest";
import { eventually, GROUP, OperatedCluster, type Options } from "./operated-cluster.js";

const processes = new Processes();
afterAll(() => processes.endAll());

const BRIEFLY = "--timeout-ms 3000";
const UNUSED = /has never held a vote.* move the directory aside, and start again$/;

async function bootstrap(cluster: OperatedCluster, machines = "abc"): Promise<void> {
  await cluster.start(machines);
  await cluster.expectHealthy(machines);
}

/** Completes the addition that is in progress, and repeats it for a host's group. */
async function finishAdding(cluster: OperatedCluster, machine: string): Promise<void> {
  await cluster.change("wait", [[]]);
  await cluster.change(`add ${cluster.address(machine)}`, cluster.scopes.slice(1));
}

async function addMisconfigured(cluster: OperatedCluster, mistake: Partial<Options>, reason: string): Promise<void> {
  await bootstrap(cluster);
  await cluster.start("d", { join: true, ...mistake });
  const output = await cluster.run("b", `member add ${cluster.address("d")} ${BRIEFLY}`);
  expect(output).toMatch(new RegExp(`^1 .*cannot join.*${reason}.*timed out.*cannot join.*${reason}`, "s"));
  await cluster.expectStatus("abc", new RegExp(`cannot join.*${reason}`));
  // The secret is not a part of the directory's identity.
  if (mistake.secret === undefined) {
    await expect(cluster.start("d", { join: true })).rejects.toThrow(UNUSED);
    await cluster.moveAside("d");
  }
  await cluster.start("d", { join: true });
  await finishAdding(cluster, "d");
  await cluster.expectHealthy("abcd");
}

const DRILLS: Record<string, (cluster: OperatedCluster) => Promise<void>> = {
  async "a wiped member is added without being removed, and the successful add is repeated"(cluster) {
    const add = `add ${cluster.address("c")}`;
    await bootstrap(cluster);
    await cluster.moveAside("c");
    await cluster.start("c", { join: true });
    await cluster.expectStatus("c", /not a member yet/);
    for (const scope of cluster.scopes) {
      expect(await cluster.run("b", `member ${add}`, scope)).toMatch(/^1 .*If it has lost its data, remove c first/s);
      await cluster.change("remove c", [scope]);
      await cluster.change(add, [scope]);
      expect(await cluster.run("a", `member ${add}`, scope)).toMatch(/already a member and votes, so it need not be added\n/);
    }
    await cluster.expectHealthy("abc");
  },

  async "a wiped member is replaced under its own name in one change"(cluster) {
    const replace = `member replace --remove c --add ${cluster.address("c")} ${BRIEFLY}`;
    await bootstrap(cluster);
    await cluster.moveAside("c");
    expect(await cluster.run("b", replace)).toMatch(/^1 .*timed out.*to start/s);
    await cluster.start("c", { join: true });
    await cluster.expectStatus("ab", /cancel the change \(quorate member cancel.*then remove c first/);
    expect(await cluster.run("b", `member remove c ${BRIEFLY}`)).toMatch(/^1 .*in progress.*c at \S+ cannot join/s);
    await cluster.change("cancel", [[]]);
    // Now the clash is known in time.
    for (const scope of cluster.scopes)
      expect(await cluster.run("b", replace, scope)).toMatch(/^1 .*one change cannot replace it.*remove c first/s);
    await cluster.change("remove c");
    await cluster.change(`add ${cluster.address("c")}`);
    await cluster.expectHealthy("abc");
  },

  async "a wiped member is restarted without the join option"(cluster) {
    await bootstrap(cluster);
    await cluster.moveAside("c");
    await cluster.start("c");
    await cluster.expectStatus("c", /remove c from the cluster/);
    await cluster.change("remove c");
    expect(await cluster.run("b", `member add ${cluster.address("c")} ${BRIEFLY}`)).toMatch(/restart it with the join option/);
    await cluster.start("c", { join: true });
    await finishAdding(cluster, "c");
    await cluster.expectHealthy("abc");
  },

  "a new node appends itself to the list": (cluster) =>
    addMisconfigured(cluster, { cluster: cluster.list("abcd") }, "another cluster"),
  "a new node has a wrong token": (cluster) => addMisconfigured(cluster, { clusterToken: "wrong" }, "cluster token"),
  "a new node has a member's name": (cluster) => addMisconfigured(cluster, { name: "a" }, "name"),
  "a new node has a wrong secret"(cluster) {
    cluster.shared = { secret: "the secret that the members of this drill share" };
    return addMisconfigured(cluster, { secret: "a secret that only the new node was given" }, "same secret");
  },

  async "one member is grown to three by editing the list"(cluster) {
    const edited = { cluster: cluster.list("abc") };
    cluster.shared = { cluster: cluster.list("a") };
    await bootstrap(cluster, "a");
    await expect(cluster.start("a", edited)).rejects.toThrow(/holds the data of member a, so keep it.*quorate member add/);
    await cluster.start("bc", edited);
    await cluster.start("a", { join: true });
    for (const name of "bc") {
      await expect(cluster.start(name, { join: true })).rejects.toThrow(UNUSED);
      await cluster.moveAside(name);
      await cluster.start(name, { join: true });
      await cluster.change(`add ${cluster.address(name)}`);
    }
    await cluster.expectHealthy("abc");
  },

  async "each member lists itself as 127.0.0.1"(cluster) {
    const real = "127.0.0.2";
    for (const name of "abc") {
      const list = cluster.list("abc", (each) => (each === name ? "127.0.0.1" : real));
      await cluster.start(name, { cluster: list, listenPeer: cluster.address(name, real) });
    }
    await cluster.expectHealthy("abc", true);
    cluster.shared = { cluster: cluster.list("abc", () => real) };
    for (const name of "abc") {
      const peerAddress = cluster.address(name, real);
      await cluster.expectStatus(name === "a" ? "b" : "a", new RegExp(`Restart ${name} with ${peerAddress}`));
      await cluster.start(name, { peerAddress });
    }
    await cluster.expectHealthy("abc");
    await cluster.start("d", { join: true });
    await cluster.change(`add ${cluster.address("d")}`);
    await cluster.expectHealthy("abcd");
    // The snapshots from before the correction still have the wrong addresses, which must not stay in the log.
    const addresses = Array.from("abcd", (name) => ({ address: cluster.address(name, name === "d" ? undefined : real) }));
    await eventually(() => expect(cluster.at("d").status().members).toMatchObject(addresses));
  },

  async "members are removed after the quorum is lost"(cluster) {
    const advice = /Only if a majority of the voters is permanently lost, recover/;
    await bootstrap(cluster);
    await cluster.moveAside("bc");
    await cluster.expectStatus("a", advice);
    expect(await cluster.run("a", `member remove b ${BRIEFLY}`)).toMatch(advice);
    // A server's clients get etcd's messages.
    if (cluster.kind !== "server") await eventually(() => expect(cluster.at("a").keys()).rejects.toThrow(advice));
    await cluster.stop("a");
    const [directory, file] = [join(cluster.folder, "a"), join(cluster.folder, "backup")];
    const group = cluster.kind === "host" ? ["--group", GROUP] : [];
    expect(await cluster.quorate("backup", directory, file, "--uncommitted", ...group)).toMatch(/^0 /);
    await cluster.moveAside("a");
    cluster.shared = { cluster: cluster.list("a"), clusterToken: "second" };
    const flags = ["--name", "a", "--cluster", cluster.list("a"), "--cluster-token", "second", "--data", directory];
    if (cluster.kind !== "host") expect(await cluster.quorate("restore", file, ...flags)).toMatch(/^0 /);
    await cluster.start("a");
    await cluster.at("a").restoreGroup?.(file);
    await cluster.start("abc", { join: true });
    for (const name of "bc") await cluster.change(`add ${cluster.address(name)}`);
    await cluster.expectHealthy("abc");
  },
};

describe.each(["node", "host", "server"] as const)("a cluster of %ss", (kind) => {
  test.each(Object.entries(DRILLS))("%s", async (_title, drill) => {
    const cluster = new OperatedCluster(kind, processes, await freePorts(4));
    try {
      await drill(cluster);
    } finally {
      await cluster.stop("abcd");
    }
  });
});
