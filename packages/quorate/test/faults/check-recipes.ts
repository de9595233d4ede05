/** Checks the records of recipes.ts against the history. Every check returns its violations. */
import { ALLOWED } from "./check-outcomes.js";
import { describeEffect, type Effect, type Event, type Recipes } from "./records.js";

/** `prefix` selects the keys that the views cover. */
export function checkRecipes(recipes: Recipes, history: readonly Event[], prefix: string): string[] {
  const covered = history.filter(({ key }) => key.startsWith(prefix));
  return [
    ...checkIncrements(recipes.increments, history),
    ...checkTicks(recipes.ticks),
    ...checkOnces(recipes.onces),
    ...recipes.leaders.filter(({ token, floor }) => token < floor).map(({ token }) => `the former leader ${token} was reported`),
    ...checkViews(recipes.views, covered),
  ];
}

function checkIncrements(increments: Recipes["increments"], history: readonly Event[]): string[] {
  return increments.flatMap(({ key, by, result, value }) => {
    const totals = history.filter((event) => event.key === key).map((event) => BigInt(event.value ?? 0));
    const bit = BigInt(by);
    const applied = totals.filter((total, index) => ((total - (totals[index - 1] ?? 0n)) & bit) !== 0n).length;
    if (!ALLOWED[result].includes(applied))
      return `adding ${by} to ${key} reported ${result}, but it was applied ${applied} time(s)`;
    const isPossible = value === undefined || ((BigInt(value) & bit) !== 0n && (BigInt(value) & ~(totals.at(-1) ?? 0n)) === 0n);
    return isPossible ? [] : `adding ${by} to ${key} returned ${value}`;
  });
}

/** A paused process may start its run late, so the order that counts is that of the tokens. */
function checkTicks(ticks: Recipes["ticks"]): string[] {
  const byToken = ticks.toSorted((one, other) => one.token - other.token);
  return byToken
    .filter(({ tick }, index) => tick <= (byToken[index - 1]?.tick ?? 0))
    .map(({ tick }) => `the tick ${tick} ran twice, or after a later one`);
}

function checkOnces(onces: Recipes["onces"]): string[] {
  return onces.flatMap(({ name, event, at }) => {
    const before = onces.filter((each) => each.name === name && each.at < at).map((each) => each.event);
    if (event === "started" && before.includes("resolved")) return `${name} ran again after a call had resolved`;
    return event === "resolved" && !before.includes("ended") ? `${name} resolved before it had run` : [];
  });
}

function checkViews(views: Recipes["views"], history: readonly Event[]): string[] {
  const describe = (entries: Iterable<Effect>): string => Array.from(entries, describeEffect).sort().join(", ");
  const current = new Map<string, Event>();
  const states = new Map([[0, ""]]);
  for (const event of history) {
    if (event.value === undefined) current.delete(event.key);
    else current.set(event.key, event);
    states.set(event.revision, describe(current.values()));
  }
  return views.flatMap(({ revision, entries }) => {
    const seen = describe(entries);
    const possible = revision === undefined ? [...states] : [...states].filter(([at]) => at <= revision).slice(-1);
    return possible.some(([, state]) => state === seen) ? [] : `[${seen}] was not the state at revision ${revision ?? "(any)"}`;
  });
}
