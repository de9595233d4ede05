/** A failed group and a deleted snapshot must not harm the rest of the cluster. */
import { stride } from "@quorate/test-support";
import { expect, test } from "vitest";
import { submitProposal } from "../../../src/runtime/group/requests.js";
import { RecoveryWorld, upTo } from "./recovery-world.js";
import { commandOf } from "./virtual-hosts.js";

function withFailedGroup(): RecoveryWorld {
  const world = new RecoveryWorld("a");
  world.fill("a", "sick", 12);
  world.create("a", "well");
  world.node("a", "sick").fail("its database is read-only");
  return world;
}

const segmentsOf = (world: RecoveryWorld) => world.at("a").virtualDisk.paths.filter((path) => path.endsWith(".segment"));
/** About one segment for each write. */
const LARGE = 50_000;

test("a failed group no longer leads, does not keep the log from being trimmed, and loses nothing", () => {
  const world = withFailedGroup();
  expect(world.node("a", "sick").status()).toMatchObject({ role: "follower", leader: null });
  for (const value of upTo(100)) world.write("a", "well", value, LARGE);
  expect(segmentsOf(world).length).toBeLessThan(30);
  world.restart("a");
  expect(world.values("a", "sick")).toEqual(upTo(12));
});

test("a power loss at any step of carrying a failed group's entries forward loses none", () => {
  for (let step = 0, wasCut = true; wasCut; step += stride()) {
    const world = withFailedGroup();
    const [oldest = ""] = segmentsOf(world);
    let [isRead, onTrimmed] = [false, (): void => undefined];
    world.at("a").virtualDisk.before = (kind, path) => {
      isRead ||= kind === "read" && path === oldest;
      return null;
    };
    const write = (): unknown =>
      segmentsOf(world).includes(oldest)
        ? submitProposal(world.node("a", "well"), commandOf(1, LARGE), 20_000, write)
        : onTrimmed();
    write();
    world.until("the entries are read back", () => isRead);
    wasCut = world.cutPower("a", step, (done) => {
      onTrimmed = done;
    });
    expect(world.values("a", "sick")).toEqual(upTo(12));
  }
});

test("unreadable entries of a failed group cause a warning with the size, and are read again later", () => {
  const world = withFailedGroup();
  const [oldest] = segmentsOf(world);
  const disk = world.at("a").virtualDisk;
  disk.before = (kind, path) => (kind === "read" && path === oldest ? "EIO" : null);
  for (const value of upTo(25)) world.write("a", "well", value, LARGE);
  expect(world.warnings("a")).toMatch(/grown to \d\.\d MiB .* group "sick" cannot be read .* restart this host/);
  disk.before = null;
  for (const value of upTo(40)) world.write("a", "well", value, LARGE);
  expect(segmentsOf(world)).not.toContain(oldest);
});

test.each([
  ["ENOENT", 1],
  ["OTHER", 0],
] as const)("after %s from its snapshot file, a leader takes %d new snapshots, and its follower catches up", (code, expected) => {
  const world = new RecoveryWorld("ab");
  world.fill("a", "g", 12, ["a"]);
  world.run(1000);
  const [node, disk] = [world.node("a", "g"), world.at("a").virtualDisk];
  const taken = node.counts.snapshotsTaken;
  const files = disk.paths.filter((path) => path.endsWith(".snapshot"));
  Object.assign(node.options, { snapshotLogEntries: 1000 });
  const until = code === "ENOENT" ? Number.POSITIVE_INFINITY : world.now + 3;
  disk.before = (kind, path) => (kind === "open" && files.includes(path) && world.now < until ? code : null);
  const warnings: string[] = [];
  world.listen(node, (event) => event.type === "warning" && warnings.push(event.message));
  world.changeGroup("a", "g", { add: "b" });
  expect(warnings).toEqual([expect.stringContaining(code === "ENOENT" ? "is missing" : "cannot be read")]);
  expect(world.values("b", "g")).toEqual(upTo(12));
  expect(node.counts.snapshotsTaken - taken).toBe(expected);
});

test("a snapshot that cannot be written is released", () => {
  const world = new RecoveryWorld("a");
  world.fill("a", "g", 1);
  let released = 0;
  const iterator = { next: () => ({ value: Uint8Array.of(1) }), return: () => ({ done: true, value: ++released }) };
  Object.assign(world.node("a", "g").running?.runner.machine ?? {}, { snapshot: () => ({ [Symbol.iterator]: () => iterator }) });
  world.at("a").virtualDisk.faults.full = true;
  expect(() => world.finish(world.localBackup("a", "g"))).toThrow("ENOSPC");
  expect(released).toBe(1);
});
