/**
 * Runs the scheduler of one job in several processes, without I/O. Time starts at 00:00:00, and is given in seconds.
 *
 *   start a "* * * * *" retries=1 catchUp   schedules the job in a process
 *   wait 60                                 lets time pass
 *   suspend 60, set-clock -60               moves only the wall clock
 *   end a failed                            ends the function in that process, with this result
 *   kill a                                  the process dies, and its lease expires
 *   stop a, retire a                        stops the job there, or replaces it as a reload does
 *   lose-response a                         its next claim succeeds without its knowledge, and it is cut off
 *   reconnect a
 *   stall a                                 it reads the keys, and decides on them only after `reconnect`
 *   request                                 asks for a run now
 *   pause, resume                           pauses or resumes the job
 */
import type { Moment } from "../../src/client/basics/clock.js";
import { endedRecord, startedRecord } from "../../src/client/jobs/attempts.js";
import type { Ticks } from "../../src/client/jobs/cron.js";
import { type Policy, runnerName } from "../../src/client/jobs/job.js";
import {
  type Action,
  decide,
  initialState,
  type LastRun,
  type Observation,
  type SchedulerState,
} from "../../src/client/jobs/scheduler.js";
import {
  type JobPause,
  type JobRecord,
  type JobRequest,
  type JobSchedule,
  pauseAfter,
  type RunResult,
} from "../../src/protocol/index.js";

const START = Date.parse("2030-01-01T00:00:00Z");

interface Process {
  readonly name: string;
  readonly job: Policy;
  state: SchedulerState;
  /** A time of the monotonic clock. */
  wakeAt: number;
  own: JobRecord | null;
  unstarted: JobRecord | null;
  link: "up" | "losesResponse" | "down";
  retiredAt: number | null;
  stale: Observation | null;
}

const clockTime = (time: number | string): string => new Date(time).toISOString().slice(11, 19);

export class GoldenJobs {
  readonly #anyTicks: Ticks;
  readonly #processes = new Map<string, Process>();
  #now: Moment = { monotonicMs: 0, wallMs: START };
  #record: JobRecord | null = null;
  #request: JobRequest | null = null;
  #schedule: JobSchedule | null = null;
  #pause: JobPause | null = null;
  #lines: string[] = [];

  constructor(anyTicks: Ticks) {
    this.#anyTicks = anyTicks;
  }

  run(line: string): string {
    const [command, first = "", ...rest] = (line.match(/"[^"]*"|\S+/g) ?? []).map((word) => word.replaceAll('"', ""));
    const process = (): Process => this.#processes.get(first) ?? fail(`there is no process ${first}`);
    if (command === "start") this.#start(first, rest);
    else if (command === "wait") this.#wait(Number(first) * 1000);
    else if (command === "suspend" || command === "set-clock") this.#move(0, Number(first) * 1000);
    else if (command === "end") this.#end(process(), rest[0] as RunResult);
    else if (command === "kill" || command === "stop") this.#processes.delete(process().name);
    else if (command === "retire") process().retiredAt = this.#now.wallMs;
    else if (command === "lose-response") process().link = "losesResponse";
    else if (command === "reconnect") process().link = "up";
    else if (command === "stall") Object.assign(process(), { stale: this.#observe(process()), link: "down" });
    else if (command === "request") this.#request = { id: `at ${clockTime(this.#now.wallMs)}` };
    else if (command === "pause" || command === "resume")
      this.#pause = pauseAfter(this.#pause, command === "pause", new Date(this.#now.wallMs).toISOString());
    else fail(`unknown command: ${line}`);
    // A death changes no key that is watched, so the others notice it only when their sleep ends.
    if (command !== "wait" && command !== "kill") this.#wakeAll();
    this.#settle();
    return `${this.#lines.splice(0).join("\n") || "ok"}\n`;
  }

  #start(name: string, [cron = "", ...words]: readonly string[]): void {
    const numbers = Object.fromEntries(words.map((word) => word.split("=")).map(([key, value]) => [key, Number(value)]));
    const { retries = 0, delay = 10 } = numbers as Record<string, number>;
    const ticks = this.#anyTicks.withPattern({ cron, timeZone: "UTC" }) ?? fail(`invalid pattern: ${cron}`);
    const limits = { retries, retryDelayMs: delay * 1000, maxRetryDelayMs: 3_600_000, ttlMs: 10_000 };
    const job = { ...limits, ticks, catchUp: words.includes("catchUp") };
    const state = initialState(job, this.#now.wallMs);
    this.#processes.set(name, {
      name,
      job,
      state,
      wakeAt: 0,
      own: null,
      unstarted: null,
      link: "up",
      retiredAt: null,
      stale: null,
    });
  }

  #wait(ms: number): void {
    for (const end = this.#now.monotonicMs + ms; this.#now.monotonicMs < end; this.#settle()) {
      const step = Math.min(end, ...this.#connected().map(({ wakeAt }) => wakeAt)) - this.#now.monotonicMs;
      this.#move(step, step);
    }
  }

  #move(monotonicMs: number, wallMs: number): void {
    this.#now = { monotonicMs: this.#now.monotonicMs + monotonicMs, wallMs: this.#now.wallMs + wallMs };
  }

  #end(process: Process, state: RunResult): void {
    const own = process.own ?? fail(`${process.name} is not running the job`);
    this.#record = endedRecord(process.job, own, { state, reason: state, isStopping: false }, this.#now.wallMs);
    process.own = null;
  }

  #connected(): Process[] {
    return [...this.#processes.values()].filter(({ link }) => link !== "down");
  }

  #wakeAll(): void {
    for (const each of this.#processes.values()) each.wakeAt = 0;
  }

  #settle(): void {
    for (;;) {
      const due = this.#connected().find(({ wakeAt }) => wakeAt <= this.#now.monotonicMs);
      if (due === undefined) return;
      this.#step(due);
    }
  }

  #observe(process: Process): Observation {
    const last = this.#record && { is: this.#fateOf(this.#record, process), record: this.#record };
    return {
      readAt: this.#now.wallMs,
      last,
      request: this.#request,
      schedule: this.#schedule,
      pause: this.#pause,
      retiredAt: process.retiredAt,
    };
  }

  #step(process: Process): void {
    const observation = { ...(process.stale ?? this.#observe(process)), retiredAt: process.retiredAt };
    const { state, action, reports } = decide(process.job, process.state, observation, this.#now);
    process.stale = null;
    process.state = state;
    for (const report of reports)
      this.#say(process, `reports ${report.type}: ${clockTime("tick" in report ? report.tick : report.record.tick)}`);
    this.#perform(process, action);
  }

  #fateOf(record: JobRecord, process: Process): LastRun["is"] {
    if (record.state !== "running") return "ended";
    if (record === process.own) return "own";
    if (record === process.unstarted) return "unstarted";
    return [...this.#processes.values()].some(({ own }) => own === record) ? "alive" : "dead";
  }

  #perform(process: Process, action: Action): void {
    if (action.type === "sleep") process.wakeAt = this.#now.monotonicMs + action.ms;
    else if (action.type === "observe") this.#say(process, "reads the keys again");
    else if (action.type === "exit") {
      this.#processes.delete(process.name);
      this.#say(process, "exits");
    } else if (action.type === "register") {
      this.#schedule = action.schedule;
      this.#say(process, `registers "${action.schedule.cron}"`);
    } else {
      const record = startedRecord(process.job, action.run, { runner: runnerName(), lease: process.name }, this.#now.wallMs);
      this.#record = record;
      if (action.takesRequest) this.#request = null;
      const isHeard = process.link === "up";
      Object.assign(process, isHeard ? { own: record } : { unstarted: record, link: "down" });
      const gap = record.skippedFrom === undefined ? "" : `, after a gap from ${clockTime(record.skippedFrom)}`;
      const run = `${record.manualTick === undefined ? "tick" : "manual run"} ${clockTime(record.manualTick ?? record.tick)}`;
      this.#say(process, `${isHeard ? "runs" : "claims, without a response,"} ${run}, attempt ${record.attempt}${gap}`);
      this.#wakeAll();
    }
  }

  #say({ name }: Process, text: string): void {
    this.#lines.push(`${clockTime(this.#now.wallMs)} ${name} ${text}`);
  }
}

function fail(message: string): never {
  throw new Error(message);
}
