/** The simulation of the real client must catch each of these bugs without help from other tests. */
import { bugsIn, type Mutant, type NamedTest } from "../mutant.js";

/** The file's other tests check replay and scenario coverage, so their failure would not show that a bug was detected. */
const TEST: NamedTest = { file: "sim/client", test: "keeps its promises" };

export const CLIENT_SIMULATION: readonly Mutant[] = [
  ...bugsIn("packages/quorate/src/client/coordination/work.ts", TEST, [
    {
      id: "CM01",
      title: "a function whose signal was aborted counts as finished",
      find: 'else signal.addEventListener("abort", () => this.notify(signal.reason));',
      replace: "",
    },
    {
      id: "CM02",
      title: "a function that accesses an already aborted signal does not count as interrupted",
      find: "if (signal.aborted) this.notify(signal.reason);",
      replace: "if (signal.aborted) return signal;",
    },
    {
      id: "CM03",
      title: "a function that accesses `lost` does not count as interrupted when that signal is aborted",
      find: "return this.#take(this.#lostSignal());",
      replace: "return this.#lostSignal();",
    },
    {
      id: "CM04",
      title: "a function that never accessed its signal counts as interrupted",
      find: '    this.#phase = "running";\n',
      replace: '    this.#phase = "running";\n    this.takeSignal();\n',
    },
    {
      id: "CM05",
      title: "a function does not count as interrupted when its check() throws",
      find: "this.notify(reason);\n      throw reason;",
      replace: "throw reason;",
    },
    {
      id: "CM06",
      title: "check() throws after job.stop() or the abort of a signal option",
      find: "      this.claim.check();\n",
      replace: "      this.claim.check();\n      this.#request?.throwIfAborted();\n",
    },
    {
      id: "CM07",
      title: "check() passes after a loss",
      find: "      this.claim.check();\n",
      replace: "",
    },
    {
      id: "CM09",
      title: "the caller of a nested lock without a function does not count as interrupted when that lock is stopped",
      find: 'if (this.#phase === "held") this.#notifyCaller(reason);',
      replace: "",
    },
    {
      id: "CM10",
      title: "the interruption of a nested function does not propagate to its caller",
      find: 'if (end.is === "interrupted") this.#notifyCaller(end.reason);',
      replace: "",
    },
    {
      id: "CM11",
      title: "a once is marked as completed although its enclosing function was told to stop",
      find: "...once.inherited.map(({ reason }) => reason), ",
      replace: "",
    },
    {
      id: "CM12",
      title: "an interrupted function's outcome is not `executed`",
      find: 'withOutcome(end.reason, "executed")',
      replace: 'withOutcome(end.reason, "unknown")',
    },
    {
      id: "CM13",
      title: "a function that outlasts the drain counts as finished",
      find: "if (closing.aborted) this.notify(drain.signal.reason);",
      replace: "void [closing, drain];",
    },
    {
      id: "CM14",
      title: "markFinished() has no effect",
      find: "this.#isMarkedFinished = true;",
      replace: "",
    },
    {
      id: "CM15",
      title: "every error after a stop counts as an interruption",
      find: "isStopped && isCausedBy(settled.error, stops)",
      replace: "isStopped || isCausedBy(undefined, stops)",
    },
    {
      id: "CM16",
      title: "an AbortError counts as an interruption without a stop",
      find: "!(isStopped && isCausedBy(settled.error, stops))",
      replace: "!isCausedBy(settled.error, stops)",
    },
    {
      id: "CM17",
      title: "an error that the stop has caused counts as a failure",
      find: "isCausedBy(cause, stops, depth + 1)",
      replace: "cause === null",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/store.ts", TEST, [
    {
      id: "CM18",
      title: "a function does not count as interrupted when close() ends its watch",
      find: "return callers.endedByClose(calls.drain.signal.reason);",
      replace: "return callers.endedByClose(calls.drain.signal.reason, null);",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/lead.ts", TEST, [
    {
      id: "CM19",
      title: "a function does not count as interrupted when close() ends its campaign",
      find: "await context.callers.endedByClose(error);",
      replace: "",
    },
    {
      id: "CM20",
      title: "lead returns the function's result although leadership was lost",
      find: "work.claim.isOver || (isClosing",
      replace: "(isClosing",
    },
    {
      id: "CM21",
      title: "lead discards a result that was finished during a drain",
      find: '(isClosing && end.is !== "finished")',
      replace: "isClosing",
    },
    {
      id: "CM22",
      title: "lead returns the result of a function that close() has interrupted",
      find: "throw end.reason;",
      replace: 'if ("result" in end) return end;',
    },
    {
      id: "CM23",
      title: "lead rejects with the function's error after its signal option was aborted",
      find: "if (signal?.aborted === true) return null;",
      replace: "void signal;",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/lock.ts", TEST, [
    {
      id: "CM24",
      title: "a lock call resolves although the lock was lost while its function ran",
      find: '"result" in end && work.claim.isOver',
      replace: '"result" in end && work.claim.token < 0',
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/callers.ts", TEST, [
    {
      id: "CM08",
      title: "a function does not count as interrupted when close() rejects its call",
      find: 'if (hasCode(error, "closed")) await this.endedByClose(error, caller);',
      replace: 'if (hasCode(error, "closed")) await this.endedByClose(error, null);',
    },
    {
      id: "CM63",
      title: "close refuses the calls of a running once",
      find: "caller.enclosingGraces().length === 0",
      replace: "caller.enclosingGraces().length >= 0",
    },
    {
      id: "CM64",
      title: "a refusal does not yield to the event loop",
      find: "await nextTurn(this.#calls.clock);",
      replace: "void nextTurn;",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/once.ts", TEST, [
    {
      id: "CM25",
      title: "an interrupted once is marked as completed",
      find: "    work.resultOf(end);\n",
      replace: '    if ("error" in end) work.resultOf(end);\n',
    },
    {
      id: "CM27",
      title: "once is not recorded after its lease has expired",
      find: "    work.resultOf(end);\n",
      replace: "    work.resultOf(end);\n    work.claim.check();\n",
    },
    {
      id: "CM65",
      title: "a result is discarded without a warning",
      find: "warnAboutStop(calls, name, end);",
      replace: "void warnAboutStop;",
    },
    {
      id: "CM91",
      title: "a once starts although a shutdown has arrived while it acquired its lock",
      find: " && (caller?.refusalOfOnce() ?? null) === null",
      replace: "",
    },
    {
      id: "CM92",
      title: "once waits out an outage although its signal option is aborted",
      find: "if (signal === undefined) return await cleanedUp",
      replace: "if (signal === undefined || FINISH_MS > 0) return await cleanedUp",
      caughtBy: { file: "client/once", test: "ends the wait for an outage" },
    },
    {
      id: "CM68",
      title: "once does not wait for its record when its signal option is aborted after the function returns",
      find: "calls.waitFor(cleanedUp, FINISH_MS)",
      replace: "calls.waitFor(Promise.resolve(), FINISH_MS)",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/once-attempt.ts", TEST, [
    {
      id: "CM26",
      title: "once is marked as completed after a later attempt has started",
      find: "txnRequest({ compare: [hasValue(this.#key, this.#id)]",
      replace: "txnRequest({ compare: []",
    },
    {
      id: "CM28",
      title: "once runs again for a caller that has waited",
      find: "compare: [wasCreatedAt(this.#marker, 0)]",
      replace: "compare: []",
    },
    {
      id: "CM70",
      title: "starting an uncontended once takes a commit of its own",
      find: "if (this.#startedBy === claim) return true;",
      replace: "",
    },
    {
      id: "CM71",
      title: "releasing the lock of a once takes a commit of its own",
      find: ', { kind: "txn", request: claim.withdrawal } as const]',
      replace: "]",
    },
    {
      id: "CM72",
      title: "a once's record never uses a shared lease that is already available",
      find: "keepSeconds === null ? null : expiring.takeShared(keepSeconds)",
      replace: "keepSeconds === null || keepSeconds > 0 ? null : expiring.takeShared(keepSeconds)",
    },
    {
      id: "CM93",
      title: "once() does not retry recording its result when the first write, which uses a lease, fails",
      find: "options).catch(() => null);",
      replace: "options);",
    },
    {
      id: "CM73",
      title: "a record with keepMs gets no lease",
      find: "keepSeconds === null || hasLease",
      replace: "keepSeconds === null || hasLease || keepSeconds < 20",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/record-expiry.ts", TEST, [
    {
      id: "CM69",
      title: "the step that attaches the lease recreates a deleted record",
      find: "compare: [hasValue(key, value)]",
      replace: "compare: []",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/work.ts", TEST, [
    {
      id: "CM75",
      title: "close aborts a function's signal while its nested once is running",
      find: "heldBack(drain.signal, this.#gracesBeforeClose)",
      replace: "heldBack(drain.signal, () => [])",
    },
    {
      id: "CM76",
      title: "job.stop() aborts a function's signal while its nested once is running",
      find: "this.#gracesBeforeClose() : this.#onces.graces;",
      replace: "this.#gracesBeforeClose() : [];",
    },
    {
      id: "CM77",
      title: "check() throws while a once is running inside its function",
      find: " && !delaysShutdown(this.#gracesBeforeClose())",
      replace: " && !delaysShutdown([])",
    },
    {
      id: "CM78",
      title: "a call that close has ended interrupts its caller while a nested once is running",
      find: "afterGraces(this.#nestedGraces, () => this.running?.notify(reason));",
      replace: "this.running?.notify(reason);",
    },
    {
      id: "CM79",
      title: "close interrupts a lock inside a running once",
      find: "this.#grace === null ? [...this.#callers.graces]",
      replace: "this.#grace === undefined ? [...this.#callers.graces]",
    },
    {
      id: "CM80",
      title: "an interrupted loop keeps calling once(), although the results are discarded",
      find: "stop.refusesOnce = true;",
      replace: "void stop;",
    },
    {
      id: "CM90",
      title: "a once starts although its caller is already being shut down",
      find: "isInsideOnce ? undefined : work.#shutdownOfSignal();",
      replace: "isInsideOnce || work.#request !== undefined ? undefined : work.#shutdownOfSignal();",
    },
    {
      id: "CM94",
      title: "close tells other work to stop while a once may obey its signal",
      find: "[...this.#callers.graces].filter(({ isActive }) => isActive)",
      replace: "[...this.enclosingGraces(), ...this.#nestedGraces()]",
    },
    {
      id: "CM95",
      title: "a once starts after its stopped caller has ended",
      find: "if (orphaned !== null) return orphaned;",
      replace: "void orphaned;",
    },
    {
      id: "CM96",
      title: "a job's run is aborted late when the leader's signal, passed as its signal option, is aborted",
      find: "request?.signal, this.#owner)",
      replace: "request?.signal, this.#owner && undefined)",
    },
    {
      id: "CM81",
      title: "a once is recorded although its signal option was aborted",
      find: "signal?.aborted === true ? [signal.reason as unknown]",
      replace: "signal?.aborted === true ? []",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/nested-onces.ts", TEST, [
    {
      id: "CM82",
      title: "the loss of a nested lock still interrupts later onces after that lock is released",
      find: "holder?.isReleased !== true",
      replace: "holder !== undefined",
    },
    {
      id: "CM83",
      title: "once() ignores the loss of a nested lock that has not been released yet",
      find: "holder?.isReleased !== true",
      replace: "holder === null",
    },
    {
      id: "CM84",
      title: "a once misses a stop that arrives while it runs",
      find: "inherited.push(stop);",
      replace: "void inherited;",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/grace.ts", TEST, [
    {
      id: "CM85",
      title: "the time that a shutdown waits for a once is deducted from the drain timeout",
      find: "this.#postponement ??= drain.postpone();",
      replace: "this.#postponement = undefined;",
    },
    {
      id: "CM86",
      title: "a once that starts inside another during a shutdown gets only the rest of its time",
      find: "this.#shutdownAtMs + drain.timeoutMs - nowMs",
      replace: "this.#shutdownAtMs + drain.timeoutMs / 2 - nowMs",
    },
    {
      id: "CM87",
      title: "a shutdown waits for a once without a limit",
      find: "Math.max(0, ms), this.end",
      replace: "100 * Math.max(0, ms), this.end",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/jobs/loop.ts", TEST, [
    {
      id: "CM88",
      title: "the scheduler loop forgets a change that arrives during its read",
      find: "const keys = await this.#claims.read();",
      replace: "const keys = await this.#claims.read();\n    this.#changedAt = 0;",
    },
    {
      id: "CM89",
      title: "the scheduler loop ignores the reset of a watch",
      find: "reset: () => this.wake()",
      replace: "reset: () => undefined",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/record-result.ts", TEST, [
    {
      id: "CM29",
      title: "recording a result is not retried during an outage",
      find: "const isLast = (isSuccess ? calls.closing : calls.drain.signal).aborted || calls.hasMemberFailed;",
      replace: "const isLast = true;",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/queue.ts", TEST, [
    {
      id: "CM30",
      title: "a function that waits for its own lock gets no warning",
      find: "suspects.length < this.permits",
      replace: "suspects.length <= this.permits",
    },
    {
      id: "CM31",
      title: "a caller that gives up leaves its key in the queue",
      find: "const released = claim.release();",
      replace: "const released = Promise.resolve();",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/semaphore.ts", TEST, [
    {
      id: "CM32",
      title: "a semaphore admits one holder too many",
      find: "keysBefore < this.permits",
      replace: "keysBefore <= this.permits",
    },
    {
      id: "CM33",
      title: "a waiter sleeps although a permit is free",
      find: "permits: this.permits, token",
      replace: "permits: this.permits - 1, token",
    },
  ]),
  ...bugsIn("packages/quorate/src/protocol/recipes/candidates.ts", TEST, [
    {
      id: "CM34",
      title: "a waiter takes the lock while an older candidate holds it",
      find: "if (before === undefined) return",
      replace: "if (before === undefined || token > 0) return",
    },
  ]),
  ...bugsIn("packages/quorate/src/protocol/recipes/entry.ts", TEST, [
    {
      id: "CM35",
      title: "a new candidate takes the lock immediately, although the queue is not empty",
      find: "kvs.every(",
      replace: "kvs.slice(1).every(",
    },
    {
      id: "CM36",
      title: "a token is not the revision of its key",
      find: "prevKv?.createRevision ?? revision",
      replace: "prevKv?.createRevision ?? revision + 1",
    },
  ]),
  ...bugsIn("packages/quorate/src/protocol/recipes/lease-request.ts", TEST, [
    {
      id: "CM37",
      title: "a holder relies on its lease for longer than the TTL",
      find: "ttlMs * (1 - EARLY)",
      replace: "ttlMs * (2 - EARLY)",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/jobs/run.ts", TEST, [
    {
      id: "CM38",
      title: "a run that has timed out is recorded as interrupted",
      find: 'hasCode(end.reason, "timeout")',
      replace: 'hasCode(end.reason, "conflict")',
    },
    {
      id: "CM39",
      title: "a run is not recorded after its lease has expired",
      find: "  const key = jobKey(job.name);\n",
      replace: "  const key = jobKey(job.name);\n  if (claim.isOver) return;\n",
    },
    {
      id: "CM40",
      title: "a late result replaces the record of a later attempt",
      find: "[isAtRevision(key, claim.token), hasValue(key, jsonBytes(record))]",
      replace: "[isAtRevision(key, claim.token), hasValue(key, jsonBytes(record))].slice(2)",
    },
    {
      id: "CM41",
      title: "a failed run causes an unhandled rejection",
      find: "job.reports.failed(ended, reason);",
      replace: "void Promise.reject(reason);",
    },
    {
      id: "CM42",
      title: "a shutdown uses up a retry",
      find: "isStopping: job.signal.aborted",
      replace: "isStopping: false",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/jobs/claims.ts", TEST, [
    {
      id: "CM43",
      title: "two processes claim the same attempt",
      find: "compare: [isAtRevision(key, keys.recordRevision), ",
      replace: "compare: [",
    },
    {
      id: "CM44",
      title: "a run that still holds its lease is treated as dead",
      find: 'isHeld ? "alive" : "dead"',
      replace: 'isHeld ? "dead" : "dead"',
    },
  ]),
  ...bugsIn("packages/quorate/src/client/jobs/scheduler.ts", TEST, [
    {
      id: "CM45",
      title: "a retry ignores the time that passes during a suspend",
      find: "Math.min(Date.parse(seen.record.retryAt) - now.wallMs, seen.retryBy - now.monotonicMs)",
      replace: "seen.retryBy - now.monotonicMs",
    },
    {
      id: "CM46",
      title: "a retry starts before its delay has passed",
      find: " && msToRetry(step) <= 0 ? claim(run)",
      replace: " ? claim(run)",
    },
    {
      id: "CM47",
      title: "a tick is skipped without a reason",
      find: "state.next = ticks.after(tick);",
      replace: "state.next = ticks.after(ticks.after(tick) ?? tick);",
    },
    {
      id: "CM48",
      title: "a tick that comes during a run is run afterward",
      find: 'if (pending.waitsFor === "retries") return pending;',
      replace: 'if (pending.waitsFor === "retries" || last.is === "own") return { tick, waitsFor: "retries" };',
    },
  ]),
  ...bugsIn("packages/quorate/src/client/jobs/attempts.ts", TEST, [
    {
      id: "CM49",
      title: "the last retry is dropped",
      find: "failures > retries",
      replace: "failures >= retries",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/jobs/history.ts", TEST, [
    {
      id: "CM50",
      title: "a result resets the counters of the other results",
      find: "{ ...totals.counts, [result]:",
      replace: "{ ...emptyTotals(ended, null).counts, [result]:",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/calls/write-session.ts", TEST, [
    {
      id: "CM51",
      title: "every session starts with the same sequence number",
      find: "randomInt(1, 2 ** 48)",
      replace: "randomInt(1, 2)",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/calls/calls.ts", TEST, [
    {
      id: "CM52",
      title: "a retried write is executed twice",
      find: "ticket.session.send(ticket.sequence,",
      replace: "ticket.session.send(ticket.session.begin(),",
    },
    {
      id: "CM54",
      title: "a cleanup call spins while the store closes during an outage",
      find: "this.closing.aborted ? this.clock.pause(",
      replace: "this.closing.aborted && pause < 0 ? this.clock.pause(",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/calls/retry-decision.ts", TEST, [
    {
      id: "CM53",
      title: "a write that may have been executed is reported as not executed",
      find: 'const isRejected = verdict.outcome === "not-executed";',
      replace: 'const isRejected = verdict.outcome !== "executed";',
    },
  ]),
  ...bugsIn("packages/quorate/src/client/data/watch/watch-stream.ts", TEST, [
    {
      id: "CM55",
      title: "a watch skips a revision when it starts or reconnects",
      find: "startRevision: watcher.nextRevision,",
      replace: "startRevision: watcher.nextRevision + 1,",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/data/watch/watcher.ts", TEST, [
    {
      id: "CM56",
      title: "a watch holds back its events until the next one",
      find: "events.at(-1)?.keyValue.modRevision ?? header.revision)",
      replace: "(events.at(-1)?.keyValue.modRevision ?? header.revision) - 1)",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/jobs/claims.ts", TEST, [
    {
      id: "CM57",
      title: "a claim that was decided before a pause succeeds during it",
      find: "isAtRevision(jobKey(name, JobKey.pause), keys.pauseRevision)",
      replace: "isAtRevision(key, keys.recordRevision)",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/jobs/loop.ts", TEST, [
    {
      id: "CM58",
      title: "a resume does not wake the job, so its retry is late",
      find: "this.#watch(JobKey.pause, active);",
      replace: "this.#watch(JobKey.record, active);",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/jobs/scheduler.ts", TEST, [
    {
      id: "CM59",
      title: "a tick that was due while the job was paused runs after the resume",
      find: "tick <= resumedAt && resumedAt <= wallMs",
      replace: "tick <= resumedAt && resumedAt <= wallMs && tick < 0",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/jobs/backfill.ts", TEST, [
    {
      id: "CM60",
      title: "a backfill continues after a failed run",
      find: 'if (run.state !== "succeeded") break;',
      replace: "",
    },
    {
      id: "CM97",
      title: "a backfill repeats a pending retry that has succeeded since it was read",
      find: "held === null ? undefined : read?.header.revision",
      replace: "held === null ? undefined : Number.MAX_SAFE_INTEGER - 1",
      caughtBy: { file: "client/job-standing", test: "between its read and its request" },
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/hand-offs.ts", TEST, [
    {
      id: "CM61",
      title: "the cached view of a queue admits one waiter too many",
      find: "    let rank = 0;",
      replace: "    let rank = -1;",
    },
    {
      id: "CM62",
      title: "the cached view of a queue is ordered by key instead of by creation revision",
      find: "a.createRevision - b.createRevision",
      replace: "Buffer.compare(a.key, b.key)",
    },
  ]),
];
