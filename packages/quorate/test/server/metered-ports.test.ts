/** The wrappers that collect metrics must pass their arguments on to the underlying ports unchanged. */
import type { Disk, DiskFile, Ports } from "@quorate/raft/runtime";
import { expect, test } from "vitest";
import { meterPorts } from "../../src/server/metrics/metered-ports.js";

test("the metered disk allows background writes, and never lets a sync block the server's thread", () => {
  const given: Record<"write" | "sync", unknown[]> = { write: [], sync: [] };
  const file = {
    path: "log",
    write: (...all: Parameters<DiskFile["write"]>) => given.write.push(all[3]),
    sync: (...all: Parameters<DiskFile["sync"]>) => given.sync.push(all[1] ?? false),
  } as unknown as DiskFile;
  const disk = { open: (_path, _mode, done) => done(null, file) } as Partial<Disk> as Disk;
  const ports = meterPorts({ disk, transport: {} } as Ports, { peers: new Map(), synced: () => undefined });
  ports.disk.open("log", "write", (_error, metered) => {
    for (const hint of [true, false]) {
      metered?.write(0, new Uint8Array(1), () => undefined, hint);
      metered?.sync(() => undefined, hint);
    }
  });
  expect(given).toEqual({ write: [true, false], sync: [false, false] });
});
