/** `join` only forbids bootstrapping an empty directory, so it can stay on. A member that needs it says so, and adds no voter. */
import { expect, test } from "vitest";
import type { WantedChange } from "../../src/runtime/group/membership/membership.js";
import { submitChange } from "../../src/runtime/group/requests.js";
import { VirtualNodes } from "./virtual-nodes.js";

const CHANGE = { expectedIndex: null, timeoutMs: 20_000, onProgress: null, untilCommitted: false };

/** Every name is a process, and `initial` are the initial members. */
class Cluster extends VirtualNodes {
  readonly #given: Map<string, object>;

  constructor(names: string, initial: string) {
    const given = new Map<string, object>();
    const cluster = initial.split("").map((name) => ({ name, address: `${name}:7000` }));
    super(names.split(""), { cluster }, (name) => ({ address: `${name}:7000`, ...given.get(name) }));
    this.#given = given;
    this.write();
  }

  restart(name: string, options: object): void {
    this.#given.set(name, options);
    this.kill(name);
    this.node(name).events.length = 0;
    this.start(name);
    this.run(5000);
  }

  write(name = "a"): void {
    const proposal = this.propose(name);
    this.until("a write", () => proposal.settled?.result != null);
  }

  change(wanted: Omit<Extract<WantedChange, { kind: "members" }>, "kind">, through = "a", force = false): void {
    this.write(through);
    this.result((done) => submitChange(this.node(through).host, { kind: "members", ...wanted }, { ...CHANGE, force }, done));
    this.run(3000);
  }

  status(name: string) {
    return this.node(name).host.status();
  }
}

const members = (names: string) => names.split("").map((name) => ({ name, address: `${name}:7000` }));

test.each(["a", "abc"])("the initial members %s, whose logs have no configuration, keep working with join", (names) => {
  const cluster = new Cluster(names, names);
  for (const join of [true, true, false]) {
    for (const name of names) cluster.restart(name, { join });
    cluster.write();
    for (const name of names) expect(cluster.status(name)).toMatchObject({ state: "running", voters: names.split("") });
  }
});

test("with join, a cluster option that omits initial members does not make a smaller quorum", () => {
  const cluster = new Cluster("abc", "abc");
  const { clusterId } = cluster.status("a");
  for (const name of "bc") cluster.kill(name);
  cluster.clusterId = clusterId;
  cluster.restart("a", { join: true, cluster: members("a") });
  expect(cluster.status("a")).toMatchObject({ clusterId, role: "follower", voters: [] });
});

test("a sole initial member with join does not bootstrap after it has lost its disk, and can be added again", () => {
  const cluster = new Cluster("abc", "a");
  cluster.restart("a", { join: true });
  cluster.change({ add: members("bc") });
  cluster.kill("a");
  cluster.node("a").virtualDisk.wipe();
  for (let start = 0; start < 2; start += 1) {
    cluster.restart("a", { join: true });
    expect(cluster.status("a")).toMatchObject({ state: "joining", voters: [], lastLogIndex: 0 });
  }
  cluster.change({ remove: ["a"] }, "b");
  cluster.change({ add: members("a") }, "b");
  cluster.write();
  expect(cluster.status("a").voters).toEqual(["a", "b", "c"]);
});

test.each(["a", "b"])("a sole initial member without join refuses a voter that %s asks for, unless it is forced", (through) => {
  const cluster = new Cluster("abcd", "a");
  cluster.change({ addLearners: members("b") });
  const expectRefused = (wanted: Parameters<Cluster["change"]>[0]): void => {
    const { configuration } = cluster.status("a");
    const message: unknown = expect.stringContaining("Restart a with join: true");
    expect(() => cluster.change(wanted, through)).toThrow(
      expect.objectContaining({ code: "invalidArgument", outcome: "not-executed", retry: "never", message }),
    );
    cluster.run(3000);
    expect(cluster.status("a").configuration).toEqual(configuration);
  };
  for (const wanted of [{ add: members("c") }, { promote: ["b"] }, { add: members("c"), remove: ["a"] }]) expectRefused(wanted);
  expect(() => cluster.change({ add: members("b") }, through)).toThrow(expect.objectContaining({ code: "alreadyMember" }));
  cluster.change({ add: members("c") }, through, true);
  expectRefused({ promote: ["b"] });

  cluster.restart("a", { join: true });
  cluster.change({ promote: ["b"], add: members("d") }, through);
  expect(cluster.status("a").voters).toEqual(["a", "b", "c", "d"]);
});

test("a sole initial member warns while there are other voters and it lacks join, also after a restart or a replacement", () => {
  const cluster = new Cluster("abc", "a");
  const expectWarning = (count: number): void => {
    const { warnings, obstacles } = cluster.status("a");
    expect(warnings).toEqual(Array(count).fill(expect.stringMatching(/^a is the only initial member.* join: true/)));
    expect(obstacles).toEqual([]);
    expect(cluster.node("a").events.filter(({ type }) => type === "warning")).toHaveLength(count);
  };
  cluster.change({ addLearners: members("b") });
  expectWarning(0);
  cluster.change({ promote: ["b"], add: members("c") }, "a", true);
  expectWarning(1);
  expect([cluster.status("b").warnings, cluster.status("c").warnings]).toEqual([[], []]);
  cluster.restart("a", {});
  expectWarning(1);
  cluster.restart("a", { join: true });
  expectWarning(0);

  cluster.kill("a");
  cluster.node("a").virtualDisk.wipe();
  cluster.change({ remove: ["a"] }, "b");
  cluster.restart("a", { join: true });
  cluster.change({ add: members("a") }, "b");
  cluster.restart("a", {});
  expectWarning(1);
  cluster.change({ remove: ["b", "c"] });
  expect(cluster.status("a").warnings).toEqual([]);
});

test("one of several initial members does not warn", () => {
  const cluster = new Cluster("abc", "ab");
  cluster.change({ add: members("c") });
  expect(cluster.status("a").warnings).toEqual([]);
});
