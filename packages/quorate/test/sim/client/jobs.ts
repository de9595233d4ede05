/** Schedules a job with generated functions, and checks its records against docs/guides/jobs.md. */
import type { JobRun, ScheduleOptions } from "../../../src/client/index.js";
import type { JobPause, JobRecord } from "../../../src/protocol/index.js";
import { type App, describe, settle } from "./app.js";
import type { Cluster } from "./cluster.js";
import type { Stall } from "./connection.js";
import { type End, Execution, TTLS_MS } from "./execution.js";
import { type NestedCall, runFunction } from "./functions.js";
import type { KeyEvent } from "./history.js";

/** One call of `schedule`. */
interface Scheduling extends ScheduleOptions {
  readonly app: App;
  readonly periodMs: number;
  readonly retries: number;
  readonly retryDelayMs: number;
  readonly sinceMs: number;
  readonly attempts: Attempt[];
  isStopped: boolean;
}

/** An attempt that was claimed in the store. */
interface Attempt {
  readonly event: KeyEvent;
  readonly record: JobRecord;
  started: { readonly run: Execution; readonly by: Scheduling } | null;
  isRecorded: boolean;
}

/** A process looks at its wall clock once a second, and at another process's run four times per TTL. */
const PROMPT_MS = 1300;
/** How long it takes a healthy process to read the record after a tick. */
const READ_MS = 100;
/** Long enough for a call of `runJob` or `resumeJob`. */
const STALL_MS = 40;
const BACKFILL_MS = 6000;
const STATES = { finished: "succeeded", failed: "failed", interrupted: "interrupted", timedOut: "timedOut" } as const;

export class Job {
  readonly name: string;
  readonly #cluster: Cluster;
  readonly #key: string;
  readonly #schedulings: Scheduling[] = [];
  readonly #attempts: Attempt[] = [];
  /** The last times at which a run held its lease, and at which the record changed. */
  #inProgressAtMs = 0;
  #changedAtMs = 0;
  #requestedTickMs = 0;
  #backfills = 0;
  /** The last time at which the job was paused. */
  #pausedAtMs = Number.NEGATIVE_INFINITY;
  /** The periods in which a retry was pending. The last may be open. */
  readonly #retryWaits: { readonly fromMs: number; untilMs: number }[] = [];

  constructor(cluster: Cluster, name: string) {
    this.name = name;
    this.#cluster = cluster;
    this.#key = `_quorate/jobs/${name}`;
    cluster.history.listeners.push((event) => {
      if (!event.key.startsWith(this.#key)) return;
      this.#observe();
      if (event.key === this.#key && event.value !== null) this.#follow(event, JSON.parse(event.value) as JobRecord);
    });
  }

  /** Schedules the job with random options, and sometimes stops it, so that the caller can schedule it with others. */
  async schedule(app: App, nest: NestedCall): Promise<void> {
    const { world, store } = app;
    const stop = new AbortController();
    const options = {
      ttlMs: world.pick(TTLS_MS),
      retries: world.pick([0, 1, 2]),
      retryDelayMs: world.pick([200, 1500, 5000]),
      runTimeoutMs: world.pick([undefined, 700, 1600]),
      catchUp: world.random.chance(300),
    };
    const seconds = world.pick([3, 4, 5, 6]);
    const by: Scheduling = { ...options, app, periodMs: seconds * 1000, sinceMs: world.nowMs, attempts: [], isStopped: false };
    if (this.#schedulings.some(({ periodMs }) => periodMs !== by.periodMs)) world.reach("edited schedule");
    this.#schedulings.push(by);
    world.note(`schedules ${this.name} every ${seconds} s with ${JSON.stringify(options)}`);
    const work = (run: JobRun): Promise<string> => runFunction(this.#start(by, run), nest);
    const job = await store.schedule(this.name, `*/${seconds} * * * * *`, work, { ...options, signal: stop.signal });
    for (let left = world.random.between(4, 60); left > 0 && !app.isClosing; left -= 1) await app.sleep(500, 1000);
    if (app.isClosing) return;
    by.isStopped = true;
    world.reach("job.stop()", this.name);
    if (world.random.chance(500)) stop.abort();
    await job.stop();
    world.require(by.attempts.at(-1)?.started?.run.end !== null, `${this.name}: stop() resolved before the function had ended`);
  }

  async request(app: App): Promise<void> {
    // Two requests for the same tick would both run, and the checks tell runs apart by their ticks.
    this.#requestedTickMs = Math.max(this.#requestedTickMs + 1, Math.floor(app.world.nowMs));
    const tick = app.world.pick([undefined, new Date(this.#requestedTickMs)]);
    const settled = await settle(app.store.runJob(this.name, { tick, timeoutMs: 3000 }).then(({ state }) => state));
    app.world.note(`runJob ${this.name} ${describe(settled)}`);
  }

  /**
   * Makes a manual run or a resume race with the reads of the job's loop, which take too little time for random calls to hit. The
   * change then follows the loop's read, and precedes both the response to it and the snapshot of a watch that is starting.
   */
  raceWithReads(app: App): void {
    const { world } = app;
    const stall = (request: Uint8Array): Stall | null => {
      const keys = Buffer.from(request).toString("latin1");
      const names = (suffix: string): boolean => keys.includes(`${this.#key}/@${suffix}`);
      const isSnapshot = keys.split(this.#key).length === 2 && (names("request") || names("pause")) && !keys.includes("{");
      if (isSnapshot) return { at: "request", ms: STALL_MS };
      if (!names("schedule") || !names("request") || names("process") || app.isClosing || !world.random.chance(200)) return null;
      world.reach("change during a read");
      app.run("change", () => (this.#isPaused ? this.resume(app) : this.request(app)));
      return { at: "response", ms: STALL_MS };
    };
    for (const link of app.host.links.values()) link.stall = stall;
  }

  /** Compares `jobRuns` with the attempts that the store has seen. A run has fewer of them than the history keeps. */
  async listRuns(app: App): Promise<void> {
    const { world, history, store } = app;
    const recorded = this.#attempts.filter(({ isRecorded }) => isRecorded);
    const settled = await settle(store.jobRuns(this.name, { timeoutMs: 2000 }));
    if ("error" in settled || history.epoch > 0) return;
    const listed = settled.result.map(({ runner, startedAt, state }) => {
      const index = this.#attempts.findLastIndex(
        ({ record }) => record.runner === runner && record.startedAt === startedAt.toISOString(),
      );
      const attempt = this.#attempts[index];
      const verdict = attempt?.isRecorded === true ? attempt.started?.run.end?.verdict : undefined;
      const wasOpen = attempt !== undefined && !recorded.includes(attempt);
      const isTrue = (verdict !== undefined && state === STATES[verdict]) || (wasOpen && /running|interrupted/.test(state));
      this.#require(isTrue, `jobRuns lists the attempt of ${runner} at ${startedAt.toISOString()} as ${state}`);
      return index;
    });
    const isNewestFirst = listed.every((position, index) => position < (listed[index - 1] ?? Number.POSITIVE_INFINITY));
    this.#require(isNewestFirst, "jobRuns lists an attempt twice, or out of order");
    const isComplete = recorded.every((each) => listed.includes(this.#attempts.indexOf(each)));
    this.#require(isComplete, "jobRuns omits a recorded attempt");
    if (recorded.length > 1) world.reach("history listed");
  }

  /** Pauses the job for a while, mostly when a retry is pending. Another process resumes it if this one cannot. */
  async pause(app: App): Promise<void> {
    const { world, store } = app;
    const awaitsRetry = this.#record?.retryAt !== undefined;
    if (this.#isPaused || !world.random.chance(awaitsRetry ? 250 : 25)) return;
    // A claim takes milliseconds, so a pause at a random time would seldom race with one.
    const periodMs = this.#schedulings.at(-1)?.periodMs;
    if (!awaitsRetry && periodMs !== undefined && world.random.chance(700)) {
      const untilTickMs = periodMs - (app.process.wallMs % periodMs);
      await app.sleep(Math.max(untilTickMs - 10, 0), untilTickMs + 2);
    }
    world.note(`pauseJob ${this.name} ${describe(await settle(store.pauseJob(this.name, { timeoutMs: 3000 })))}`);
    await app.sleep(1, 5000);
    await this.resume(app);
  }

  async resume({ world, store }: App): Promise<void> {
    world.note(`resumeJob ${this.name} ${describe(await settle(store.resumeJob(this.name, { timeoutMs: 3000 })))}`);
  }

  /** Backfills a period that no other call uses, so that the store's records show which runs this call has caused. */
  async backfill(app: App): Promise<void> {
    const { world, store } = app;
    this.#backfills += 1;
    const from = Date.UTC(2000, 0, this.#backfills);
    const to = from + BACKFILL_MS;
    const options = { from: new Date(from), to: new Date(to), timeoutMs: 3000, signal: app.abortAfter(3000, 15_000) };
    const settled = await settle(store.backfillJob(this.name, options));
    world.note(
      `backfillJob ${this.name} ${"error" in settled ? describe(settled) : settled.result.map(({ state }) => state).join()}`,
    );
    if ("error" in settled || app.history.epoch > 0) return;
    const runs = settled.result;
    // The pending retry of a paused job runs first, although its tick is outside the period.
    const ticks = runs
      .map(({ tick }) => tick.getTime())
      .filter((tick, index) => index > 0 || tick === from || runs[0]?.attempt === 1);
    const own = this.#attempts.filter(
      ({ record }) => from <= Date.parse(record.manualTick ?? "") && Date.parse(record.manualTick ?? "") <= to,
    );
    const claimed = [...new Set(own.map(({ record }) => Date.parse(record.manualTick ?? "")))];
    this.#require(claimed.join() === ticks.join(), "a backfill reports other ticks than were claimed");
    const isComplete = runs.at(-1)?.state === "succeeded";
    const fits = ({ periodMs }: Scheduling): boolean =>
      ticks.every((tick, index) => tick === from + index * periodMs) && (!isComplete || from + ticks.length * periodMs > to);
    this.#require(this.#schedulings.some(fits), "a backfill has left out a tick");
    this.#require(
      runs.slice(0, -1).every(({ state }) => state === "succeeded"),
      "a backfill continued after a failure",
    );
    world.reach(isComplete ? "backfill completed" : "backfill stopped");
  }

  /** Checks liveness: in a healthy process, results are recorded, and manual runs, retries and ticks start on time. */
  audit(): void {
    this.#observe();
    const { world } = this.#cluster;
    this.#auditRecording();
    if (world.nowMs - Math.max(this.#inProgressAtMs, this.#changedAtMs) < PROMPT_MS) return;
    const requestedAtMs = this.#owedRequest?.atMs ?? world.nowMs;
    for (const by of this.#schedulings) {
      const { app, attempts } = by;
      const busyUntilMs = attempts.length === 0 ? by.sinceMs : (attempts.at(-1)?.started?.run.end?.atMs ?? world.nowMs);
      if (by.isStopped || app.isClosing || !app.hasBeenHealthyFor(PROMPT_MS) || world.nowMs - busyUntilMs < PROMPT_MS) continue;
      this.#require(world.nowMs - requestedAtMs < PROMPT_MS, `${app.process.name} is late for the manual run`);
      if (world.nowMs - this.#pausedAtMs < PROMPT_MS) continue;
      const retryAt = this.#record?.retryAt;
      if (retryAt === undefined) this.#auditTick(by, busyUntilMs);
      else this.#require(app.process.wallMs < Date.parse(retryAt) + PROMPT_MS, `${app.process.name} is late for the retry`);
    }
  }

  #auditRecording(): void {
    const { world, history } = this.#cluster;
    const last = this.#attemptOf(this.#record);
    if (last?.started == null || last.isRecorded || last.event.epoch !== history.epoch) return;
    const { app, end } = last.started.run;
    if (end === null || end.atMs > world.nowMs - PROMPT_MS) return;
    // `close` waits through an outage only for a success.
    const mayGiveUp = end.verdict === "finished" ? app.isDrainOver : app.isClosing;
    this.#require(mayGiveUp || !app.hasBeenHealthyFor(PROMPT_MS), "the result of its last run is not recorded");
  }

  #auditTick({ app, periodMs, sinceMs }: Scheduling, busyUntilMs: number): void {
    const { nowMs } = app.world;
    const ageMs = app.process.wallMs % periodMs;
    const [tick, tickAtMs] = [app.process.wallMs - ageMs, nowMs - ageMs];
    if (ageMs < PROMPT_MS || tickAtMs <= Math.max(sinceMs, app.host.clockSetAtMs + PROMPT_MS) + 1) return;
    if (this.#record !== null && Date.parse(this.#record.tick) >= tick) return;
    // The caller's clock decides which ticks a pause has covered.
    if (tickAtMs <= this.#pausedAtMs || tick <= Date.parse(this.#pause?.resumedAt ?? "")) return;
    const metRetry = this.#retryWaits.some(({ fromMs, untilMs }) => fromMs < tickAtMs && tickAtMs + READ_MS < untilMs);
    const isWaiting = metRetry && app.hasBeenHealthyFor(ageMs + PROMPT_MS) && !this.#wasBusyAt(app, tickAtMs);
    const isBlocked = Math.max(this.#inProgressAtMs, busyUntilMs) >= tickAtMs - READ_MS;
    this.#require(isBlocked && !isWaiting, `${app.process.name} has skipped the tick ${new Date(tick).toISOString()}`);
  }

  #wasBusyAt(app: App, atMs: number): boolean {
    const runs = this.#attempts.flatMap(({ started }) => (started?.by.app === app ? [started.run] : []));
    return runs.some(({ startedAtMs, end }) => startedAtMs <= atMs && atMs <= (end?.atMs ?? atMs) + READ_MS);
  }

  get #record(): JobRecord | null {
    return JSON.parse(this.#cluster.history.keys.get(this.#key)?.value ?? "null") as JobRecord | null;
  }

  /** While a retry is pending, a request for another tick starts nothing. */
  get #owedRequest(): KeyEvent | undefined {
    const request = this.#cluster.history.keys.get(`${this.#key}/@request`);
    const { tick } = JSON.parse(request?.value ?? "{}") as { readonly tick?: string };
    const record = this.#record;
    const isDeclined = record?.retryAt !== undefined && tick !== undefined && tick !== (record.manualTick ?? record.tick);
    return isDeclined ? undefined : request;
  }

  get #pause(): JobPause | null {
    return JSON.parse(this.#cluster.history.keys.get(`${this.#key}/@pause`)?.value ?? "null") as JobPause | null;
  }

  get #isPaused(): boolean {
    return this.#pause !== null && this.#pause.resumedAt === undefined;
  }

  #isInProgress(record: JobRecord | null): boolean {
    return record?.state === "running" && this.#cluster.history.keys.has(`${this.#key}/${record.lease}`);
  }

  #attemptOf(record: JobRecord | null): Attempt | undefined {
    return this.#attempts.findLast((each) => each.record.lease === record?.lease && each.record.startedAt === record.startedAt);
  }

  /** Notes the state that has lasted until now. */
  #observe(): void {
    const { nowMs } = this.#cluster.world;
    const record = this.#record;
    const sinceMs = Math.max(this.#inProgressAtMs, this.#changedAtMs);
    const wait = this.#retryWaits.at(-1);
    if (this.#isPaused) this.#pausedAtMs = nowMs;
    if (this.#isInProgress(record)) this.#inProgressAtMs = nowMs;
    else if (record?.retryAt === undefined) return;
    else if (wait?.fromMs === sinceMs) wait.untilMs = nowMs;
    else this.#retryWaits.push({ fromMs: sinceMs, untilMs: nowMs });
  }

  #follow(event: KeyEvent, record: JobRecord): void {
    this.#changedAtMs = event.atMs;
    if (record.state !== "running") return this.#checkEnd(record);
    const previous = this.#record;
    this.#checkPause(record);
    if (previous !== null) this.#checkSuccession(previous, record);
    this.#attempts.push({ event, record, started: null, isRecorded: false });
  }

  #checkPause({ tick, manualTick, attempt, requestId, startedAt }: JobRecord): void {
    const { world, history } = this.#cluster;
    if (this.#isPaused) {
      // The claim deletes the request, but that event comes after this one.
      const request = history.keys.get(`${this.#key}/@request`)?.value ?? "{}";
      const isRequested = requestId !== undefined && requestId === (JSON.parse(request) as { id?: string }).id;
      const isRepeated = attempt === 1 && manualTick !== undefined && this.#attemptOf(this.#record)?.started === null;
      this.#require(isRequested || isRepeated, "an attempt was claimed during a pause");
      world.reach("manual run during a pause");
    }
    const resumedAt = this.#pause?.resumedAt;
    if (resumedAt === undefined || manualTick !== undefined) return;
    if (attempt !== 1) return world.reach("retry after a pause");
    const wasClaimed = this.#attempts.some(({ record }) => record.tick === tick);
    const maySurvive = wasClaimed || startedAt < resumedAt || world.reached.has("wall clock step");
    this.#require(tick > resumedAt || maySurvive, `the tick ${tick} ran although it came before the job was resumed`);
  }

  #checkSuccession(previous: JobRecord, next: JobRecord): void {
    const { world, history } = this.#cluster;
    const { started, event } = this.#attemptOf(previous) ?? {};
    // A process that has not started the attempt that it claimed may claim it again, or a later tick.
    if (started === null && previous.runner === next.runner) return;
    // The log of a restored cluster lacks what its clients have done since the backup.
    if (event?.epoch !== history.epoch) return;
    this.#require(!this.#isInProgress(previous), "an attempt was claimed while another was in progress");
    if (previous.retryAt !== undefined) {
      const isRetry = next.tick === previous.tick && next.attempt === (previous.attempt ?? 1) + 1;
      this.#require(isRetry && next.manualTick === previous.manualTick, `the retry of ${previous.tick} was dropped`);
      const isDue = next.startedAt >= previous.retryAt || next.requestId !== previous.requestId;
      this.#require(isDue || world.reached.has("wall clock step"), "a retry started early");
      world.reach(previous.state === "running" ? "retry of a dead run" : "retry");
    } else {
      this.#require(next.attempt === 1, "a run was retried, although it had no attempt left");
      this.#require(next.manualTick !== undefined || next.tick > previous.tick, "the ticks are out of order");
    }
  }

  #start(by: Scheduling, run: JobRun): Execution {
    const { app, runTimeoutMs } = by;
    const { name: runner } = app.process;
    // Runs form no queue: the key of an earlier run may outlast the recording of its end. `#checkSuccession` rules out overlaps.
    const permits = Number.POSITIVE_INFINITY;
    const tenure = { kind: "job", name: this.name, prefix: `${this.#key}/`, value: runner, permits } as const;
    const execution = new Execution(app, { ...tenure, runTimeoutMs, isStopRequested: () => by.isStopped }, run);
    const attempt = this.#attempts.findLast(({ event, record }) => event.revision === run.token && record.runner === runner);
    this.#require(attempt?.started === null, "a function runs without a claim of its own");
    if (attempt === undefined) return execution;
    this.#checkStart(by, attempt, run);
    attempt.started = { run: execution, by };
    by.attempts.push(attempt);
    return execution;
  }

  #checkStart(by: Scheduling, { record, event }: Attempt, { tick, attempt, isManual }: JobRun): void {
    const { world } = this.#cluster;
    const idOf = (each: JobRecord): string => `${each.manualTick ?? "tick"} ${each.tick}, attempt ${each.attempt}`;
    const earlier = this.#attempts.filter((each) => each.started !== null && each.event.epoch === event.epoch);
    this.#require(!earlier.some((each) => idOf(each.record) === idOf(record)), `${idOf(record)} runs twice`);
    const isAsClaimed = tick.toISOString() === (record.manualTick ?? record.tick) && attempt === record.attempt;
    this.#require(
      isAsClaimed && isManual === (record.manualTick !== undefined),
      "the function got another attempt than was claimed",
    );
    this.#require(record.retryAt === retryAtAfter(by, record, Date.parse(record.startedAt)), "a claim has the wrong retryAt");
    if (isManual) world.reach("manual run");
    const previous = by.attempts.at(-1);
    if (previous?.started == null) return;
    const { end, startedWallMs } = previous.started.run;
    this.#require(end !== null, "two runs overlap in one process");
    const successor = this.#attempts[this.#attempts.indexOf(previous) + 1];
    const isOvertaken = successor?.record.runner !== record.runner || previous.event.epoch !== event.epoch;
    this.#require(previous.isRecorded || isOvertaken, "a process started an attempt without recording its previous one");
    if (isManual || attempt > 1) return;
    const wasExecuting = startedWallMs < tick.getTime() && tick.getTime() < (end?.wallMs ?? 0);
    const maySurvive = previous.record.attempt !== 1 || world.reached.has("wall clock step");
    this.#require(!wasExecuting || maySurvive, "a tick ran although it came during the previous run");
  }

  #checkEnd(record: JobRecord): void {
    const attempt = this.#attemptOf(record);
    const end = attempt?.started?.run.end;
    this.#require(attempt === this.#attemptOf(this.#record), "a result replaced the record of a later attempt");
    this.#require(end != null, `a run was recorded as ${record.state} before its function had ended`);
    if (attempt?.started == null || end == null) return;
    attempt.isRecorded = true;
    this.#require(record.state === STATES[end.verdict], `a run that ${end.verdict} was recorded as ${record.state}`);
    const expected = retryAfterEnd(attempt.started.by, attempt.record, end);
    const isAsExpected = record.retryAt === expected.retryAt && (record.shutdowns ?? 0) === expected.shutdowns;
    this.#require(isAsExpected, `a run that ${end.verdict} should have been recorded with ${JSON.stringify(expected)}`);
    if (end.verdict === "finished" && end.wasLost) this.#cluster.world.reach("job recorded after its lease expired");
  }

  #require(holds: boolean, complaint: string): void {
    this.#cluster.world.require(holds, `job ${this.name}: ${complaint}`);
  }
}

function retryAtAfter(by: Scheduling, { attempt = 1, shutdowns = 0 }: Partial<JobRecord>, wallMs: number): string | undefined {
  const failures = attempt - shutdowns;
  return failures > by.retries ? undefined : new Date(wallMs + by.retryDelayMs * 2 ** (failures - 1)).toISOString();
}

function retryAfterEnd(by: Scheduling, record: JobRecord, end: End): { retryAt: string | undefined; shutdowns: number } {
  const { shutdowns = 0 } = record;
  if (end.verdict === "finished") return { retryAt: undefined, shutdowns };
  const usesNoRetry = (end.wasClosing || end.wasStopRequested) && end.verdict !== "timedOut" && by.retries > 0;
  if (usesNoRetry) return { retryAt: retryAtAfter(by, {}, end.wallMs), shutdowns: shutdowns + 1 };
  return { retryAt: retryAtAfter(by, record, end.wallMs), shutdowns };
}

/** Returns a task that scrapes one store's metrics. */
export function metricsScraper(app: App): () => Promise<void> {
  const { world, history } = app;
  const counts = new Map<string, number>();
  return async () => {
    const scraped = await settle(app.store.jobMetrics({ timeoutMs: 2000 }));
    if ("error" in scraped || history.epoch > 0) return;
    const samples = scraped.result.matchAll(/^quorate_job_runs_total\{job_name="(.*)",result="(.*)"\} (\d+)$/gm);
    for (const [, name = "", result = "", text] of samples) {
      const [series, count] = [`quorate_job_runs_total of ${name}, ${result}`, Number(text)];
      const totals = JSON.parse(history.keys.get(`_quorate/jobs/${name}/@totals`)?.value ?? "{}") as StoredTotals;
      world.require(count >= (counts.get(series) ?? 0), `${series} decreased from ${counts.get(series)} to ${count}`);
      world.require(count <= (totals.counts?.[result] ?? 0), `${series} counts a result that is not stored`);
      counts.set(series, count);
    }
  };
}

interface StoredTotals {
  readonly counts?: Record<string, number>;
}
