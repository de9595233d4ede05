/** Validates the options of a versioned definition. */
import { checkOptionNames, invalid, shown } from "../../runtime/api/given-options.js";
import { MACHINE_OPTIONS } from "../../runtime/api/machine-options.js";
import { readOption, readOptions, wholeFrom } from "../../runtime/api/option-rules.js";
import type { TimeLimit } from "../../runtime/api/time-limit.js";
import { hiddenKeyWarning } from "../drafts/hidden-keys.js";
import type { Strictness } from "../drafts/scope.js";
import { kindOf } from "../values/values.js";
import type { VersioningOptions } from "./types.js";

export type Migration = (state: unknown) => unknown;

export interface Versioning {
  readonly version: number;
  /** The highest version to which this definition lets the state be migrated. */
  readonly allowed: number;
  /** The version at which a new state starts. It is below `version` if `heldInitial` applies. */
  readonly initialVersion: number;
  readonly migrations: ReadonlyMap<number, Migration>;
  readonly limits: { readonly timers: number; readonly events: number };
  readonly strictness: Strictness;
  readonly timeLimit: TimeLimit;
  /** A migration works on plain data, so only termination can stop it. */
  readonly migrationLimit: TimeLimit;
}

const NAMES = ["version", "migrations", "holdAtVersion", "events", "limits", "timeLimitMs"];
const VERSIONING_NAME = /^(versions?|verison|migrations|holdAtVersion|heldInitial|events)$/i;
/** Each version takes a log entry, so this also rules out timestamps and similar numbers. */
const MAX_VERSION = 10_000;

/** Returns null for a definition without `version`. */
export function checkVersioning(
  options: VersioningOptions<never, unknown> & { readonly version?: unknown },
  timeLimit: TimeLimit,
): Versioning | null {
  const { version, migrations = {}, limits = {} } = options;
  if (typeof version !== "number" || !wholeFrom(1, MAX_VERSION).accepts(version)) {
    // Released versions ignored unknown options, such as the `version` of a spread package.json, so these cannot be errors.
    for (const [name, value] of Object.entries(options))
      if (name === "strict" ? Boolean(value) : value !== undefined && VERSIONING_NAME.test(name))
        process.emitWarning(
          `defineMachine ignores ${name} (${shown(value)}), so the machine is not versioned: set version to a whole number from 1 to ${MAX_VERSION}`,
          "QuorateWarning",
        );
    return null;
  }
  checkOptionNames("defineMachine", options, NAMES, "{ version }");
  checkOptionNames("limits", limits, ["timers", "events"], "{ timers } or { events }");
  const { timers = 1_000_000, events = 100_000 } = readMachineOptions("limits", limits);
  const isStrict = readMachineOptions("defineMachine", { strict: options.strict }).strict === true;
  const allowed = checkInteger("holdAtVersion", options.holdAtVersion ?? version, 0, version);
  // An unversioned log is replayed from `initial`, so it must not start from a state that a later deploy removes.
  const holdsVersion = allowed > 0 && allowed < version;
  if (options.heldInitial !== undefined && !holdsVersion)
    process.emitWarning(
      `defineMachine ignores heldInitial, because holdAtVersion (${options.holdAtVersion}) must be at least 1 and less than version (${version}): set it to the version of heldInitial, or remove heldInitial`,
      "QuorateWarning",
    );
  return {
    version,
    allowed,
    initialVersion: options.heldInitial !== undefined && holdsVersion ? allowed : version,
    migrations: checkMigrations(migrations, version),
    limits: { timers, events },
    strictness: isStrict ? "strict" : { warn: hiddenKeyWarning() },
    timeLimit: { allowTermination: !isStrict, ...timeLimit },
    migrationLimit: timeLimit,
  };
}

export function checkTimeLimit(options: {
  readonly timeLimitMs?: number | undefined;
  readonly allowTermination?: unknown;
}): TimeLimit {
  const { timeLimitMs, allowTermination } = readMachineOptions("defineMachine", {
    timeLimitMs: options.timeLimitMs,
    allowTermination: options.allowTermination,
  });
  return { ms: timeLimitMs, ...(typeof allowTermination === "boolean" && { allowTermination }) };
}

export function readMachineOptions<Options extends object>(call: keyof typeof MACHINE_OPTIONS, given: Options): Options {
  const warn = (message: string): void => process.emitWarning(`${call}: ${message}`, "QuorateWarning");
  return readOptions(MACHINE_OPTIONS[call], given, warn, call === "limits" ? "limits." : "");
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

/** For a value whose range depends on another one. */
export function checkInteger(name: string, value: unknown, lowest: number, highest: number): number {
  return readOption(name, wholeFrom(lowest, highest), value) as number;
}
