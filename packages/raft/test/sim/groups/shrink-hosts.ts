/** Shrinks a failing plan of many groups, and describes it, with the simulator's shrinker and timeline. */
import { errorMessage } from "../../../src/core/error-message.js";
import type { Micros } from "../../../src/core/types.js";
import { kindOf, removeInHalves } from "../../../src/sim/plans/shrink.js";
import { RunTimeline } from "../../../src/sim/reports/run-timeline.js";
import type { HostPlan } from "./host-plan.js";
import { RandomHosts } from "./random-hosts.js";

const MAX_RUNS = 150;

export interface HostFailure {
  readonly at: Micros;
  readonly complaint: string;
}

/** Runs a plan to its end, or to its first failure. */
export function failureOf(hosts: RandomHosts): HostFailure | null {
  try {
    hosts.run();
    return null;
  } catch (error) {
    return { at: hosts.world.scheduler.now(), complaint: errorMessage(error) };
  }
}

/** Returns the smallest plan that still fails in the same way. `newHosts` prepares a run. */
export function shrinkHosts(
  plan: HostPlan,
  failure: HostFailure,
  newHosts = (each: HostPlan) => new RandomHosts(each),
): HostPlan {
  // Single letters are the names of hosts, which their incarnations may follow.
  const kind = ({ complaint }: HostFailure): string => kindOf(complaint.replaceAll(/\b[a-e]\b(\W[\da-f]{16})?/g, "#"));
  let best = { ...plan, steps: plan.steps.filter(({ atMs }) => 1000 * atMs <= failure.at) };
  let runs = 0;
  const attempt = (steps: HostPlan["steps"]): boolean => {
    runs += 1;
    const again = runs > MAX_RUNS ? null : failureOf(newHosts({ ...plan, steps }));
    if (again === null || kind(again) !== kind(failure)) return false;
    best = { ...plan, steps: steps.filter(({ atMs }) => 1000 * atMs <= again.at) };
    return true;
  };
  removeInHalves(() => best.steps, attempt);
  return best;
}

/** Runs a failing plan again, and returns its steps and the events of the group that failed, in at most ten lines. */
export function timelineOf(plan: HostPlan, newHosts = (each: HostPlan) => new RandomHosts(each)): readonly string[] {
  const failure = failureOf(newHosts(plan));
  if (failure === null) return [];
  const failed = /^group (\d+):/.exec(failure.complaint)?.[1];
  const hosts = newHosts(plan);
  const timeline = new RunTimeline(() => hosts.world.scheduler.now());
  hosts.onStep = (text) => timeline.addIncident(hosts.world.scheduler.now(), text);
  hosts.onEvent = (host, { group, name }, event) => {
    if (failed === undefined || failed === String(group)) timeline.observer.event?.(`${name} on ${host}`, event, null);
  };
  failureOf(hosts);
  return timeline.lines(failure.at, failure.complaint, []);
}
