/** `store.removeJob`. */
import { Lease as LeaseService } from "../../protocol/gen/lease_pb.js";
import {
  deleteOp,
  isOlderThan,
  JOBS_PREFIX,
  JobKey,
  type JobRecord,
  putOp,
  type RequestOp,
  type StoredJob,
} from "../../protocol/index.js";
import { StoreError } from "../basics/errors.js";
import type { Calls, RequestOptions } from "../calls/calls.js";
import { rangeOf } from "../data/keys.js";
import { txn } from "../data/kv.js";
import { MAX_SKEW_MS } from "./claimed-ticks.js";
import type { JobContext } from "./context.js";
import { PRESENCE_TTL_MS } from "./presence.js";
import { jobKey, jsonBytes, readJob } from "./records.js";

const MAX_KEEP_MS = 366 * 24 * 3_600_000;

export async function removeJob(context: JobContext, name: string, options: RequestOptions): Promise<boolean> {
  const { calls } = context;
  const history = rangeOf({ prefix: JOBS_PREFIX + name + JobKey.history });
  const processes = rangeOf({ prefix: JOBS_PREFIX + name + JobKey.process });
  await context.presence.untilAnnounced(options);
  for (;;) {
    const { header, job } = await readJob(calls, name, false, options);
    if (job === null) return false;
    checkRetired(job);
    const compare = [{ key: jobKey(name), rangeEnd: new Uint8Array(0) }, processes].map(({ key, rangeEnd }) =>
      isOlderThan(key, rangeEnd, header.revision),
    );
    // Other jobs may have names that continue this one, so the whole prefix cannot be deleted.
    const success = [
      ...(job.record === null ? [] : [await retireRecord(calls, name, job.record, options)]),
      deleteOp({ key: jobKey(name, JobKey.schedule) }),
      deleteOp({ key: jobKey(name, JobKey.totals) }),
      deleteOp({ key: jobKey(name, JobKey.pause) }),
      deleteOp(history),
    ];
    if ((await txn(calls, { compare, success }, "write", options)).response.succeeded) return true;
  }
}

function checkRetired({ name, record, processes }: StoredJob): void {
  if (record?.state === "running")
    throw new StoreError("refused", `job "${name}" is running in ${record.runner}: stop it there before you remove it`);
  if (processes.length === 0) return;
  const where = `${processes[0]?.runner}${processes.length > 1 ? ` and ${processes.length - 1} more` : ""}`;
  const remedy = `stop it in every process first, or wait ${PRESENCE_TTL_MS / 1000} seconds if a process has died`;
  throw new StoreError("refused", `job "${name}" is still scheduled in ${where}: ${remedy}`);
}

/**
 * A process that is partitioned, paused or of release 0.3.0 may have scheduled the job without being listed. Until the next tick,
 * it could still claim the last one, so the record stays until then, and expires with a lease.
 */
async function retireRecord(calls: Calls, name: string, record: JobRecord, options: RequestOptions): Promise<RequestOp> {
  const key = jobKey(name);
  const keepMs = Date.parse(record.nextTick ?? record.tick) + MAX_SKEW_MS - calls.clock.wallMs();
  if (!(keepMs > 0)) return deleteOp({ key });
  const TTL = BigInt(Math.ceil(Math.min(keepMs, MAX_KEEP_MS) / 1000));
  const { ID: lease } = await calls.rpc(LeaseService.method.leaseGrant, { TTL, quorateRealTime: true }, "repeatable", options);
  return putOp({ key, value: jsonBytes({ ...record, error: undefined, retryAt: undefined, removed: true }), lease });
}
