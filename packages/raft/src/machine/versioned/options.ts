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
  /** The steps that are functions, by the version that they produce. */
  readonly migrations: ReadonlyMap<number, Migration>;
  /** The steps that are declared as null. */
  readonly nullSteps: ReadonlySet<number>;
  /** The lowest version from which every step up to `version` is declared. */
  readonly oldest: number;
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
    keyBytes = 160 * 1024 * 1024,
    keyResultBytes = 64 * 1024,
  } = readMachineOptions("limits", options.limits);
  const allowed = checkInteger("holdAtVersion", options.holdAtVersion ?? version, 1, version);
  if (options.heldInitial !== undefined && allowed === version)
    throw invalidOption(
      "heldInitial",
      undefined,
      `has no effect, because holdAtVersion (${options.holdAtVersion}) must be less than version (${version}): set it to the version of heldInitial, or remove heldInitial`,
    );
  const steps = checkMigrations(options.migrations ?? {}, version);
  if (options.heldInitial !== undefined && allowed < steps.oldest)
    throw invalid(
      `migrations lacks step ${steps.oldest}, which a state that starts from heldInitial needs: add that migration, or declare \`${steps.oldest}: null\` if version ${steps.oldest} needs no change to the state`,
    );
  return {
    version,
    allowed,
    initialVersion: options.heldInitial !== undefined ? allowed : version,
    ...steps,
    limits: { timers, events, keyMs, keyBytes, keyResultBytes },
    timeLimit: { ms: options.timeLimitMs },
  };
}

function checkMigrations(given: unknown, version: number): Pick<Versioning, "migrations" | "nullSteps" | "oldest"> {
  if (kindOf(given) !== "object")
    throw invalid(`migrations is ${shown(given)}: it must be an object such as { 2(state) { state.waitlist = []; } }`);
  const migrations = new Map<number, Migration>();
  const nullSteps = new Set<number>();
  for (const [key, migration] of Object.entries(given as object) as [string, unknown][]) {
    if (!/^[1-9]\d*$/.test(key) || Number(key) < 2 || Number(key) > version)
      throw invalid(
        `migrations has the key ${shown(key)}, but version is ${version}: each key must be the version that its migration produces, from 2 up to version`,
      );
    if (migration === null) nullSteps.add(Number(key));
    else if (typeof migration === "function" && !(Symbol.toStringTag in migration))
      migrations.set(Number(key), migration as Migration);
    else
      throw invalid(
        `migrations[${key}] is ${shown(migration)}: it must be a synchronous function, or null if the state needs no change`,
      );
  }
  let oldest = version;
  while (migrations.has(oldest) || nullSteps.has(oldest)) oldest -= 1;
  return { migrations, nullSteps, oldest };
}

/** For a value whose range depends on another one. */
export function checkInteger(name: string, value: unknown, lowest: number, highest: number): number {
  return readOption(name, wholeFrom(lowest, highest), value) as number;
}
