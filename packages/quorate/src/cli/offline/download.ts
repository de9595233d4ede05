/** Streams a snapshot from a running server. */
import type { SnapshotFormat } from "../../api/index.js";
import { CallError, normalizeAddress } from "../../client/index.js";
import { Maintenance } from "../../protocol/gen/maintenance_pb.js";
import { isBoltFile } from "../../store/etcd-snapshot/index.js";
import { describeCallFailure } from "../calls/call-failure.js";
import { openMember } from "../calls/channels.js";
import { CommandFailure } from "../failure.js";
import type { Progress } from "./progress.js";
import type { Source } from "./shared-options.js";

/** How long to wait for the next chunk. The server may have to take a snapshot first. */
const SILENCE_MS = 60_000;

export interface Chunk {
  readonly blob: Uint8Array;
  readonly remainingBytes: number;
}

export interface Download {
  readonly endpoint: string;
  /** etcd and older versions of Quorate send their own format, whichever was requested. */
  readonly format: SnapshotFormat;
  readonly chunks: AsyncIterable<Chunk>;
}

/** Tries the source's servers in order, until `save` has received a whole snapshot from one. `product` names the output. */
export async function download<T>(
  { source, endpoints, ...connection }: Source,
  wanted: { readonly format: SnapshotFormat; readonly product: string },
  progress: Progress,
  save: (download: Download) => Promise<T>,
): Promise<T> {
  const failures: string[] = [];
  for (const endpoint of endpoints ?? [normalizeAddress(source, connection.tls !== undefined)]) {
    try {
      using member = await progress.unlessInterrupted(openMember(connection, endpoint, SILENCE_MS));
      const responses = member.stream(Maintenance.method.snapshot, { quorateFormat: wanted.format });
      const first = await progress.unlessInterrupted(responses.next());
      const chunks = async function* (): AsyncGenerator<Chunk> {
        for (let next = first; next.done !== true; next = await progress.unlessInterrupted(responses.next()))
          yield { blob: next.value.blob, remainingBytes: Number(next.value.remainingBytes) };
      };
      const format = first.done !== true && isBoltFile(first.value.blob) ? "etcd" : "quorate";
      return await save({ endpoint, format, chunks: chunks() });
    } catch (error) {
      if (!(error instanceof CallError)) throw error;
      failures.push(`${endpoint}: ${describeCallFailure(error)}`);
    }
  }
  throw new CommandFailure(`${failures.join("; ")}; no ${wanted.product} was written`);
}

export async function* blobsOf(chunks: AsyncIterable<Chunk>): AsyncGenerator<Uint8Array> {
  for await (const { blob } of chunks) if (blob.length > 0) yield Uint8Array.from(blob);
}
