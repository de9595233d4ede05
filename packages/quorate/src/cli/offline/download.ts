/** Streams a snapshot from a running server, store or node. */

import { RaftError } from "@quorate/raft/runtime";
import type { SnapshotFormat } from "../../api/index.js";
import { CallError, normalizeAddress } from "../../client/index.js";
import { Maintenance } from "../../protocol/gen/maintenance_pb.js";
import { isBoltFile } from "../../store/etcd-snapshot/index.js";
import { describeCallFailure } from "../calls/call-failure.js";
import { openMember } from "../calls/channels.js";
import { NodeClient } from "../calls/node-client.js";
import { CommandFailure } from "../failure.js";
import type { ProgressDisplay } from "./progress.js";
import type { Source } from "./shared-options.js";

/** How long to wait for the next chunk. The server may have to take a snapshot first. */
const SILENCE_MS = 60_000;
const LOCATE_MS = 10_000;

export interface Chunk {
  readonly blob: Uint8Array;
  readonly remainingBytes: number;
}

export interface Download {
  readonly endpoint: string;
  /** etcd sends its own format, whichever was requested. */
  readonly format: SnapshotFormat;
  readonly chunks: AsyncIterable<Chunk>;
}

/** Tries the source's servers in order, until `save` has received a whole snapshot from one. `product` names the output. */
export async function download<T>(
  { source, endpoints, ...connection }: Source,
  wanted: { readonly format: SnapshotFormat; readonly product: string; readonly local?: boolean },
  progress: ProgressDisplay,
  save: (download: Download) => Promise<T>,
): Promise<T> {
  const { local = false } = wanted;
  const failures: string[] = [];
  for (const endpoint of endpoints ?? [normalizeAddress(source, connection.tls !== undefined)]) {
    try {
      // A node has only Quorate's format. For any other, `openMember` reports the custom state machine.
      const node = wanted.format === "quorate" ? await progress.unlessInterrupted(NodeClient.find(connection, "grpc")) : null;
      // Only a member whose removal is not committed has a local backup, and the host checks that itself.
      const location =
        node === null || local ? null : await progress.unlessInterrupted(node.whereElse(LOCATE_MS).catch(nullIfNoGroup));
      if (location !== null) {
        failures.push(`${endpoint}: ${location}`);
        continue;
      }
      if (node !== null)
        return await save({ endpoint, format: "quorate", chunks: chunksOf(node.backup(local, SILENCE_MS), progress) });
      using member = await progress.unlessInterrupted(openMember(connection, endpoint, SILENCE_MS));
      const responses = member.stream(Maintenance.method.snapshot, { quorateFormat: wanted.format, quorateLocal: local });
      const first = await progress.unlessInterrupted(responses.next());
      const chunks = async function* (): AsyncGenerator<Chunk> {
        for (let next = first; next.done !== true; next = await progress.unlessInterrupted(responses.next()))
          yield { blob: next.value.blob, remainingBytes: Number(next.value.remainingBytes) };
      };
      const format = first.done !== true && isBoltFile(first.value.blob) ? "etcd" : "quorate";
      return await save({ endpoint, format, chunks: chunks() });
    } catch (error) {
      if (!(error instanceof CallError || error instanceof RaftError)) throw error;
      const doubt = connection.group === undefined ? "if the cluster" : "if the group";
      const hint = error.code === "timeout" ? ` (${doubt} has lost its quorum, pass --local)` : "";
      failures.push(`${endpoint}: ${describeCallFailure(error)}${hint}`);
    }
  }
  throw new CommandFailure(`${failures.join("; ")}; no ${wanted.product} was written`);
}

/** An object has no status, but can be backed up. For any other name, the backup itself reports the mistake. */
function nullIfNoGroup(error: unknown): null {
  if (error instanceof RaftError && error.code === "invalidArgument") return null;
  throw error;
}

async function* chunksOf(blobs: AsyncIterator<Uint8Array>, progress: ProgressDisplay): AsyncGenerator<Chunk> {
  for (;;) {
    const next = await progress.unlessInterrupted(blobs.next());
    if (next.done === true) return;
    yield { blob: next.value, remainingBytes: 0 };
  }
}

export async function* blobsOf(chunks: AsyncIterable<Chunk>): AsyncGenerator<Uint8Array> {
  for await (const { blob } of chunks) if (blob.length > 0) yield Uint8Array.from(blob);
}
