/** A host that knows that it has left a group neither looks for its leader nor warns of it, but can still be needed and added. */
import { expect, test } from "vitest";
import type { WantedChange } from "../../../src/runtime/group/membership/membership.js";
import { submitChange } from "../../../src/runtime/group/requests.js";
import { CHANGE, RecoveryWorld, upTo } from "./recovery-world.js";

const NO_LEADER = "no leader is known";

/** Collects the warnings of group g on every host. */
function watched(hosts: string): { world: RecoveryWorld; warningsOf: (name: string) => () => string } {
  const world = new RecoveryWorld(hosts);
  const warningsOf = (name: string): (() => string) => {
    world.until(`${name} runs the group`, () => world.at(name).host.find("g")?.state === "open");
    const warnings: string[] = [];
    world.listen(world.node(name, "g"), (event) => event.type === "warning" && warnings.push(event.message));
    return () => warnings.join("\n");
  };
  return { world, warningsOf };
}

function dialedBy(world: RecoveryWorld, name: string): readonly string[] {
  return world
    .at(name)
    .host.root.hostProcess.peers.dialed.map(({ address }) => address.charAt(0))
    .sort();
}

function move(world: RecoveryWorld, from: string, to: string): void {
  world.changeGroup(from, "g", { add: to, remove: from });
}

/** Removes a host, and waits until the others no longer dial it back. */
function retire(world: RecoveryWorld, name: string, through: string): void {
  const wanted: WantedChange = { kind: "members", remove: [name] };
  world.result((done) => submitChange(world.at(through).host.root, wanted, CHANGE, done));
  world.run(100);
  world.kill(name);
  world.run(21 * world.at(through).host.root.options.electionTimeoutMs);
}

test("a retired host is no longer dialed twenty election timeouts after its last message", () => {
  const world = new RecoveryWorld("abc");
  world.fill("a", "g", 1, ["a"]);
  retire(world, "b", "a");
  for (const name of "ac") expect(dialedBy(world, name)).toEqual(["a", "c"]);
});

test.each([false, true])("a former member leaves a retired host alone, and can be added again (restarted: %s)", (restarts) => {
  const { world, warningsOf } = watched("abcd");
  world.fill("a", "g", 2, ["a"]);
  move(world, "a", "b");
  move(world, "b", "c");
  retire(world, "b", "a");
  if (restarts) world.restart("a");
  const warnings = warningsOf("a");
  world.run(10_000);
  expect([warnings(), world.node("a", "g").status().obstacles]).toEqual(["", []]);
  expect(dialedBy(world, "a")).toEqual(["a", "c", "d"]);

  world.write("c", "g", 3);
  world.changeGroup("c", "g", { add: "a" });
  expect(world.values("a", "g")).toEqual(upTo(3));
  // As a member, it misses its leader again.
  world.kill("c");
  world.until("a warns", () => warnings().includes(NO_LEADER));
});

test("a host that has missed its removal withdraws its warning once it is told", () => {
  const { world, warningsOf } = watched("abcde");
  world.fill("b", "g", 2, ["a", "b", "c"]);
  world.kill("a");
  world.changeGroup("b", "g", { add: "d", remove: "a" });
  move(world, "b", "e");
  retire(world, "b", "c");
  for (const name of "cde") world.kill(name);
  world.start("a");
  const warnings = warningsOf("a");
  world.until("a warns", () => warnings().includes(NO_LEADER));
  expect(dialedBy(world, "a")).toContain("b");

  for (const name of "cde") world.start(name);
  world.until("a is told", () => world.node("a", "g").running?.raft.isDismissed === true);
  expect(world.node("a", "g").status().obstacles).toEqual([]);
  world.run(30_000);
  expect(world.node("a", "g").status().obstacles).toEqual([]);
  expect(dialedBy(world, "a")).toEqual(["a", "c", "d", "e"]);
  world.changeGroup("c", "g", { add: "a" });
  expect(world.values("a", "g")).toEqual(upTo(2));
});

test("a host whose removal is not committed still reports the missing leader, and helps to finish the change", () => {
  const { world, warningsOf } = watched("abc");
  world.fill("a", "g", 2, ["a", "b"]);
  const leader = world.node("a", "g").leader()?.name ?? "";
  const other = leader === "a" ? "b" : "a";
  const node = world.node(leader, "g");
  const warnings = warningsOf(leader);
  submitChange(node, { kind: "members", remove: [leader] }, CHANGE, () => undefined);
  world.until("the removal is appended", () => node.running?.raft.configuration.members.length === 1);
  world.kill(other);
  world.until("the leader warns", () => warnings().includes(NO_LEADER));

  world.start(other);
  world.write(other, "g", 3);
  expect(world.values(other, "g")).toEqual(upTo(3));
});
