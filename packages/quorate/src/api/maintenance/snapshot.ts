/** etcdserverpb.Maintenance/Snapshot: streams a backup for `quorate restore`, or a database that etcd can restore. */
import type { MessageInitShape } from "@bufbuild/protobuf";
import { SnapshotRequestSchema, SnapshotResponseSchema } from "../../protocol/gen/maintenance_pb.js";
import { encode } from "../../protocol/rpc.js";
import type { StreamCall, StreamListener } from "../../transport/grpc/router.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";
import type { Backend } from "../backend.js";
import { describedError } from "../errors.js";
import { headerAt } from "../header.js";
import { decodeRequest } from "../pipeline/decode-request.js";
import { API_VERSION } from "../version.js";
import { etcdSnapshotChunks } from "./etcd-snapshot.js";

export type SnapshotFormat = "quorate" | "etcd";

/** A client that reads nothing for this long is disconnected, because its stream keeps old data on disk or in memory. */
const STALL_LIMIT_MS = 300_000;
/** Each stream in etcd's format keeps the records of its state in memory, even after they are compacted. */
export const MAX_ETCD_STREAMS = 4;

type Responses = AsyncGenerator<MessageInitShape<typeof SnapshotResponseSchema>, void, undefined>;

export class SnapshotService {
  readonly #defaultFormat: SnapshotFormat;
  readonly #stallLimitMs: number;
  #etcdStreams = 0;

  constructor(defaultFormat: SnapshotFormat, stallLimitMs = STALL_LIMIT_MS) {
    this.#defaultFormat = defaultFormat;
    this.#stallLimitMs = stallLimitMs;
  }

  open(call: StreamCall, backend: Backend): StreamListener {
    return sending(call, (request) => this.#responses(backend, request), this.#stallLimitMs);
  }

  async *#responses(backend: Backend, request: Uint8Array): Responses {
    const { quorateFormat, quorateLocal: local } = decodeRequest(SnapshotRequestSchema, request);
    const format = quorateFormat === "" ? this.#defaultFormat : quorateFormat;
    if (format !== "quorate" && format !== "etcd")
      throw new GrpcError(GrpcCode.INVALID_ARGUMENT, 'quorate: the snapshot format must be "quorate" or "etcd"');
    if (format === "etcd") return yield* this.#etcdResponses(backend, quorateFormat === "");
    for await (const blob of backend.node.backup({ takenAt: new Date().toISOString(), local }))
      yield { header: headerAt(backend, 0), blob };
  }

  /** etcd's clients expect a snapshot even from a member without a leader, which is how they rescue its data. */
  async *#etcdResponses(backend: Backend, mayBeStale: boolean): Responses {
    if (this.#etcdStreams === MAX_ETCD_STREAMS)
      throw new GrpcError(
        GrpcCode.RESOURCE_EXHAUSTED,
        `quorate: this member is already sending ${MAX_ETCD_STREAMS} snapshots: wait for one to finish, or use another member`,
      );
    this.#etcdStreams += 1;
    try {
      // Loaded on first use, because most servers never need it.
      const { exportingToEtcd } = await import("../../store/etcd-snapshot/index.js");
      const consistency = mayBeStale && backend.status().leader === null ? "stale" : "linearizable";
      const { planning, revision } = await backend.node.read(
        (machine) => ({ planning: exportingToEtcd(machine), revision: machine.currentRevision }),
        { consistency },
      );
      for await (const { blob, remainingBytes } of etcdSnapshotChunks(planning))
        yield { header: headerAt(backend, revision), blob, remainingBytes: BigInt(remainingBytes), version: API_VERSION };
    } finally {
      this.#etcdStreams -= 1;
    }
  }
}

/** Sends the responses to the call's request as fast as the client reads them. */
function sending(call: StreamCall, respond: (request: Uint8Array) => Responses, stallLimitMs: number): StreamListener {
  let continueSending = (): void => undefined;
  let started = false;
  let ended = false;
  const end = (): void => {
    ended = true;
    continueSending();
  };
  const giveUp = (): void => {
    call.fail(
      new GrpcError(GrpcCode.ABORTED, `quorate: the backup was not read for ${stallLimitMs / 1000} seconds; take it again`),
    );
    end();
  };
  const pump = async (request: Uint8Array): Promise<void> => {
    for await (const response of respond(request)) {
      if (ended) return;
      if (call.send(encode(SnapshotResponseSchema, response))) continue;
      const stalled = setTimeout(giveUp, stallLimitMs);
      await new Promise<void>((resolve) => {
        continueSending = resolve;
        if (ended) resolve();
      });
      clearTimeout(stalled);
      if (ended) return;
    }
    call.end();
  };
  const start = (request: Uint8Array): void => {
    if (!started) pump(request).catch((error: unknown) => call.fail(describedError(error)));
    started = true;
  };
  return {
    message: start,
    halfClosed: () => start(new Uint8Array(0)),
    drained: () => continueSending(),
    ended: end,
  };
}
