/** One run: three members and up to three applications, a storm of faults, a calm phase, and a shutdown. */

import { createHash } from "node:crypto";
import { emptyContextReady } from "@quorate/raft/internal";
import { App, type AppHost, type Habits } from "./app.js";
import { Billing } from "./billing.js";
import { type Backup, Cluster } from "./cluster.js";
import { Data } from "./data.js";
import { disturb, FAULTS, RECOVERY_MS } from "./faults.js";
import { virtualizeGlobals } from "./globals.js";
import { type HolderKind, Holders } from "./holders.js";
import { Job, metricsScraper } from "./jobs.js";
import { World } from "./world.js";

const STORM_MS = 20_000;
const MAX_FAULT_MS = 6000;
const CALM_MS = 3000;
/** The longest function, the longest drain, and the requests that follow it. */
const SHUTDOWN_MS = 50_000;
const AUDIT_EVERY_MS = 200;
const SCRIPTS = 6;
/** Some checks need a lock that is held for seconds without any fault, which random faults seldom allow. */
const CALM_EVERY_SEEDS = 25;
/** Faults excuse repeated work, so some runs have nothing but graceful restarts. */
const DEPLOYS_EVERY_SEEDS = 4;

type Weather = "calm" | "deploys" | "storm";

function weatherOf(seed: number): Weather {
  if (seed % CALM_EVERY_SEEDS === 0) return "calm";
  return seed % DEPLOYS_EVERY_SEEDS === 0 ? "deploys" : "storm";
}

type Workload = (app: App) => unknown;

export interface Report {
  readonly complaint: string | null;
  readonly trace: readonly string[];
  readonly hash: string;
  readonly reached: ReadonlySet<string>;
}

export async function simulateClients(seed: number): Promise<Report> {
  // Opening a member would otherwise wait for it in real time, while the virtual time moves on.
  await emptyContextReady;
  const world = new World(seed);
  const onError = (error: unknown): void => {
    world.require(false, `unhandled error: ${(error as Error).stack}`);
    // The rest of Node's error handling needs the real timers.
    world.current = null;
  };
  process.on("unhandledRejection", onError).on("uncaughtException", onError);
  try {
    using _globals = virtualizeGlobals(world);
    await new Run(world, weatherOf(seed)).play();
  } finally {
    process.off("unhandledRejection", onError).off("uncaughtException", onError);
  }
  const { complaint, trace, reached, scheduler } = world;
  const hash = createHash("sha256")
    .update(`${scheduler.steps}\n${trace.join("\n")}`)
    .digest("hex");
  return { complaint, trace, hash, reached };
}

class Run {
  readonly #world: World;
  readonly #cluster: Cluster;
  readonly #holders: Holders;
  readonly #data: Data;
  readonly #job: Job;
  readonly #workloads: readonly Workload[];
  /** The latest process of each host. */
  readonly #apps = new Map<AppHost, App>();
  readonly #habits: Habits;
  readonly #weather: Weather;
  #isEnding = false;

  constructor(world: World, weather: Weather) {
    this.#weather = weather;
    this.#world = world;
    this.#cluster = new Cluster(world);
    this.#holders = new Holders(this.#cluster);
    this.#data = new Data(this.#cluster);
    this.#job = new Job(this.#cluster, "billing");
    this.#workloads = this.#drawWorkloads();
    const hasFaults = weather === "storm";
    const blocksPerMille = hasFaults ? world.pick([0, 60, 250]) : 0;
    this.#habits = { hasFaults, blocksPerMille, nestsPerMille: world.pick([100, 600]), ambushes: [] };
  }

  async play(): Promise<void> {
    const world = this.#world;
    for (const member of this.#cluster.members) member.start();
    disturb(this.#cluster, -RECOVERY_MS / 2);
    const hosts = Array.from({ length: world.random.between(1, 3) }, (_, index) => this.#createHost(`app-${index + 1}`));
    for (const host of hosts) this.#startApp(host);
    if (this.#weather !== "calm") this.#planFaults();
    if (this.#weather === "storm" && world.random.chance(200)) this.#planRestore();
    this.#audit();
    await world.runFor(STORM_MS);
    this.#habits.blocksPerMille = 0;
    await world.runUntil(() => [...this.#apps.values()].every((app) => app.hasBeenHealthyFor(CALM_MS)));
    await this.#shutDown();
  }

  #createHost(name: string): AppHost {
    const healthy = { requestsHeldUntilMs: 0, responsesHeldUntilMs: 0, lossyUntilMs: 0 };
    const links = new Map(this.#cluster.members.map((member) => [member, { ...healthy }]));
    return { name, links, wallOffsetMs: 0, clockSetAtMs: Number.NEGATIVE_INFINITY, healthyFromMs: 0 };
  }

  #startApp(host: AppHost): void {
    if (this.#isEnding) return;
    const app = new App(this.#cluster, host, this.#habits);
    this.#apps.set(host, app);
    for (const start of this.#workloads) start(app);
  }

  /** Each run has only some workloads. That makes it quick, and lets the processes compete for the same things. */
  #drawWorkloads(): Workload[] {
    const world = this.#world;
    const [holders, data, job] = [this.#holders, this.#data, this.#job];
    const hold = (kind: HolderKind) => (app: App) => app.repeat(kind, 1500, () => holders.call(app, kind));
    const holdPermits: Workload = (app) => [1, 2].map(() => hold("semaphore")(app));
    const hasOperator = world.random.chance(400);
    const hasRaces = world.random.chance(400);
    const runJob: Workload = (app) => {
      if (hasRaces) job.raceWithReads(app);
      app.repeat("schedule", 1000, () => job.schedule(app, holders.nest));
      app.repeat("runJob", 20_000, () => job.request(app));
      if (hasOperator) {
        app.repeat("pauseJob", 1000, () => job.pause(app));
        app.repeat("resumeJob", 15_000, () => job.resume(app));
        app.repeat("backfillJob", 40_000, () => job.backfill(app));
      }
      app.repeat("jobRuns", 8000, () => job.listRuns(app));
      app.repeat("jobMetrics", 1200, metricsScraper(app));
    };
    const writeAndWatch: Workload = (app) => {
      app.repeat("put", 1500, () => Promise.all(Array.from({ length: world.random.between(1, 3) }, () => data.write(app))));
      app.repeat("delete", 8000, () => data.delete(app));
      app.repeat("watch", 1000, data.watcher(app));
    };
    const lock = hold("lock");
    const billing = new Billing(this.#cluster, world.random.chance(500));
    const bill: Workload = (app) => billing.start(app);
    if (this.#weather === "deploys") return [bill];
    const others = [lock, hold("once"), hold("once"), hold("lead"), holdPermits, writeAndWatch, bill];
    const second = this.#weather === "calm" ? lock : world.pick(others);
    return [...new Set([world.random.chance(650) ? runJob : world.pick(others), second])];
  }

  /** Each run has only some kinds of faults, so that those meet each other, and other runs have long healthy periods. */
  #planFaults(): void {
    const world = this.#world;
    const { random } = world;
    // A process whose clock was set back cannot notice a suspend of the same length, so no run has both.
    const clockFault = world.pick(["client suspend", "client suspend", "wall clock step", "client pause"]);
    const others = Object.keys(FAULTS).filter((kind) => !/suspend|clock/.test(kind) && random.chance(200));
    const strike = (kind: string, app: App | undefined): void => {
      if (app?.process.isAlive !== true || world.nowMs > STORM_MS) return;
      const ms = random.between(200, MAX_FAULT_MS);
      const restart = (): void => this.#startApp(app.host);
      world.reach(kind, `(${app.process.name}, ${ms} ms)`);
      FAULTS[kind]?.({ cluster: this.#cluster, app, allApps: [...this.#apps.values()], ms, restart });
    };
    const ambush = (kind: string) => (app: App) => world.after(world.pick([0, 1, 8, 30, 150]), () => strike(kind, app));
    const plan = (count: number, kinds: readonly string[], ambushesPerMille: number): void => {
      for (const kind of Array.from({ length: count }, () => world.pick(kinds)))
        world.after(random.between(2000, STORM_MS), () => {
          if (random.chance(ambushesPerMille)) this.#habits.ambushes.push(ambush(kind));
          else strike(kind, random.pick([...this.#apps.values()]));
        });
    };
    if (this.#weather === "deploys") return plan(random.between(6, 14), ["client shutdown"], 500);
    plan(random.between(0, 8), ["client shutdown"], 800);
    plan(random.between(0, 3), [clockFault], 300);
    if (others.length > 0) plan(random.between(1, 6), others, 400);
  }

  /**
   * Scripts start together with the first cluster, and others with the restored one, so some of them get the same session ID. The
   * old scripts then write again, while the cluster keeps the results of the new ones.
   */
  #planRestore(): void {
    const world = this.#world;
    const cluster = this.#cluster;
    const oldScripts = this.#startScripts("old", 1);
    const restore = (backup: Backup): void => {
      const bump = world.pick([0, 1_000_000]);
      world.reach("restore", `to revision ${backup.revision}, bumped by ${bump}`);
      cluster.restore(backup, bump);
      disturb(cluster, world.nowMs);
      this.#startScripts("new", 3);
      for (const app of oldScripts) world.after(RECOVERY_MS, () => app.run("put", () => this.#data.write(app)));
    };
    world.after(world.random.between(3000, STORM_MS - 8000), () =>
      cluster.backUp((backup) => world.after(world.random.between(1, 6000), () => restore(backup))),
    );
  }

  #startScripts(name: string, writes: number): App[] {
    return Array.from({ length: SCRIPTS }, (_, index) => {
      const app = new App(this.#cluster, this.#createHost(`${name}-script-${index + 1}`), this.#habits);
      app.run("put", () => Promise.all(Array.from({ length: writes }, () => this.#data.write(app))));
      return app;
    });
  }

  #audit(): void {
    for (const model of [this.#holders, this.#data, this.#job]) model.audit();
    this.#world.after(AUDIT_EVERY_MS, () => this.#audit());
  }

  async #shutDown(): Promise<void> {
    const world = this.#world;
    const apps = [...this.#apps.values()];
    const deadlineMs = world.nowMs + SHUTDOWN_MS;
    const pending = (): string[] =>
      apps.flatMap((app) => (app.process.isAlive ? Array.from(app.pending, ({ name }) => `${name} in ${app.process.name}`) : []));
    this.#isEnding = true;
    for (const app of apps) app.close(() => undefined);
    while (world.complaint === null && pending().length > 0 && world.nowMs < deadlineMs) await world.runFor(AUDIT_EVERY_MS);
    world.require(pending().length === 0, `these calls never settled after close(): ${pending().join(", ")}`);
  }
}
