/** A run as the fragment of a URL, such as `#seed=1&nodes=5&t=420000&do=300000.write.a_400000.crash.a`. */
import { parseAction, type TimedAction } from "./actions.js";
import {
  InputError,
  MAX_ACTIONS,
  MAX_INITIAL_NODES,
  MAX_LINK_CHARACTERS,
  MAX_RUN_MICROS,
  MAX_SEED,
  MIN_NODES,
  quoted,
} from "./limits.js";
import { isScenarioId, SCENARIO_IDS, SCENARIOS, type ScenarioId } from "./scenarios.js";

export interface Setup {
  readonly seed: number;
  readonly nodes: number;
  readonly scenario: ScenarioId | null;
}

export interface Link extends Setup {
  /** In order of time. They may lie after `at`, if the user has rewound. */
  readonly actions: readonly TimedAction[];
  /** The time to show. Null means the beginning of the run, or the first step of its scenario. */
  readonly at: number | null;
}

/** With this seed, one timer expires well before the others, so the first election is easy to follow. */
export const DEFAULT_LINK: Link = { seed: 5, nodes: 5, scenario: null, actions: [], at: null };

export function scenarioLink(scenario: ScenarioId): Link {
  return { ...DEFAULT_LINK, scenario, nodes: SCENARIOS[scenario].nodes };
}

export function formatLink({ seed, nodes, scenario, actions, at }: Link): string {
  const parts = scenario === null ? [`seed=${seed}`, `nodes=${nodes}`] : [`scenario=${scenario}`];
  if (at !== null) parts.push(`t=${at}`);
  if (actions.length > 0) parts.push(`do=${actions.map(formatAction).join("_")}`);
  return `#${parts.join("&")}`;
}

function formatAction({ at, kind, target }: TimedAction): string {
  return target === "" ? `${at}.${kind}` : `${at}.${kind}.${target}`;
}

/** Throws an InputError if the fragment is not a valid link. */
export function parseLink(fragment: string): Link {
  if (fragment.length > MAX_LINK_CHARACTERS)
    throw new InputError(`It has ${fragment.length} characters, and the limit is ${MAX_LINK_CHARACTERS}.`);
  const fields = new URLSearchParams(fragment.replace(/^#/, ""));
  const scenario = fields.get("scenario");
  const known = [...(scenario === null ? ["seed", "nodes"] : ["scenario"]), "t", "do"];
  for (const name of fields.keys())
    if (!known.includes(name)) throw new InputError(`Its field ${quoted(name)} is not one of ${known.join(", ")}.`);
  const time = fields.get("t");
  const run = {
    at: time === null ? null : parseWhole("time", time, 0, MAX_RUN_MICROS),
    actions: parseActions(fields.get("do") ?? ""),
  };
  if (scenario === null) {
    const seed = parseWhole("seed", fields.get("seed") ?? String(DEFAULT_LINK.seed), 0, MAX_SEED);
    const nodes = parseWhole("number of nodes", fields.get("nodes") ?? String(DEFAULT_LINK.nodes), MIN_NODES, MAX_INITIAL_NODES);
    return { seed, nodes, scenario, ...run };
  }
  if (!isScenarioId(scenario)) throw new InputError(`The scenario ${quoted(scenario)} is not one of ${SCENARIO_IDS.join(", ")}.`);
  return { ...scenarioLink(scenario), ...run };
}

function parseWhole(what: string, text: string, min: number, max: number): number {
  const value = /^\d{1,16}$/.test(text) ? Number(text) : -1;
  if (value < min || value > max)
    throw new InputError(`The ${what} is ${quoted(text)}, but it must be an integer from ${min} to ${max}.`);
  return value;
}

function parseActions(text: string): TimedAction[] {
  const parts = text === "" ? [] : text.split("_");
  if (parts.length > MAX_ACTIONS) throw new InputError(`It has ${parts.length} actions, and the limit is ${MAX_ACTIONS}.`);
  let previous = 0;
  return parts.map((part, index) => {
    const [time = "", kind = "", ...target] = part.split(".");
    const action = parseAction(kind, target.join("."));
    if (action === null)
      throw new InputError(`Action ${index + 1} is ${quoted(part)}, which is invalid. The link may have been cut off.`);
    previous = parseWhole(`time of action ${index + 1}`, time, previous, MAX_RUN_MICROS);
    return { ...action, at: previous };
  });
}
