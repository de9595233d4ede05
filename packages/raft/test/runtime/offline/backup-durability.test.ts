/** A backup that is reported as written must survive a power loss, so its name must be durable as well as its content. */
import { describe, expect, test } from "vitest";
import { backUpDirectory } from "../../../src/runtime/offline/backup.js";
import type { DiskCallback } from "../../../src/runtime/ports.js";
import { runSync } from "../../sim/crash-points/run-sync.js";
import { BytesDisk } from "../log/bytes-disk.js";
import { pastOf } from "../log/virtual-cluster.js";

class DiskWithLinks extends BytesDisk {
  link(from: string, to: string, callback: DiskCallback): void {
    this.files.set(to, this.bytesOf(from));
    callback(null);
  }
}

function backUp(target: BytesDisk, path: string): void {
  const { disk } = pastOf(3);
  runSync(() => backUpDirectory(disk, target, path, { takenAt: "now", uncommitted: true }));
}

describe.each([
  ["a hard link", DiskWithLinks],
  ["a rename", BytesDisk],
])("a backup that is published by %s", (_method, TargetDisk) => {
  test.each([
    ["backup", ""],
    ["backups/daily/backup", "backups/daily"],
  ])("as %s has its directory synced once it has that name", (path, directory) => {
    const target = new TargetDisk();
    let durableNames: readonly string[] = [];
    target.before = (operation) => {
      if (operation.kind === "syncDirectory" && operation.path === directory) durableNames = [...target.files.keys()];
      return null;
    };
    backUp(target, path);
    expect(durableNames).toEqual([path]);
  });

  test("fails if its directory cannot be synced", () => {
    const target = new TargetDisk();
    target.before = ({ kind }) => (kind === "syncDirectory" ? "EIO" : null);
    expect(() => backUp(target, "backup")).toThrow(expect.objectContaining({ code: "EIO" }));
  });
});
