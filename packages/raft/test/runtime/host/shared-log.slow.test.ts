/** All groups of a process share one log. The activity or failure of one group must not cause data loss in any group. */
import { expect, it } from "vitest";
import { crc32c } from "../../../src/runtime/crc32c.js";
import { folderOf } from "../../../src/runtime/process/group-folders.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { commandOf, Ledger, VirtualHosts } from "./virtual-hosts.js";

/** Snapshots of a group, oldest first. */
function snapshotsOf(world: VirtualHosts, name: string, group: string): readonly string[] {
  const folder = folderOf([...world.at(name).host.groups].find(({ record }) => record.name === group)?.record.group ?? 0);
  return world.at(name).virtualDisk.paths.filter((path) => path.startsWith(folder) && path.endsWith(".snapshot"));
}

function damage(world: VirtualHosts, name: string, path: string): void {
  world.at(name).virtualDisk.damage(path, (bytes) => {
    bytes[bytes.length - 20] = (bytes[bytes.length - 20] ?? 0) ^ 1;
  });
}

// A snapshot covers all of 10 writes, but not all of 12. Either way, an older one is useless without the old segments.
it.each([8, 9, 10, 11, 12])(
  "a single-member group survives the loss of its newest snapshot after %d writes and a forced compaction",
  (writes) => {
    const world = new VirtualHosts(["a"], { options: { snapshotLogEntries: 5, trailingEntries: 0 } });
    world.create("a", "still");
    world.create("a", "busy");
    for (let value = 1; value <= writes; value += 1) world.write("a", "still", value);
    for (let value = 0; value < 300; value += 1) world.write("a", "busy", value, 8000);
    const segments = world.at("a").virtualDisk.paths.filter((path) => path.endsWith(".segment"));
    // 300 x 8 kB fill about 37 segments of 64 KiB.
    expect(segments.length).toBeLessThan(20);
    world.kill("a");
    damage(world, "a", snapshotsOf(world, "a", "still").at(-1) ?? "");
    world.start("a");
    world.until("it is open", () => world.at("a").opened || world.at("a").refusal !== null);
    expect(world.at("a").refusal).toBeNull();
    world.write("a", "still", 100);
    expect(world.read("a", "still")).toEqual([...Array.from({ length: writes }, (_, index) => index + 1), 100]);
  },
);

/** A process without peers to repair it. Its group "lost" has no intact snapshot, and its log has been compacted. */
function withLostGroup(): VirtualHosts {
  const world = new VirtualHosts(["a"], { options: { snapshotLogEntries: 5, trailingEntries: 0 } });
  world.create("a", "lost");
  world.create("a", "well");
  for (let value = 1; value <= 12; value += 1) world.write("a", "lost", value);
  for (let value = 0; value < 40; value += 1) world.write("a", "well", value, 8000);
  world.run(1000);
  const snapshots = snapshotsOf(world, "a", "lost");
  expect(snapshots).toHaveLength(2);
  world.kill("a");
  for (const path of snapshots) damage(world, "a", path);
  return world;
}

const segmentsOf = (world: VirtualHosts, ending = ".segment"): readonly string[] =>
  world.at("a").virtualDisk.paths.filter((path) => path.endsWith(ending));

/** Covers the segments, including quarantined ones, and the snapshots of "lost". */
function checksums(world: VirtualHosts): ReadonlyMap<string, number> {
  const snapshots = snapshotsOf(world, "a", "lost");
  const files = [...world.at("a").virtualDisk.files].filter(([path]) => path.includes(".segment") || snapshots.includes(path));
  return new Map(files.map(([path, bytes]) => [path.replace(".aside", ""), crc32c(bytes)]));
}

function opens(world: VirtualHosts): void {
  world.start("a");
  world.until("it is open", () => world.at("a").opened || world.at("a").refusal !== null);
  expect(world.at("a").refusal).toBeNull();
  expect(world.at("a").host.find("lost")?.refusal).toMatch(
    /^group \d+ in \/a is damaged \(.+\), and there is no other member to repair it from\. Its remaining data is kept in /,
  );
}

it("an unrepairable group does not prevent the other groups from opening, and its data is kept", () => {
  const world = withLostGroup();
  const before = checksums(world);
  for (let life = 1; life <= 3; life += 1) {
    opens(world);
    // It pins no segments either: 100 x 8 kB fill about 13 segments of 64 KiB.
    for (let value = 0; value < 100; value += 1) world.write("a", "well", 1000 * life + value, 8000);
    expect(world.read("a", "well")).toHaveLength(40 + 100 * life);
    expect(segmentsOf(world).length).toBeLessThan(12);
    expect([...checksums(world)]).toEqual(expect.arrayContaining([...before]));
    expect(() => world.create("a", "lost")).toThrow(/^the group "lost" exists, but cannot be opened on this node: group \d+ in/);
    world.kill("a");
  }
  opens(world);
  world.at("a").host.remove("lost", {}, (error) => expect(error).toBeNull());
  world.until("it is removed", () => world.at("a").host.find("lost") === null);
  world.create("a", "lost");
  world.write("a", "lost", 1);
  expect(world.read("a", "lost")).toEqual([1]);
});

it("an unrepairable group's data also survives repeated power losses during startup", () => {
  const world = withLostGroup();
  const before = checksums(world);
  const chance = new SeededRandom(5);
  const { virtualDisk } = world.at("a");
  let starts = 0;
  for (let operations = 20; !world.at("a").opened; operations += 3) {
    world.start("a");
    starts += 1;
    const from = virtualDisk.operations;
    world.until("it comes so far", () => world.at("a").opened || virtualDisk.operations - from >= operations);
    if (!world.at("a").opened) world.losePower("a", chance);
  }
  expect(starts).toBeGreaterThan(20);
  world.kill("a");
  opens(world);
  // Old segments are removed when new ones start.
  for (let value = 0; value < 20; value += 1) world.write("a", "well", value, 8000);
  expect(world.read("a", "well")).toHaveLength(60);
  expect([...checksums(world)]).toEqual(expect.arrayContaining([...before]));
});

it("a group whose file cannot be removed does not block other groups, and is removed when possible", () => {
  const world = new VirtualHosts(["a"]);
  for (const name of ["stuck", "other"]) world.create("a", name);
  const { host, virtualDisk } = world.at("a");
  const fileOf = (name: string): string => `${folderOf(host.find(name)?.record.group ?? 0)}.group`;
  const [stuck, other] = [fileOf("stuck"), fileOf("other")];
  // Removal renames a group's file to the removal fence.
  virtualDisk.before = (_kind, _path, renamedFrom) => (renamedFrom === stuck ? "EIO" : null);
  const remove = (name: string): void => {
    host.remove(name, {}, (error) => expect(error).toBeNull());
  };
  remove("stuck");
  world.run(3000);
  expect(world.at("a").events).toContainEqual(
    expect.objectContaining({ type: "warning", message: expect.stringMatching(/"stuck" cannot be removed from this node/) }),
  );
  remove("other");
  world.until("another one ends", () => !virtualDisk.paths.includes(other), 500);
  // A new group can reuse the name, and shares no state with the old one.
  world.create("a", "stuck");
  world.write("a", "stuck", 1);
  expect(world.read("a", "stuck")).toEqual([1]);
  expect(virtualDisk.paths).toContain(stuck);
  virtualDisk.before = null;
  world.until("it is gone", () => !virtualDisk.paths.includes(stuck), 2000);
  expect(world.read("a", "stuck")).toEqual([1]);
});

it("a log is left unchanged if it is corrupt in a group whose machine cannot be opened", () => {
  let isBroken = false;
  const stateMachine = (name: string): Ledger => {
    if (isBroken && name === "shut") throw new Error("its database is locked");
    return new Ledger();
  };
  const world = new VirtualHosts(["a"], { options: { stateMachine } });
  world.create("a", "shut");
  world.create("a", "well");
  const sentinel = 0x7eadbeef;
  world.write("a", "shut", sentinel);
  for (let value = 0; value < 5; value += 1) world.write("a", "well", value);
  world.kill("a");
  const { virtualDisk } = world.at("a");
  for (const path of segmentsOf(world))
    virtualDisk.damage(path, (bytes) => {
      const at = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).indexOf(commandOf(sentinel));
      if (at !== -1) bytes[at] = 0;
    });
  const before = [...virtualDisk.files]
    .filter(([path]) => path.endsWith(".segment"))
    .map(([path, bytes]) => [path, crc32c(bytes)]);
  isBroken = true;
  world.start("a");
  world.until("it is refused", () => world.at("a").opened || world.at("a").refusal !== null);
  expect(world.at("a").refusal?.message).toMatch(/is damaged \(.+\), and group \d+ cannot be opened: .*its database is locked/);
  const after = [...virtualDisk.files]
    .filter(([path]) => path.endsWith(".segment"))
    .map(([path, bytes]) => [path, crc32c(bytes)]);
  expect(after).toEqual(before);
});
