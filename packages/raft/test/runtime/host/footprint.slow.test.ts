/** A host's disk and heap follow the groups that it has now, and not those that it has ever had. */
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { expect, onTestFinished, test } from "vitest";
import { submitChange, submitProposal } from "../../../src/runtime/group/requests.js";
import { Reference } from "../../../src/sim/reference/index.js";
import { PlacedHosts } from "./placement/placed-hosts.js";
import { CHANGE, RecoveryWorld, upTo } from "./recovery-world.js";
import { commandOf, Ledger } from "./virtual-hosts.js";

setFlagsFromString("--expose-gc");
const collect = runInNewContext("gc") as () => void;

/** Has 50 KB of further state. */
class LargeLedger extends Ledger {
  override snapshot(): Iterable<Uint8Array> {
    return [...super.snapshot(), new Uint8Array(50_000)];
  }
  override restore(chunk: Uint8Array, last = false): void {
    if (!last) super.restore(chunk);
  }
}

test("after growing from three hosts to six under load, the original hosts use no more disk than the new ones", () => {
  const world = new PlacedHosts("abc", "def", { ledger: LargeLedger, options: { segmentBytes: 65_536 } }).populate(40);
  const load = (seconds: number): void => {
    for (const value of upTo(seconds / 2)) {
      for (const group of world.groups) {
        const leader = world.leaderOf(group);
        if (leader !== null) submitProposal(leader, commandOf(value, 500), 5000, () => undefined);
      }
      world.run(2000);
    }
  };
  const bytesOn = (names: string): number => names.split("").reduce((sum, name) => sum + world.at(name).virtualDisk.usedBytes, 0);
  load(24);
  const before = bytesOn("abc");
  world.changeHosts({ add: "def" });
  for (let left = 50; left > 0 && (left > 48 || !world.status().settled); left -= 1) load(2);
  load(24);
  expect([world.status().settled, bytesOn("abc") < 0.65 * before]).toEqual([true, true]);
  // The hash gives the hosts unequal numbers of so few groups.
  const perReplica = (names: string): number[] => names.split("").map((name) => bytesOn(name) / world.groupsOn(name).length);
  expect(Math.max(...perReplica("abc")) / Math.min(...perReplica("def"))).toBeLessThanOrEqual(1.25);
  expect(bytesOn("abc") / bytesOn("def")).toBeLessThanOrEqual(1.25);
});

test("disk and heap level off while groups move away and back 50 times", () => {
  // The reference model remembers every term, and a mock would remember every call.
  const { accept } = Reference.prototype;
  Reference.prototype.accept = () => null;
  onTestFinished(() => void Object.assign(Reference.prototype, { accept }));
  const world = new RecoveryWorld("ab");
  const groups = upTo(8).map((number) => `g${number}`);
  for (const group of groups) world.fill("a", group, 12, ["a"]);
  const move = (from: string, to: string): void => {
    const add = [{ name: to, address: world.at(to).address }];
    for (const group of groups)
      submitChange(world.node(from, group), { kind: "members", add, remove: [from] }, CHANGE, () => undefined);
    world.run(16_000);
    expect(world.at(from).virtualDisk.paths.filter((path) => /^groups.*snapshots/.test(path))).toEqual([]);
  };
  /** The largest disk during these round trips, and the heap after them. */
  const after = (trips: number): { disk: number; heap: number } => {
    let disk = 0;
    for (const _ of upTo(trips)) {
      move("a", "b");
      move("b", "a");
      disk = Math.max(disk, world.at("a").virtualDisk.usedBytes);
    }
    collect();
    return { disk, heap: process.memoryUsage().heapUsed };
  };
  const [early, late] = [after(20), after(30)];
  expect(late.disk).toBeLessThan(1.1 * early.disk);
  // These are 480 moves. Compiled code and the remaining checks account for about half of the limit.
  expect(late.heap - early.heap).toBeLessThan(3_000_000);
  for (const group of groups) expect(world.values("a", group)).toEqual(upTo(12));
});
