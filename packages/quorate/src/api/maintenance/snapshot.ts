/**
 * etcdserverpb.Maintenance/Snapshot: a backup of this cluster as a stream. The file has Quorate's format (for `quorate restore`),
 * not that of an etcd database.
 */
import { SnapshotResponseSchema } from "../../protocol/gen/maintenance_pb.js";
import { encode } from "../../protocol/rpc.js";
import type { StreamCall, StreamListener } from "../../transport/grpc/router.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";
import type { Backend } from "../backend.js";
import { describedError } from "../errors.js";
import { headerAt } from "../header.js";

/** A client that reads nothing for this long is disconnected, because its backup keeps an old snapshot file on disk. */
const STALL_LIMIT_MS = 300_000;

export function snapshotStream(call: StreamCall, backend: Backend, stallLimitMs = STALL_LIMIT_MS): StreamListener {
  let continueSending: (() => void) | null = null;
  let ended = false;
  const release = (): void => {
    continueSending?.();
    continueSending = null;
  };
  const giveUp = (): void => {
    call.fail(
      new GrpcError(GrpcCode.ABORTED, `quorate: the backup was not read for ${stallLimitMs / 1000} seconds; take it again`),
    );
    ended = true;
    release();
  };
  const pump = async (): Promise<void> => {
    for await (const blob of backend.node.backup(new Date().toISOString())) {
      if (ended) return;
      if (call.send(encode(SnapshotResponseSchema, { header: headerAt(backend, 0), blob }))) continue;
      const stalled = setTimeout(giveUp, stallLimitMs);
      await new Promise<void>((resolve) => {
        continueSending = resolve;
        if (ended) release();
      });
      clearTimeout(stalled);
      if (ended) return;
    }
    call.end();
  };
  pump().catch((error: unknown) => call.fail(describedError(error)));
  return {
    message: () => {},
    halfClosed: () => {},
    drained: release,
    ended: () => {
      ended = true;
      release();
    },
  };
}
