/**
 * etcdserverpb.Maintenance/Snapshot: a backup of this cluster as a stream. The file has Quorate's format (for `quorate restore`),
 * not that of an etcd database.
 */
import { WireWriter } from "../../protocol/index.js";
import type { StreamCall, StreamListener } from "../../transport/grpc/router.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";
import { type Backend, nodeError } from "../backend.js";
import { writeHeader } from "../header.js";

/** A client that reads nothing for this long is disconnected, because its file is kept on disk while newer ones are written. */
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
    for await (const piece of backend.node.backup(new Date().toISOString())) {
      if (ended) return;
      const writer = new WireWriter(64 + piece.length);
      writeHeader(writer, backend, 0, backend.term);
      writer.bytesField(3, piece);
      if (call.send(writer.finish())) continue;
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
  pump().catch((error: unknown) => {
    const known = nodeError(error);
    call.fail(known instanceof GrpcError ? known : new GrpcError(GrpcCode.INTERNAL, `etcdserver: ${String(error)}`));
  });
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
