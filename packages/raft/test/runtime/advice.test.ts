/** What members say about mistakes in startup and membership. The `drills` suite follows the same advice on real nodes. */

import { describe, expect, test } from "vitest";
import type { WantedChange } from "../../src/runtime/group/membership/membership.js";
import { submitChange, submitRead, submitTransfer } from "../../src/runtime/group/requests.js";
import type { RaftNodeOptions } from "../../src/runtime/index.js";
import type { Disk } from "../../src/runtime/ports.js";
import { adviceOnForeign } from "../../src/runtime/process/foreign-directory.js";
import { readIdentity } from "../../src/runtime/process/identity.js";
import { ProcessResources } from "../../src/runtime/process/process-resources.js";
import { call, perform, runTask, type Task } from "../../src/runtime/task.js";
import { PROTOCOL_VERSION } from "../../src/runtime/wire/handshake.js";
import { type Tally, VirtualNodes } from "./virtual-nodes.js";

type Options = Partial<RaftNodeOptions<Tally>>;

const CHANGE = { expectedIndex: null, timeoutMs: 5000, onProgress: null, untilCommitted: false };
const at = (name: string) => ({ address: `${name}:7000` });

/** The members a, b and c, of which a leads, and the node d, which waits to be added. */
class Cluster extends VirtualNodes {
  readonly #given: Record<string, Options>;

  constructor(given: Record<string, Options> = {}) {
    const cluster = ["a", "b", "c"].map((name) => ({ name, ...at(name) }));
    super(["a", "b", "c", "d"], { cluster }, (name) => ({ ...at(name), ...given[name] }));
    this.#given = given;
    this.run(3000);
  }

  restart(name: string, options: Options, disk: "kept" | "wiped"): void {
    this.#given[name] = options;
    this.kill(name);
    if (disk === "wiped") this.node(name).virtualDisk.wipe();
    this.start(name);
    this.run(3000);
  }

  /** Asks the follower b. */
  change(wanted: WantedChange | Omit<Extract<WantedChange, { kind: "members" }>, "kind">): void {
    this.result((done) => submitChange(this.node("b").host, { kind: "members", ...wanted }, CHANGE, done));
  }

  warnings(name: string): string {
    return this.node(name).host.status().warnings.join("\n");
  }

  process(name: string): ProcessResources {
    const { hostProcess } = this.node(name).host;
    if (hostProcess instanceof ProcessResources) return hostProcess;
    throw new Error(`${name} has no process`);
  }
}

describe("replacing a member with a node of the same name", () => {
  const replace = { remove: ["c"], add: [at("c")] };

  test("is refused if the node is running, and works in two changes", () => {
    const cluster = new Cluster();
    cluster.restart("c", { join: true }, "wiped");
    expect(() => cluster.change({ add: [at("c")] })).toThrow("If it has lost its data, remove c first");
    expect(() => cluster.change(replace)).toThrow(/one change cannot replace it.*remove c first/);
    cluster.change({ remove: ["c"] });
    cluster.change({ add: [at("c")] });
    expect(() => cluster.change({ add: [at("c")] })).toThrow(
      /^c at c:7000 is already a member and votes, so it need not be added$/,
    );
  });

  test("is explained by every member if the node starts later", () => {
    const cluster = new Cluster();
    cluster.kill("c");
    expect(() => cluster.change(replace)).toThrow("not finished");
    cluster.restart("c", { join: true }, "wiped");
    const advice = /membership.cancel; a program must also remove the learner c:7000\); then remove c first/;
    for (const name of "ab") expect(cluster.warnings(name)).toMatch(advice);
    expect(() => cluster.change({ remove: ["c"] })).toThrow(advice);
    cluster.change({ kind: "cancel" });
    for (const name of ["c:7000", "c"]) cluster.change({ remove: [name] });
    cluster.change({ add: [at("c")] });
    for (const name of "abc") expect(cluster.warnings(name)).toBe("");
  });

  test("is not assumed while the old member still runs at the address", () => {
    const cluster = new Cluster();
    expect(() => cluster.change(replace)).toThrow("not finished");
    cluster.restart("c", { id: "e", join: true }, "wiped");
    cluster.change({ kind: "wait" });
    expect(cluster.node("b").host.status().voters).toEqual(["a", "b", "e"]);
  });
});

test("a rejected handshake is reported by every member, for as long as the node runs", () => {
  const cluster = new Cluster({ d: { clusterToken: "wrong" } });
  const reason = /d:7000 cannot join.*another cluster/;
  expect(() => cluster.change({ add: [at("d")] })).toThrow(reason);
  for (const name of "abc") expect(cluster.warnings(name)).toMatch(reason);
  cluster.process("b").transportEvents.closed("d:7000", "main", `\u001b[2J\n${"x".repeat(5000)}`, false, true);
  expect(cluster.warnings("b")).toMatch(/^[ -~]{600,900}$/);
  cluster.kill("d");
  cluster.run(3000);
  for (const name of "abc") expect(cluster.warnings(name)).toBe("");
});

test("the status and errors say why the last dial failed, until the peer connects", () => {
  const cluster = new Cluster();
  const { host } = cluster.node("b");
  const peer = () => host.status().peers.find(({ name }) => name === "c");
  for (const name of "ac") cluster.kill(name);
  cluster.run(2500);
  expect(peer()?.dialFailure).toBe("connection refused");
  expect(host.obstacle).toContain("c at c:7000: connection refused");
  cluster.restart("c", {}, "kept");
  expect(peer()).not.toHaveProperty("dialFailure");
});

test("a follower that lacks the entry that admitted a node does not call it a former member", () => {
  const cluster = new Cluster();
  cluster.kill("d");
  cluster.change({ addLearners: [at("d")] });
  const { host } = cluster.node("b");
  const hello = {
    ...cluster.process("b").transportEvents.hello(),
    name: "d",
    incarnation: 4n,
    founders: [],
    version: PROTOCOL_VERSION,
  };
  cluster.process("b").transportEvents.opened("d:7000", "main", hello);
  const { index } = host.status().configuration;
  host.membership?.recordPastMembership("d#0000000000000004", true, index + 1);
  expect(cluster.warnings("b")).toBe("");
  host.membership?.recordPastMembership("d#0000000000000004", true, index - 1);
  expect(cluster.warnings("b")).toContain("former member");
});

test("a member that announces a loopback address where it cannot be reached is reported until it is corrected", () => {
  const cluster = new Cluster({ b: { address: "alias:7000" }, c: { address: "127.0.0.1:7000" } });
  expect(cluster.warnings("a")).toMatch(/^c gives its own address as 127.0.0.1:7000.*Restart c with c:7000.*$/);
  expect(cluster.warnings("c")).toBe("");
  cluster.restart("c", {}, "kept");
  expect(cluster.warnings("a")).toBe("");
});

test("a member behind a proxy on another port is not reported", () => {
  const cluster = new Cluster({ c: { address: "127.0.0.1:7001" } });
  expect(cluster.node("c").host.status().leader?.name).toBe("a");
  for (const name of "abc") expect(cluster.warnings(name)).toBe("");
});

describe.each(["127.0.0.1:7001", "container:7000"])("a member that lists itself at the unreachable address %s", (address) => {
  function start(): Cluster {
    const list = [...["a", "b"].map((name) => ({ name, ...at(name) })), { name: "c", address }];
    const cluster = new Cluster({ c: { address, cluster: list } });
    for (const name of "ab") expect(cluster.warnings(name)).toMatch(/^c gives its own address.*A snapshot.*listenAddress/);
    return cluster;
  }

  test("is reported until it is corrected", () => {
    const cluster = start();
    cluster.restart("c", {}, "kept");
    expect(cluster.warnings("a")).toBe("");
  });

  test("is reported until the log has the right address", () => {
    const cluster = start();
    cluster.change({ demote: ["b"] });
    cluster.run(6000);
    expect(cluster.warnings("a")).toBe("");
  });
});

test("a leader does not replicate its former wrong address, which only its own snapshot has", () => {
  const address = "127.0.0.1:7000";
  const list = [{ name: "a", address }, ...["b", "c"].map((name) => ({ name, ...at(name) }))];
  const cluster = new Cluster({ a: { address, cluster: list, snapshotLogEntries: 5 } });
  const writes = cluster.writing("a");
  cluster.until("a snapshot", () => cluster.node("a").host.status().snapshotIndex > 0);
  writes.stop();
  cluster.restart("a", {}, "kept");
  cluster.result((done) => submitTransfer(cluster.node("b").host, "a", 5000, done));
  cluster.run(1000);
  cluster.change({ add: [at("d")] });
  expect(cluster.node("b").host.status().members).toMatchObject(["a", "b", "c", "d"].map(at));
});

test.each([
  ["waits to be added", "d", 0, /^this node is not a member yet: an existing member must add it/],
  ["has just lost its quorum", "b", 2500, /^no connection to a at a:7000, c at c:7000.*permanently lost, recover/],
  ["has long lost its quorum", "b", 20_000, /a, c cannot be reached.*permanently lost, recover/],
])("the errors of a node that %s give the reason of readiness()", (_title, name, afterMs, expected) => {
  const cluster = new Cluster();
  for (const each of "ac") cluster.kill(each);
  cluster.run(afterMs);
  const { host } = cluster.node(name);
  const reason = host.readiness.obstacle;
  expect(reason).toMatch(expected);
  const proposal = cluster.propose(name, 100);
  expect(() => cluster.result((done) => submitRead(host, "linearizable", 300, done))).toThrow(reason);
  expect(proposal.settled?.error?.message).toContain(reason);
  expect(() => cluster.result((done) => submitChange(host, { kind: "cancel" }, CHANGE, done))).toThrow(reason);
});

describe("a directory that does not match the options", () => {
  function adviceOn(name: string, restarts: boolean, damage?: (disk: Disk) => Task<void>): string {
    const cluster = new Cluster();
    for (const each of "abcd") cluster.kill(each);
    // The first restart copies the last batch into its segment. After the second, only the header shows the history.
    for (let left = restarts ? 2 : 0; left > 0; left -= 1) cluster.restart(name, {}, "kept");
    cluster.kill(name);
    const disk = cluster.node(name).virtualDisk.mount((body) => body());
    function* advise(): Task<string> {
      if (damage !== undefined) yield* damage(disk);
      const identity = yield* readIdentity(disk);
      return identity === null ? "" : yield* adviceOnForeign(disk, identity);
    }
    return cluster.result((done) => runTask(advise, done));
  }

  test.each([false, true])("may be moved aside only if it was never used (restarted: %s)", (restarts) => {
    expect(adviceOn("d", restarts)).toMatch(/never held a vote.*move the directory aside/);
    expect(adviceOn("c", restarts)).toMatch(/^The directory holds the data of member c, so keep it(?!.*aside)/);
  });

  test.each([false, true])("is kept if its newest segment is missing (restarted: %s)", (restarts) => {
    const advice = adviceOn("d", restarts, function* (disk) {
      const names = yield* call<readonly string[]>((done) => disk.list("log", done));
      const newest = names.toSorted().findLast((name) => name.endsWith(".segment"));
      yield* perform((done) => disk.remove(`log/${newest}`, done));
    });
    expect(advice).toContain("so keep it");
  });
});
