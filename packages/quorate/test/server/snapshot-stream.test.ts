/** A backup on its way to a client that does not read it. */

import { expect, test } from "vitest";
import type { Backend } from "../../src/api/backend.js";
import { SnapshotService } from "../../src/api/maintenance/snapshot.js";
import { IN_PROCESS } from "../../src/transport/context.js";
import type { GrpcError } from "../../src/transport/grpc/status.js";

/** What the stream uses of a node: a backup without end, and whether its file is still held. */
function play(): { readonly backend: Backend; readonly letGo: Promise<void> } {
  let release = (): void => {};
  const letGo = new Promise<void>((resolve) => {
    release = resolve;
  });
  async function* backup(): AsyncGenerator<Uint8Array> {
    try {
      for (;;) yield new Uint8Array(1000);
    } finally {
      release();
    }
  }
  return { backend: { node: { backup }, clusterId: 1n, memberId: 1n, term: 1 } as unknown as Backend, letGo };
}

test("the snapshot is not kept on disk for ever for a client that has stopped reading", { timeout: 10_000 }, async () => {
  const { backend, letGo } = play();
  let pieces = 0;
  const failures: GrpcError[] = [];
  const call = {
    context: { path: "", caller: IN_PROCESS, metadata: {}, timeoutMs: null },
    send: () => {
      pieces += 1;
      return false;
    },
    end: () => {},
    fail: (error: GrpcError) => void failures.push(error),
    pause: () => {},
    resume: () => {},
  };
  new SnapshotService("quorate", 50).open(call, backend).message(new Uint8Array(0));
  await letGo;
  expect(pieces).toBe(1);
  expect(failures.map(({ message }) => message)).toEqual(["quorate: the backup was not read for 0.05 seconds; take it again"]);
});
