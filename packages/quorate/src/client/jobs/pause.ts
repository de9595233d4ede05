/** `store.pauseJob` and `store.resumeJob`. Every claim compares the key of the pause, so none succeeds once the pause is stored. */
import { isOlderThan, JobKey, pauseAfter, putOp, whyPauseCannotChange } from "../../protocol/index.js";
import { timestamp } from "../basics/clock.js";
import { StoreError } from "../basics/errors.js";
import type { RequestOptions } from "../calls/calls.js";
import { txn } from "../data/kv.js";
import type { JobContext } from "./context.js";
import { jobKey, jsonBytes, readJob } from "./records.js";

/** Resolves with whether anything has changed. */
export async function setPaused(context: JobContext, name: string, isPaused: boolean, options: RequestOptions): Promise<boolean> {
  const { calls } = context;
  const key = jobKey(name, JobKey.pause);
  await context.presence.untilAnnounced(options);
  for (;;) {
    const { header, job } = await readJob(calls, name, false, options);
    const refusal = whyPauseCannotChange(name, job, isPaused);
    if (refusal !== null) throw new StoreError("refused", refusal);
    const pause = pauseAfter(job?.pause ?? null, isPaused, timestamp(calls.clock));
    if (pause === null) return false;
    const request = {
      compare: [isOlderThan(key, new Uint8Array(0), header.revision)],
      success: [putOp({ key, value: jsonBytes(pause) })],
    };
    if ((await txn(calls, request, "write", options)).response.succeeded) return true;
  }
}
