/**
 * etcdserverpb.Maintenance/HashKV and Hash: a number to compare the histories of members or clusters. Each member answers for its
 * own store.
 *
 * Source: etcd's rpc.proto, for the field numbers.
 */

import { VARINT, WireWriter } from "../../protocol/index.js";
import type { HistoryHash } from "../../store/index.js";
import type { CallContext, Method } from "../../transport/grpc/router.js";
import { type Backend, faultError } from "../backend.js";
import { readFields } from "../cluster/messages.js";
import { writeHeader } from "../header.js";
import { deadlineOf, read } from "../kv.js";

export function hashRoutes(backendNow: () => Backend): readonly (readonly [string, Method])[] {
  return [
    ["/etcdserverpb.Maintenance/HashKV", { kind: "unary", handle: (request, context) => hashKv(backendNow(), request, context) }],
    ["/etcdserverpb.Maintenance/Hash", { kind: "unary", handle: (_request, context) => hash(backendNow(), context) }],
  ];
}

async function hashKv(backend: Backend, request: Uint8Array, context: CallContext): Promise<Uint8Array> {
  let revision = 0;
  readFields(request, (tag, reader) => {
    if (tag !== 8 + VARINT) return false;
    revision = reader.int64();
    return true;
  });
  const found = await hashed(backend, revision, context);
  const writer = begin(backend, found);
  writer.int64Field(3, found.compactedRevision);
  writer.int64Field(4, found.revision);
  return writer.finish();
}

/**
 * etcd hashes its whole database, including the members, so no two clusters have the same hash. This is the hash of the history.
 */
async function hash(backend: Backend, context: CallContext): Promise<Uint8Array> {
  return begin(backend, await hashed(backend, 0, context)).finish();
}

async function hashed(backend: Backend, revision: number, context: CallContext): Promise<HistoryHash> {
  const deadline = deadlineOf(context);
  const steps = await read(backend, context, true, (machine) => machine.hashingHistory(revision));
  const found = await backend.longReads.finish(steps, deadline);
  if ("code" in found) throw faultError(found);
  return found;
}

function begin(backend: Backend, found: HistoryHash): WireWriter {
  const writer = new WireWriter(64);
  writeHeader(writer, backend, found.currentRevision, backend.term);
  writer.int64Field(2, found.hash);
  return writer;
}
