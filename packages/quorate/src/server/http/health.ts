/**
 * This member's health checks, for load balancers and orchestrators: /health, /livez and /readyz. The last two also have a
 * subpath for each check.
 *
 * Source: etcd 3.6, server/etcdserver/api/etcdhttp/health.go, for paths, parameters, statuses and texts.
 */
import { errorMessage } from "@quorate/raft/internal/helpers";
import { type Backend, nodeError } from "../../api/index.js";
import { type HttpHandler, type HttpResponse, jsonResponse } from "../../transport/http/route.js";

/** Shorter than the timeout of most probes, so that a failing probe receives the reason. */
const READ_TIMEOUT_MS = 2000;

/** Resolves if the check passes, and rejects with the reason if not. */
type Check = (backendNow: () => Backend) => Promise<void>;

/** The state of a member that uses discovery. */
export interface DiscoveryHealth {
  /** True while the member is looking for its cluster, which is no reason to restart it. */
  isSearching(): boolean;
  /** Why a rollout must not continue past this member, or null. */
  notReadyReason(): string | null;
}

const serializableRead: Check = async (backendNow) => {
  await backendNow().node.read(() => null, { consistency: "stale" });
};

const linearizableRead: Check = async (backendNow) => {
  await backendNow().node.read(() => null, { timeoutMs: READ_TIMEOUT_MS });
};

const dataCorruption: Check = async (backendNow) => {
  const alarms = await backendNow().node.read((machine) => machine.alarms, { consistency: "stale" });
  if (alarms.some(({ type }) => type === "CORRUPT")) throw new Error("alarm activated: CORRUPT");
};

const nonLearner: Check = async (backendNow) => {
  const { id, learners } = backendNow().status();
  if (learners.includes(id)) throw new Error("not supported for learner");
};

/** Returns why the client port serves only health checks and metrics, or null. */
export type ClosedReason = () => string | null;

function clientAccess(closedReason: ClosedReason): Check {
  return async (backendNow) => {
    // A member that is behind may not know yet that authentication is enabled.
    if (closedReason() !== null) await linearizableRead(backendNow);
    const reason = closedReason();
    if (reason !== null) throw new Error(reason);
  };
}

function checksOf(
  discovery: DiscoveryHealth | null,
  closedReason: ClosedReason | null,
): ReadonlyMap<string, ReadonlyMap<string, Check>> {
  const live: Check = (backendNow) => (discovery?.isSearching() === true ? Promise.resolve() : serializableRead(backendNow));
  const admitted: Check = async () => {
    const notReadyReason = discovery?.notReadyReason() ?? null;
    if (notReadyReason !== null) throw new Error(notReadyReason);
  };
  const ready = new Map([
    ["data_corruption", dataCorruption],
    ["serializable_read", serializableRead],
    ["linearizable_read", linearizableRead],
    // With discovery, a standby is a learner, and is ready if the cluster does not need its vote.
    discovery === null ? ["non_learner", nonLearner] : ["membership", admitted],
  ]);
  if (closedReason !== null) ready.set("client_access", clientAccess(closedReason));
  return new Map([
    ["livez", new Map([["serializable_read", live]])],
    ["readyz", ready],
  ]);
}

/** Counts results for the metrics. */
export interface HealthTally {
  checked(type: string, name: string, passed: boolean): void;
  /** The result of /health as a whole. */
  responded(healthy: boolean): void;
}

export function healthPages(
  backendNow: () => Backend,
  tally: HealthTally | null,
  discovery: DiscoveryHealth | null = null,
  closedReason: ClosedReason | null = null,
): [string, HttpHandler][] {
  const pages: [string, HttpHandler][] = [["/health", ({ query }) => health(backendNow, tally, query)]];
  for (const [type, checks] of checksOf(discovery, closedReason)) {
    pages.push([
      `/${type}`,
      ({ query }) => {
        const excluded = query.getAll("exclude");
        const wanted = [...checks].filter(([name]) => !excluded.includes(name));
        return run(backendNow, tally, type, wanted, query.has("verbose"));
      },
    ]);
    for (const check of checks)
      pages.push([`/${type}/${check[0]}`, ({ query }) => run(backendNow, tally, type, [check], query.has("verbose"))]);
  }
  return pages;
}

/** A failure always lists the checks. A success lists them only with `verbose`. */
async function run(
  backendNow: () => Backend,
  tally: HealthTally | null,
  type: string,
  checks: readonly (readonly [string, Check])[],
  verbose: boolean,
): Promise<HttpResponse> {
  const reasons = await Promise.all(checks.map(([, check]) => failureOf(backendNow, check)));
  const lines = checks.map(([name], index) => {
    const reason = reasons[index] ?? null;
    tally?.checked(type, name, reason === null);
    return reason === null ? `[+]${name} ok\n` : `[-]${name} failed: ${reason}\n`;
  });
  const passed = reasons.every((reason) => reason === null);
  const text = lines.join("");
  return {
    status: passed ? 200 : 503,
    type: "text/plain; charset=utf-8",
    body: passed ? `${verbose ? text : ""}ok\n` : `${text}\n`,
  };
}

async function health(backendNow: () => Backend, tally: HealthTally | null, query: URLSearchParams): Promise<HttpResponse> {
  const reason = await unhealthy(backendNow, query.getAll("exclude"), query.get("serializable") === "true");
  tally?.responded(reason === "");
  return jsonResponse(reason === "" ? 200 : 503, { health: reason === "" ? "true" : "false", reason });
}

/**
 * Returns why the member is unhealthy, or "". With `serializable`, a member that is partitioned from the others is still healthy.
 */
async function unhealthy(backendNow: () => Backend, excludedAlarms: readonly string[], serializable: boolean): Promise<string> {
  try {
    const backend = backendNow();
    // A node without a store has no alarms. The read below reports that failure.
    const alarms = await backend.node.read((machine) => machine.alarms, { consistency: "stale" }).catch(() => []);
    const alarm = alarms.find(({ type }) => !excludedAlarms.includes(type));
    if (alarm !== undefined) return `ALARM ${alarm.type}`;
    if (!serializable && backend.status().leader === null) return "RAFT NO LEADER";
  } catch (error) {
    return `RANGE ERROR:${wordsOf(error)}`;
  }
  const failure = await failureOf(backendNow, serializable ? serializableRead : linearizableRead);
  return failure === null ? "" : `RANGE ERROR:${failure}`;
}

async function failureOf(backendNow: () => Backend, check: Check): Promise<string | null> {
  try {
    await check(backendNow);
    return null;
  } catch (error) {
    return wordsOf(error);
  }
}

function wordsOf(error: unknown): string {
  const known = nodeError(error);
  return errorMessage(known);
}
