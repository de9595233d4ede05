/** Removing a host must not cost a group its quorum, and hosts must report their groups' real health. */
import { expect, test, vi } from "vitest";
import { logHost } from "../../../src/platform/log/logger.js";
import { unknownOutcome } from "../../../src/runtime/group/outcomes.js";
import { metricsOf } from "../../../src/runtime/group/status/metrics.js";
import { judgeRemoval } from "../../../src/runtime/host/departures/host-removal-verdict.js";
import { MAX_REPORTS } from "../../../src/runtime/wire/payload.js";
import { Fleet } from "./fleet.js";
import { CHANGE, RecoveryWorld, upTo } from "./recovery-world.js";

const report = (voters: string, rest = {}) => [
  { group: 1, isRunning: true, lastIndex: 5, lastTerm: 1, voters: voters.split(""), votersOutgoing: [], ...rest },
];

test.each([
  ["all voters run", { a: report("abc"), b: [], c: [] }, "weakened"],
  ["it is no voter", { a: report("ac"), b: [], c: [] }, null],
  ["only the old half lists it", { a: report("ac", { votersOutgoing: ["a", "b", "c"] }), b: [], c: [] }, "weakened"],
  ["a voter is gone", { a: report("abc"), b: [] }, "stranded"],
  ["a voter has failed", { a: report("abc"), b: [], c: report("abc", { isRunning: false }) }, "stranded"],
  ["the quorum is lost, but can return without it", { a: report("abc") }, "weakened"],
  ["the quorum is lost, and cannot return without it", { b: report("bcx") }, "stranded"],
  ["it has failed in a group that needs it", { b: report("bc", { isRunning: false }), c: [] }, "stranded"],
  ["it is silent, and the quorum cannot return without it", { a: report("abx") }, "writtenOff"],
  ["the quorum is lost for good", { b: report("bxy") }, "weakened"],
  ["it is no voter of a group that has lost its quorum", { a: report("acx"), b: [] }, null],
  ["the old half needs it", { a: report("ac", { votersOutgoing: ["a", "b"] }), b: [], c: [] }, "stranded"],
  ["a later term has replaced it", { a: report("a", { lastTerm: 2, lastIndex: 4 }), b: report("ab") }, null],
  ["a later entry of the same term has replaced it", { a: report("a", { lastIndex: 6 }), b: report("ab") }, null],
  ["a later entry of the same term has added it", { a: report("a"), b: report("ab", { lastIndex: 6 }) }, "stranded"],
  ["it is the only voter", { a: [], b: report("b") }, "abandoned"],
])("removing b from the hosts a, b and c when %s", (_title, survey, verdict) => {
  const expected = { stranded: [], writtenOff: [], abandoned: [], weakened: [], ...(verdict !== null && { [verdict]: [1] }) };
  expect(judgeRemoval(new Map(Object.entries(survey)), ["a", "b", "c"], ["b"])).toEqual(expected);
});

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

test("a host that responds is not removed along with a silent one that the group could do without", () => {
  const survey = new Map([["b", report("abc")]]);
  expect(judgeRemoval(survey, ["a", "b", "c"], ["b", "c"]).stranded).toEqual([1]);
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

test("a dead host can be retired although a group needs it, with a warning", () => {
  const world = new RecoveryWorld("abcde");
  world.fill("d", "g", 2, ["d", "e"]);
  world.kill("d");
  world.run(3000);
  world.removeHost("d");
  expect(world.warnings("a")).toContain('leaves group "g" permanently without a quorum');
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
  expect(() => world.removeHost("c")).toThrow("force: true");
  world.removeHost("c", true);
  expect(world.node("b", "g").status().warnings.join()).toContain("hosts that were removed (c)");
});

test("a silent host, and a group that runs only on the departing host, cause warnings", () => {
  const world = new RecoveryWorld("abcde");
  world.fill("d", "g", 1, ["d"]);
  world.at("e").clock.kill();
  world.removeHost("d");
  expect(world.warnings("a")).toMatch(/stops all voters of group "g".*\n.*groups that run only on e /);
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

test("a host that is removed during the check no longer counts as a voter", () => {
  const world = new RecoveryWorld("abcdef");
  world.fill("b", "g", 1, ["b", "c", "d"]);
  // The check waits for this host, which gives the first removal time to finish.
  const silent = world.at("a").host.root.leader()?.name === "f" ? "e" : "f";
  world.at(silent).clock.kill();
  world.at("a").host.removal.submit({ kind: "members", remove: ["d"] }, { ...CHANGE, force: true }, () => undefined);
  expect(() => world.removeHost("c")).toThrow(expect.objectContaining({ reason: "groupsStranded" }));
});

test.each([{ remove: ["c"], add: { name: "d", address: "d:1" } }, { remove: "c", add: [] }, { add: [undefined] }])(
  "the malformed change %j fails only its own call",
  (change) => {
    const world = new RecoveryWorld("abc");
    world.fill("a", "g", 1);
    const codes: unknown[] = [];
    world.at("a").host.removal.submit({ kind: "members", ...change } as never, CHANGE, (error) => codes.push(error?.code));
    world.removeHost("c");
    expect(codes).toEqual(["invalidArgument"]);
  },
);

const STRANDED = { reason: "groupsStranded", value: ["g"] };

/** Only b and c know that c has become a voter of the group g. */
function addGrownGroup(world: RecoveryWorld): void {
  world.fill("b", "g", 1, ["b"]);
  world.changeGroup("b", "g", { add: "c" });
}

test("a removal that is aborted during the check is not executed", () => {
  const world = new RecoveryWorld("abc");
  world.fill("a", "g", 1);
  const outcomes: unknown[] = [];
  const { removal, root } = world.at("a").host;
  const abandon = removal.submit({ kind: "members", remove: ["c"] }, CHANGE, (error) => outcomes.push(error?.outcome));
  abandon?.(unknownOutcome("aborted", "the signal was aborted"));
  world.run(5000);
  expect([outcomes, root.status().voters]).toEqual([["not-executed"], ["a", "b", "c"]]);
});

test("a voter whose group has failed does not count toward the quorum", () => {
  const world = new RecoveryWorld("abc");
  world.fill("a", "g", 1);
  world.node("b", "g").fail("its database is read-only");
  expect(() => world.removeHost("c")).toThrow(expect.objectContaining(STRANDED));
});

test("the check waits for the groups that do not fit in a host's first response", () => {
  const world = new RecoveryWorld("abc");
  let created = 0;
  for (const number of upTo(MAX_REPORTS)) world.at("a").host.create(`other ${number}`, null, 20_000, () => (created += 1));
  world.until("the groups exist", () => created === MAX_REPORTS);
  addGrownGroup(world);
  expect(() => world.removeHost("c")).toThrow(expect.objectContaining(STRANDED));
});

test("the check asks again if no connection was open at first", () => {
  const world = new RecoveryWorld("abc");
  addGrownGroup(world);
  const { removal, root } = world.at("a").host;
  const remove = (): unknown =>
    world.result((done) => {
      const connectionTo = vi.spyOn(root.hostProcess.peers, "connectionTo").mockReturnValue(null);
      removal.submit({ kind: "members", remove: ["c"] }, CHANGE, done);
      connectionTo.mockRestore();
    });
  expect(remove).toThrow(expect.objectContaining(STRANDED));
});

test("the check ignores late responses to an earlier one", () => {
  const world = new RecoveryWorld("abc");
  addGrownGroup(world);
  const { removal, root, surveys } = world.at("a").host;
  const { raft, driver } = root.running ?? expect.unreachable();
  const late = { kind: "groupsResponse", requestId: driver.newRequestId(), remaining: 0, reports: [] } as const;
  const remove = (): unknown =>
    world.result((done) => {
      removal.submit({ kind: "members", remove: ["c"] }, CHANGE, done);
      for (const id of raft.configuration.voters) surveys.received(id, late);
    });
  expect(remove).toThrow(expect.objectContaining(STRANDED));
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
  logHost(fleet.at("d").host, (level, _fields, message) => void (/warn|error/.test(level) && lines.push(message)));
  fleet.result((done) => fleet.at("a").host.removal.submit({ kind: "members", remove: ["d"] }, CHANGE, done));
  fleet.until("its groups have stopped", () => fleet.node("d", "two").hasStopped);
  fleet.run(1000);
  expect(lines.filter((line) => /removed from the cluster|stopped|failed/.test(line))).toEqual([
    expect.stringMatching(/^member d: removed: this member was removed from the cluster/),
  ]);
  expect(fleet.node("d", "one").failure).toMatch(/^this member was removed from the cluster/);
});
