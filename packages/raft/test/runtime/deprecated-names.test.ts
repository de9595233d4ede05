/** Members that 0.5.0 or 0.6.0 exposed through `@internal` exports, and that have been renamed since. */
import { expect, test, vi } from "vitest";
import { SessionTable } from "../../src/runtime/group/session-table/table.js";
import { ApplyOrderChecker, CheckedMachine } from "../../src/sim/checks/apply-order-checker.js";
import { Tally, VirtualNodes } from "./virtual-nodes.js";

function runningGroup() {
  const nodes = new VirtualNodes(["a"]);
  const group = nodes.node(nodes.lead()).host;
  return { group, running: group.running ?? expect.unreachable() };
}

test("old methods pass their arguments to the new ones, and return their results", () => {
  const { group, running } = runningGroup();
  const { driver, notes, snapshots } = running;
  const membership = group.membership ?? expect.unreachable();
  const { peers } = group.hostProcess;
  const table = new SessionTable();
  const checker = new ApplyOrderChecker(() => new Tally(), null, expect.unreachable);
  const aliases = [
    [driver, "tell", vi.spyOn(driver, "feed"), ["input"]],
    [notes, "look", vi.spyOn(notes, "updatePeers"), []],
    [notes, "tellStrangers", vi.spyOn(notes, "notifyNonMembers"), []],
    [peers, "look", vi.spyOn(peers, "setNeeded"), ["group", "members", "extra"]],
    [peers, "wayTo", vi.spyOn(peers, "connectionTo"), ["to", "channel"], "connection"],
    [group.proposals, "putBack", vi.spyOn(group.proposals, "requeue"), ["proposals"]],
    [membership, "heardPast", vi.spyOn(membership, "recordPastMembership"), ["id", "wasMember"]],
    [snapshots, "considerTrimming", vi.spyOn(snapshots.trimming, "review"), []],
    [snapshots, "writeChunk", vi.spyOn(snapshots.takeover, "writeChunk"), ["request"]],
    [snapshots, "dropPartial", vi.spyOn(snapshots.takeover, "dropPartial"), []],
    [snapshots, "freeLog", vi.spyOn(snapshots.freeing, "freeLog"), []],
    [table, "lookForNextExpiry", vi.spyOn(table, "updateNextExpiry"), []],
    [checker, "placeOf", vi.spyOn(checker, "positionOf"), ["operation"], "position"],
  ] as const;
  for (const [owner, name, current, args, result] of aliases) {
    current.mockReturnValue(result as never);
    expect(Reflect.apply(Reflect.get(owner, name) as () => unknown, owner, args), name).toBe(result);
    expect(current.mock.calls, name).toEqual([args]);
  }
});

test("old properties read and write the new ones", () => {
  const { group, running } = runningGroup();
  for (const { host } of [running, running.snapshots.parts]) expect(host).toBe(running.runner);
  const { hostProcess } = group;
  const seeds = [{ name: "d", address: "d:1" }];
  hostProcess.places = seeds;
  expect([hostProcess.places, hostProcess.seeds]).toEqual([seeds, seeds]);

  const newMachine = (): Tally => new Tally();
  const machine = new CheckedMachine("a", newMachine, new ApplyOrderChecker(newMachine, null, expect.unreachable));
  machine.place = 7;
  expect([machine.place, machine.position]).toEqual([7, 7]);
});
