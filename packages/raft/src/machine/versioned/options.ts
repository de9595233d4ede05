/** Validates the options of a versioned definition. */
import { checkOptionNames, invalid, shown } from "../../runtime/api/given-options.js";
import type { TimeLimit } from "../../runtime/api/time-limit.js";
import { kindOf } from "../values/values.js";
import type { VersioningOptions } from "./types.js";

export type Migration = (state: unknown) => unknown;

export interface Versioning {
  readonly version: number;
  /** The highest version to which this definition lets the state be migrated. */
  readonly allowed: number;
  readonly migrations: ReadonlyMap<number, Migration>;
  readonly limits: { readonly timers: number; readonly events: number };
  readonly timeLimit: TimeLimit;
}

const NAMES = ["version", "migrations", "holdAtVersion", "events", "limits", "timeLimitMs"];
/** Each version takes a log entry, so this also rules out timestamps and similar numbers. */
const MAX_VERSION = 10_000;
/** Below the capacity of a Map. */
const MAX_LIMIT = 10_000_000;
export const DAY_MS = 86_400_000;

/** Returns null for a definition without `version`. */
export function checkVersioning(
  options: VersioningOptions<never, unknown> & { readonly version?: unknown },
  timeLimit: TimeLimit,
): Versioning | null {
  const { migrations = {}, limits = {} } = options;
  if (!isWhole(options.version, 1, MAX_VERSION)) {
    // Released versions ignored unknown options, such as the `version` of a spread package.json, so these cannot be errors.
    for (const [name, value] of Object.entries(options))
      if (value !== undefined && /^(versions?|verison|migrations|holdAtVersion|events)$/i.test(name))
        process.emitWarning(
          `defineMachine ignores ${name} (${shown(value)}), so the machine is not versioned: set version to a whole number from 1 to ${MAX_VERSION}`,
          "QuorateWarning",
        );
    return null;
  }
  checkOptionNames("defineMachine", options, NAMES, "{ version }");
  checkOptionNames("limits", limits, ["timers", "events"], "{ timers } or { events }");
  const { version } = options;
  return {
    version,
    allowed: checkWhole("holdAtVersion", options.holdAtVersion ?? version, 0, version),
    migrations: checkMigrations(migrations, version),
    limits: {
      timers: checkWhole("limits.timers", limits.timers ?? 1_000_000, 1, MAX_LIMIT),
      events: checkWhole("limits.events", limits.events ?? 100_000, 1, MAX_LIMIT),
    },
    timeLimit,
  };
}

export function checkTimeLimit(options: { readonly timeLimitMs?: unknown; readonly allowTermination?: unknown }): TimeLimit {
  const { timeLimitMs: ms, allowTermination = true } = options;
  if (ms !== undefined && ms !== Number.POSITIVE_INFINITY && !isWhole(ms, 1, DAY_MS))
    throw invalid(`timeLimitMs is ${shown(ms)}: it must be a whole number from 1 to ${DAY_MS}, or Infinity`);
  // Released versions ignored this key, so an invalid value cannot be an error.
  if (typeof allowTermination !== "boolean")
    process.emitWarning(
      `defineMachine ignores allowTermination (${shown(allowTermination)}), so termination stays on: pass true or false`,
      "QuorateWarning",
    );
  return { ms, allowTermination: allowTermination !== false };
}

function checkMigrations(given: unknown, version: number): ReadonlyMap<number, Migration> {
  if (kindOf(given) !== "object")
    throw invalid(`migrations is ${shown(given)}: it must be an object such as { 2(state) { state.waitlist = []; } }`);
  const migrations = new Map<number, Migration>();
  for (const [key, migration] of Object.entries(given as object) as [string, unknown][]) {
    if (!/^[1-9]\d*$/.test(key) || Number(key) < 2 || Number(key) > version)
      throw invalid(
        `migrations has the key ${shown(key)}, but version is ${version}: each key must be the version that its migration produces, from 2 up to version`,
      );
    if (typeof migration !== "function" || Symbol.toStringTag in migration)
      throw invalid(`migrations[${key}] is ${shown(migration)}: it must be a synchronous function`);
    migrations.set(Number(key), migration as Migration);
  }
  return migrations;
}

function isWhole(value: unknown, lowest: number, highest: number): value is number {
  return typeof value === "number" && Number.isInteger(value) && value >= lowest && value <= highest;
}

export function checkWhole(name: string, value: unknown, lowest: number, highest: number): number {
  if (isWhole(value, lowest, highest)) return value;
  throw invalid(`${name} is ${shown(value)}: it must be a whole number from ${lowest} to ${highest}`);
}
