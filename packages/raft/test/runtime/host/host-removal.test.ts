/** Removing a host must not cost a group its quorum, and hosts must report their groups' real health. */
import { expect, test } from "vitest";
import { logHost } from "../../../src/platform/log/logger.js";
import { metricsOf } from "../../../src/runtime/group/status/metrics.js";
import { Fleet } from "./fleet.js";
import { CHANGE, RecoveryWorld, upTo } from "./recovery-world.js";

test("the second removal is refused until the group has been changed, even through a host outside the group", () => {
  const world = new RecoveryWorld("abcde");
  world.fill("b", "g", 2, ["b"]);
  world.changeGroup("b", "g", { add: "cd" });
  world.removeHost("d");
  expect(world.at("d").host.root.failure).toContain('keep its data directory until it has been replaced in group "g"');
  expect(world.warnings("b")).toContain("hosts that were removed (d)");
  expect(() => world.removeHost("c")).toThrow(expect.objectContaining({ reason: "groupsStranded", value: ["g"] }));
  world.changeGroup("b", "g", { add: "ae", remove: "cd" });
  world.removeHost("c");
  expect(world.at("c").host.root.failure).toContain("its data directory can be moved aside");
  expect(world.at("b").host.root.status().warnings).toEqual([]);
  expect(world.values("a", "g")).toEqual(upTo(2));
});

test("a removal is refused while another voter restarts, if the group could never regain its quorum", () => {
  const world = new RecoveryWorld("abcde");
  world.fill("d", "g", 2, ["c", "d", "e"]);
  world.removeHost("c");
  world.kill("e");
  world.run(3000);
  expect(() => world.removeHost("d")).toThrow(expect.objectContaining({ reason: "groupsStranded", value: ["g"] }));
  world.restart("e");
  world.changeGroup("e", "g", { add: "ab", remove: "cd" });
  world.removeHost("d");
  expect(world.values("e", "g")).toEqual(upTo(2));
});

test("a dead host that a group needs is removed only by giving up that group, and starting it is advised first", () => {
  const world = new RecoveryWorld("abcde");
  for (const group of ["g", "h"]) world.fill("d", group, 2, ["d", "e"]);
  world.kill("d");
  world.run(3000);
  expect(() => world.removeHost("d")).toThrow(/no leader of groups "g", "h" .* without d: start d\. Only if .* force/);
  expect(() => world.removeHost("d", ["g"])).toThrow(expect.objectContaining({ reason: "groupsStranded", value: ["h"] }));
  world.removeHost("d", ["g", "h"]);
  expect(world.warnings("a")).toContain('removing d gives up groups "g", "h"');
});

test("the removal of a host names the groups in which it still votes, even through a host outside them", () => {
  const world = new RecoveryWorld("abcde");
  world.fill("b", "g", 1, ["b", "c", "d"]);
  world.fill("b", "other", 1, ["b", "c", "e"]);
  world.removeHost("d");
  expect(world.warnings("a")).toMatch(
    /removing d leaves group "g" with a voter that will never return: .*--all-groups --remove d,/,
  );
});

test("force overrides the refusal", () => {
  const world = new RecoveryWorld("abc");
  world.fill("b", "g", 1, ["b", "c"]);
  expect(() => world.removeHost("c")).toThrow("force: [name]");
  world.removeHost("c", true);
  expect(world.node("b", "g").status().warnings.join()).toContain("hosts that were removed (c)");
});

test("a group's only copy is not removed, whether its host runs or not", () => {
  const world = new RecoveryWorld("abcde");
  world.fill("d", "g", 1, ["d"]);
  expect(() => world.removeHost("d")).toThrow(expect.objectContaining(STRANDED));
  world.kill("d");
  expect(() => world.removeHost("d")).toThrow(expect.objectContaining(STRANDED));
});

test("a wiped host does not count as connected, and a host outside a group reports no missing leader", () => {
  const world = new RecoveryWorld("abcd");
  world.fill("a", "g", 1, ["a", "b", "c"]);
  world.kill("c");
  world.at("c").virtualDisk.wipe();
  world.restart("c");
  world.run(5000);
  expect(world.node("a", "g").status().peers).toMatchObject([
    { name: "b", connected: true },
    { name: "c", connected: false },
  ]);
  expect(["a", "d"].flatMap((name) => metricsOf(world.node(name, "g")).match(/has_leader\{.*/g) ?? [])).toEqual([
    'has_leader{member="a",group="g"} 1',
  ]);
});

test("a host that has just started waits for its connections before it judges a removal", () => {
  const world = new RecoveryWorld("abcde");
  world.fill("c", "g", 1, ["b", "c"]);
  world.kill("a");
  world.run(20_000);
  world.start("a");
  world.until("a knows the leader", () => world.at("a").host.root.leader() !== null);
  expect(() => world.removeHost("c")).toThrow(expect.objectContaining({ reason: "groupsStranded" }));
});

test("of two concurrent removals that a group survives only separately, one is refused", () => {
  const world = new RecoveryWorld("abcdef");
  world.fill("b", "g", 1, ["b", "c", "d"]);
  const outcomes: unknown[] = [];
  for (const [via = "", name = ""] of ["ac", "ed"])
    world.at(via).host.changeHosts({ kind: "members", remove: [name] }, CHANGE, (error) => outcomes.push(error?.outcome));
  world.until("both calls have ended", () => outcomes.length === 2);
  world.run(5000);
  expect([new Set(outcomes), world.values("b", "g")]).toEqual([new Set(["not-executed", undefined]), [1]]);
});

test.each([{ remove: ["c"], add: { name: "d", address: "d:1" } }, { remove: "c", add: [] }, { add: [undefined] }])(
  "the malformed change %j fails only its own call",
  (change) => {
    const world = new RecoveryWorld("abc");
    world.fill("a", "g", 1);
    const codes: unknown[] = [];
    world.at("a").host.changeHosts({ kind: "members", ...change } as never, CHANGE, (error) => codes.push(error?.code));
    world.removeHost("c");
    expect(codes).toEqual(["invalidArgument"]);
  },
);

const STRANDED = { reason: "groupsStranded", value: ["g"] };

test("a removal that is aborted during the check is not executed", () => {
  const world = new RecoveryWorld("abc");
  world.fill("a", "g", 1);
  const outcomes: unknown[] = [];
  const { changeHosts, root } = world.at("a").host;
  const abandon = changeHosts({ kind: "members", remove: ["c"] }, CHANGE, (error) => outcomes.push(error?.outcome));
  abandon?.("aborted");
  world.run(5000);
  expect([outcomes, root.status().voters]).toEqual([["not-executed"], ["a", "b", "c"]]);
});

test("a voter whose group has failed does not count toward the quorum", () => {
  const world = new RecoveryWorld("abc");
  world.fill("a", "g", 1);
  world.node("b", "g").fail("its database is read-only");
  expect(() => world.removeHost("c")).toThrow(expect.objectContaining(STRANDED));
});

test("a removal is refused through a host that knows only a group's initial voters", () => {
  const world = new RecoveryWorld("abc");
  world.fill("b", "g", 1, ["b"]);
  world.changeGroup("b", "g", { add: "c" });
  expect(() => world.removeHost("c")).toThrow(expect.objectContaining(STRANDED));
});

test("a removed host advises keeping the data of a group that it could not open", () => {
  let isBroken = false;
  const world = new RecoveryWorld("abc", (group) => (isBroken ? expect.fail("the database is locked") : group));
  world.fill("c", "g", 1, ["c"]);
  isBroken = true;
  world.restart("c");
  world.run(5000);
  world.removeHost("c", true);
  expect(world.at("c").host.root.failure).toContain("keep its data directory");
});

test("a removed host logs its removal once, and nothing for the groups that stop with it", () => {
  const fleet = new Fleet("abcd", 0);
  for (const group of ["one", "two"]) fleet.create("a", group, ["a", "b", "c", "d"]);
  fleet.run(2000);
  for (const group of ["one", "two"]) fleet.move("a", group, { remove: "d" });
  const lines: string[] = [];
  logHost(fleet.at("d").host, (level, _fields, message) => {
    if (/warn|error/.test(level)) lines.push(message);
  });
  fleet.result((done) => fleet.at("a").host.changeHosts({ kind: "members", remove: ["d"] }, CHANGE, done));
  fleet.until("its groups have stopped", () => fleet.node("d", "two").hasStopped);
  fleet.run(1000);
  expect(lines.filter((line) => /removed from the cluster|stopped|failed/.test(line))).toEqual([
    expect.stringMatching(/^member d: removed: this member was removed from the cluster/),
  ]);
  expect(fleet.node("d", "one").state).toBe("closed");
});
