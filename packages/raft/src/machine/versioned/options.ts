/** Validates the options of a versioned definition. */
import { invalid, invalidOption, shown } from "../../runtime/api/given-options.js";
import { readMachineOptions } from "../../runtime/api/machine-options.js";
import { readOption, wholeFrom } from "../../runtime/api/option-rules.js";
import type { TimeLimit } from "../../runtime/api/time-limit.js";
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
  readonly limits: Required<NonNullable<VersioningOptions<never, unknown>["limits"]>>;
  readonly timeLimit: TimeLimit;
}

export function checkVersioning(
  options: VersioningOptions<never, unknown> & { readonly version: number; readonly timeLimitMs?: number | undefined },
): Versioning {
  const { version } = options;
  // A default would convert the stored state of a classic machine without anyone having decided to.
  if (version === undefined)
    throw invalid(
      "defineMachine needs a version: add version: 1. If a cluster already runs this machine, change nothing else, and stop all its members before you upgrade them",
    );
  const {
    timers = 1_000_000,
    events = 100_000,
    keyMs = 3_600_000,
    keyBytes = 128 * 1024 * 1024,
    keyResultBytes = 64 * 1024,
  } = readMachineOptions("limits", options.limits);
  const allowed = checkInteger("holdAtVersion", options.holdAtVersion ?? version, 1, version);
  if (options.heldInitial !== undefined && allowed === version)
    throw invalidOption(
      "heldInitial",
      undefined,
      `has no effect, because holdAtVersion (${options.holdAtVersion}) must be less than version (${version}): set it to the version of heldInitial, or remove heldInitial`,
    );
  return {
    version,
    allowed,
    initialVersion: options.heldInitial !== undefined ? allowed : version,
    migrations: checkMigrations(options.migrations ?? {}, version),
    limits: { timers, events, keyMs, keyBytes, keyResultBytes },
    timeLimit: { ms: options.timeLimitMs },
  };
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
