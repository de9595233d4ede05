/** Runs one seed: starts the workload behind the proxies, injects the plan's faults, waits for recovery, and checks the records. */

import { GENEROUS_MS, pause, until } from "@quorate/test-support";
import { connect, type Store } from "quorate";
import { checkTenures } from "./check-locks.js";
import { checkLockCalls, checkWrites } from "./check-outcomes.js";
import { checkRecipes } from "./check-recipes.js";
import { checkWatch } from "./check-watches.js";
import type { Cluster } from "./cluster.js";
import { startHolders } from "./holders.js";
import { CLIENTS, type ClientName, drawPlan, FAULT_PHASE_MS, type Step } from "./plan.js";
import { FaultProxy } from "./proxy.js";
import { startRecipes } from "./recipes.js";
import { type Event, eventOf, type Records } from "./records.js";
import { startWatchers } from "./watchers.js";
import { describeError, END, settle, Workload } from "./workload.js";
import { startWriters, writeBulk } from "./writers.js";

/** Under faults, interrupted and blocked runs are expected, and their warnings would bury the results. */
const SILENT = { debug() {}, info() {}, warn() {}, error() {} };

export interface SeedReport {
  readonly seed: number;
  readonly plan: readonly Step[];
  readonly injected: ReadonlySet<Step>;
  readonly records: Records;
  readonly history: readonly Event[];
  readonly violations: string[];
}

interface Run {
  readonly cluster: Cluster;
  readonly workload: Workload;
  readonly proxies: Readonly<Record<ClientName, FaultProxy>>;
  readonly stores: Readonly<Record<ClientName, Store>>;
  readonly injected: Set<Step>;
}

export async function runSeed(seed: number, cluster: Cluster): Promise<SeedReport> {
  const plan = drawPlan(seed);
  const workload = new Workload(seed);
  const { records, violations } = workload;
  const injected = new Set<Step>();
  const newProxy = (): FaultProxy => new FaultProxy((step) => injected.add(step));
  const proxies = { "per-member": newProxy(), balanced: newProxy() };
  const addresses = await Promise.all(cluster.endpoints.map((endpoint) => proxies["per-member"].listen([endpoint])));
  const stores = {
    "per-member": connect({ endpoints: addresses, logger: SILENT }),
    balanced: connect({ endpoints: await proxies.balanced.listen(cluster.endpoints), logger: SILENT }),
  };
  await using direct = connect({ endpoints: cluster.endpoints });
  const start = await direct.revision({ timeoutMs: GENEROUS_MS });
  const run = { cluster, workload, proxies, stores, injected };
  try {
    startWatchers(workload, stores, start);
    for (const client of CLIENTS) {
      startWriters(workload, client, stores[client]);
      startHolders(workload, client, stores[client]);
      startRecipes(workload, client, stores[client]);
    }
    await executePlan(plan, run);
    await recover(run, direct);
  } catch (error) {
    violations.push(describeError(error));
  }
  workload.isAbandoned = true;
  workload.beginRecovery();
  await Promise.all(CLIENTS.map((client) => stores[client].close()));
  for (const client of CLIENTS) proxies[client].close();

  const history = await readHistory(direct, workload, start);
  const watchedHistory = history.slice(0, history.findIndex(({ value }) => value === END) + 1 || history.length);
  violations.push(
    ...checkWrites(records.writes, history),
    ...checkLockCalls(records.lockCalls),
    ...checkRecipes(records.recipes, history, workload.data),
    ...checkTenures(records.tenures),
    ...records.watches.flatMap((watch) => checkWatch(watch, watchedHistory)),
  );
  return { seed, plan, injected, records, history, violations };
}

/** Each step waits for its distance from the previous one, so a slow machine stretches the plan along with the workload. */
async function executePlan(plan: readonly Step[], run: Run): Promise<void> {
  const steps: Promise<unknown>[] = [];
  let atMs = 0;
  for (const step of plan) {
    await pause(step.atMs - atMs);
    atMs = step.atMs;
    steps.push(execute(step, run).catch((error: unknown) => run.workload.violations.push(describeError(error))));
  }
  await Promise.all([pause(FAULT_PHASE_MS - atMs), ...steps]);
}

async function execute(step: Step, { cluster, workload, proxies, stores, injected }: Run): Promise<void> {
  const { fault, client } = step;
  if (fault.kind === "restart") {
    await cluster.restart(step.detail, fault.signal, step.durationMs);
    injected.add(step);
  } else if (fault.kind === "freeze") {
    // The bulk writes must go to an established connection in order to fill its socket buffer.
    if (fault.load === "bulk") await settle(stores[client].revision());
    const frozen = proxies[client].freeze(step as Step<typeof fault>);
    if (fault.load === "bulk") workload.spawn("bulk writes", () => writeBulk(workload, stores[client]));
    await frozen;
  } else proxies[client].arm(step as Step<typeof fault>);
}

/** Stops the faults. Every writer and holder must then succeed once more, and every watch must catch up. */
async function recover({ workload, proxies }: Run, direct: Store): Promise<void> {
  for (const client of CLIENTS) proxies[client].disarm();
  workload.beginRecovery();
  const untilDone = (actors: () => readonly string[]): Promise<void> =>
    until(
      () => actors().length === 0,
      () => `progress after the faults stopped: ${actors().join(", ")}`,
      GENEROUS_MS,
      50,
    );
  await untilDone(() => workload.running.filter((name) => !name.startsWith("watch")));
  await mark(direct, workload.hotKey, END);
  await untilDone(() => workload.running);
}

/** Another seed may be restarting a member, so the write is retried. The first stored copy counts. */
async function mark(direct: Store, key: string, value: string): Promise<void> {
  await until(
    async () => (await settle(direct.put(key, value))).result === "resolved",
    () => `a direct write of ${key}`,
  );
}

/** Reads all changes of the seed's keys without a proxy. The proxies are closed by now, so they release no more writes. */
async function readHistory(direct: Store, { root }: Workload, start: number): Promise<Event[]> {
  const marker = `${root}last`;
  await mark(direct, marker, "");
  const history: Event[] = [];
  for await (const change of direct.watch(root, {
    after: start,
    includeLockKeys: true,
    signal: AbortSignal.timeout(GENEROUS_MS),
  })) {
    if (change.key === marker) break;
    history.push(eventOf(change));
  }
  return history;
}
