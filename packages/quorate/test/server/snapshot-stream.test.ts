/** Maintenance/Snapshot: its formats, and clients that do not read it. */

import { setImmediate } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import type { Backend } from "../../src/api/backend.js";
import { MAX_ETCD_STREAMS, SnapshotService } from "../../src/api/maintenance/snapshot.js";
import { MemberClient } from "../../src/cli/calls/member-client.js";
import { Maintenance } from "../../src/protocol/gen/maintenance_pb.js";
import { isBoltFile } from "../../src/store/etcd-snapshot/index.js";
import { KvMachine } from "../../src/store/index.js";
import { IN_PROCESS } from "../../src/transport/context.js";
import type { StreamCall, StreamListener } from "../../src/transport/grpc/router.js";
import type { GrpcError } from "../../src/transport/grpc/status.js";
import { openSingle } from "./single.js";

/** A mock backend with an endless backup, and a promise that resolves when the backup is released. */
function fakeBackend(): { readonly backend: Backend; readonly released: Promise<void> } {
  let release = (): void => {};
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  async function* backup(): AsyncGenerator<Uint8Array> {
    try {
      for (;;) yield new Uint8Array(1000);
    } finally {
      release();
    }
  }
  return { backend: { node: { backup }, clusterId: 1n, memberId: 1n, term: 1 } as unknown as Backend, released };
}

test("the snapshot is eventually released if the client stops reading", async () => {
  const { backend, released } = fakeBackend();
  let chunks = 0;
  const failures: GrpcError[] = [];
  const call = {
    context: { path: "", caller: IN_PROCESS, metadata: {}, timeoutMs: null },
    send: () => {
      chunks += 1;
      return false;
    },
    end: () => {},
    fail: (error: GrpcError) => void failures.push(error),
    pause: () => {},
    resume: () => {},
  };
  new SnapshotService("quorate", 50).open(call, backend).message(new Uint8Array(0));
  await released;
  expect(chunks).toBe(1);
  expect(failures.map(({ message }) => message)).toEqual(["quorate: the backup was not read for 0.05 seconds; take it again"]);
});

/** The file that a server sends for a request. */
async function snapshotOf(port: number, quorateFormat: string): Promise<Buffer> {
  using member = await MemberClient.open(`127.0.0.1:${port}`, { timeoutMs: 60_000, credentials: null });
  const blobs: Buffer[] = [];
  for await (const { blob } of member.stream(Maintenance.method.snapshot, { quorateFormat })) blobs.push(Buffer.from(blob));
  return Buffer.concat(blobs);
}

test.each(["quorate", "etcd"] as const)(
  "a server with the default format %s sends either format on request",
  async (snapshotFormat) => {
    const single = await openSingle(true, { snapshotFormat });
    onTestFinished(single.close);
    const formatOf = async (requested: string): Promise<string> => {
      const file = await snapshotOf(single.port, requested);
      return isBoltFile(file) ? "etcd" : file.includes("QuorateBackup") ? "quorate" : "neither";
    };
    expect([await formatOf(""), await formatOf("quorate"), await formatOf("etcd")]).toEqual([snapshotFormat, "quorate", "etcd"]);
    await expect(formatOf("zip")).rejects.toThrow("the snapshot format must be");
  },
);

test("a member sends a limited number of snapshots in etcd's format at once", async () => {
  const service = new SnapshotService("etcd");
  const read = async (query: (machine: KvMachine) => unknown): Promise<unknown> => query(new KvMachine());
  const backend = {
    clusterId: 1n,
    memberId: 1n,
    term: 1,
    node: { read },
    status: () => ({ leader: null }),
  } as unknown as Backend;
  const open = (): Promise<StreamListener> =>
    new Promise((resolve, fail) => {
      const send = (): boolean => {
        resolve(listener);
        return false;
      };
      const listener = service.open({ send, fail } as unknown as StreamCall, backend);
      listener.message(new Uint8Array(0));
    });
  const streams = await Promise.all(Array.from({ length: MAX_ETCD_STREAMS }, open));
  await expect(open()).rejects.toThrow("already sending 4 snapshots");
  for (const stream of streams) stream.ended();
  await setImmediate();
  (await open()).ended();
});
