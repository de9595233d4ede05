/** When hosts mark their directories against release 0.13.0, and what that rules out. */
import { expect, test, vi } from "vitest";
import { submitChange } from "../../../src/runtime/group/requests.js";
import { MARK, readIdentity } from "../../../src/runtime/process/identity.js";
import { runTask } from "../../../src/runtime/task.js";
import { encodeNote } from "../../../src/runtime/wire/payload.js";
import { PlacedHosts } from "./placement/placed-hosts.js";
import { CHANGE } from "./recovery-world.js";

function markOnDisk(world: PlacedHosts, name: string): number {
  world.kill(name);
  const disk = world.at(name).virtualDisk.mount();
  return world.result<number>((done) =>
    runTask(
      () => readIdentity(disk),
      (error, identity) => done(error, identity?.mark ?? 0),
    ),
  );
}

const marked = (world: PlacedHosts) => world.hosts.flatMap(({ name, host }) => (host.formats.isOpen ? name : [])).join("");

test("no directory is marked until the last host has been upgraded, even while that host is down", () => {
  const older = new Set("c");
  const world = new PlacedHosts("abc", "", { older }).populate(1);
  world.run(5000);
  expect(markOnDisk(world, "c")).toBe(MARK.placement);
  world.run(5000);
  expect(marked(world)).toBe("");

  older.clear();
  world.restart("c");
  world.run(2000);
  expect(Array.from("abc", (name) => markOnDisk(world, name))).toEqual(Array(3).fill(MARK.departures));
});

test("a host hears of the mark even if the first announcement has met a full queue", () => {
  const older = new Set("b");
  const world = new PlacedHosts("ab", "", { older, options: { placement: undefined } }).populate(1);
  older.clear();
  world.restart("b");
  const queues = world.hosts.map(({ host }) => {
    const { peers } = host.root.hostProcess;
    const send = peers.send.bind(peers);
    const fits = (payload: Uint8Array): boolean => Buffer.compare(payload, encodeNote(0, { kind: "marked" })) !== 0;
    return vi.spyOn(peers, "send").mockImplementation((name, payload, channel) => fits(payload) && send(name, payload, channel));
  });
  world.until("the leader is marked", () => marked(world) !== "");
  world.run(500);
  expect(marked(world)).toHaveLength(1);
  for (const queue of queues) queue.mockRestore();
  world.run(2000);
  expect(marked(world)).toBe("ab");
});

test("a marked cluster refuses a host of release 0.13.0, and says why", () => {
  const older = new Set<string>();
  const world = new PlacedHosts("abc", "", { older }).populate(1);
  world.until("all are marked", () => marked(world) === "abc");
  older.add("c");
  world.restart("c");
  world.run(2000);
  const { peers } = world.at("a").host.root.hostProcess;
  expect(peers.connectedAs("c")).toBeNull();
  expect(peers.dialFailureAt(world.at("c").address)).toContain("runs release 0.13.0");
});

test("a joining host stores nothing of the list before it has marked its directory", () => {
  const world = new PlacedHosts("abc", "d").populate(2);
  world.kill("d");
  world.at("d").virtualDisk = world.emptyDisk("d");
  const add = [{ name: "d", address: world.at("d").address }];
  submitChange(world.at("a").host.root, { kind: "members", add }, CHANGE, () => undefined);
  world.restart("d", { join: true });
  const { root, formats } = world.at("d").host;
  world.at("d").virtualDisk.faults.full = true;
  world.run(1500);
  world.at("d").virtualDisk.faults.full = false;
  world.until("d has an entry", () => (root.running?.raft.lastLogIndex ?? 0) > 0);
  expect(formats.isOpen).toBe(true);
  world.settle();
});
