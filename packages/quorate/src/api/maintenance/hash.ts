/**
 * etcdserverpb.Maintenance/HashKV and Hash: a checksum for comparing the histories of members or clusters. Each member hashes its
 * own store.
 */
import type { MessageInitShape } from "@bufbuild/protobuf";
import type { HashKVRequest, HashKVResponseSchema, HashResponseSchema } from "../../protocol/gen/maintenance_pb.js";
import type { HistoryHash } from "../../store/index.js";
import type { CallContext } from "../../transport/context.js";
import type { Backend } from "../backend.js";
import { faultError } from "../errors.js";
import { headerAt } from "../header.js";
import { clampedNumber } from "../pipeline/decode-request.js";
import { deadlineOf, read } from "../store-access.js";

export async function hashKv(
  backend: Backend,
  { revision }: HashKVRequest,
  context: CallContext,
): Promise<MessageInitShape<typeof HashKVResponseSchema>> {
  const found = await hashed(backend, clampedNumber(revision), context);
  return {
    header: headerAt(backend, found.currentRevision),
    hash: found.hash,
    compactRevision: BigInt(found.compactedRevision),
    hashRevision: BigInt(found.revision),
  };
}

/** Hashes only the history. etcd hashes its whole database, including the members, so its clusters never have the same hash. */
export async function hash(backend: Backend, context: CallContext): Promise<MessageInitShape<typeof HashResponseSchema>> {
  const found = await hashed(backend, 0, context);
  return { header: headerAt(backend, found.currentRevision), hash: found.hash };
}

async function hashed(backend: Backend, revision: number, context: CallContext): Promise<HistoryHash> {
  const deadline = deadlineOf(context);
  const steps = await read(backend, context, true, (machine) => machine.hashingHistory(revision));
  const found = await backend.longReads.finish(steps, deadline);
  if ("code" in found) throw faultError(found);
  return found;
}
