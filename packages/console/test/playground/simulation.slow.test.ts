/** The playground's engine, in Node.js: scenarios, actions, explanations and replay. */

import { readdirSync, readFileSync } from "node:fs";
import { seedCount } from "@quorate/test-support";
import { describe, expect, test } from "vitest";
import { FOLLOWER_REASONS } from "../../src/playground/engine/explain.js";
import { SeededRandom } from "../../src/playground/engine/raft.js";
import { SimulationPlayer } from "../../src/playground/engine/simulation-player.js";
import type { Action, ActionKind } from "../../src/playground/model/actions.js";
import { MAX_ACTIONS, MAX_RUN_MICROS, NAMES } from "../../src/playground/model/limits.js";
import { DEFAULT_LINK, formatLink, type Link, parseLink, scenarioLink } from "../../src/playground/model/link.js";
import { RULES, SOURCE_ROOT } from "../../src/playground/model/rules.js";
import { SCENARIO_IDS } from "../../src/playground/model/scenarios.js";

const SOURCES = new URL(`../../../../${SOURCE_ROOT}`, import.meta.url);
const plain = (text: string): string => text.replaceAll(/[‹›]/g, "");
const titles = (player: SimulationPlayer): string[] => player.events.map(({ title }) => plain(title));
const whyOf = (player: SimulationPlayer, title: string): string =>
  plain(player.events.find((event) => plain(event.title) === title)?.why ?? "");
const nodeOf = (player: SimulationPlayer, name: string) => player.frame().nodes.find((node) => node.name === name);

function linkOf(player: SimulationPlayer): Link {
  const { origin } = player.outline();
  if (origin.kind !== "simulation") throw new Error("not a simulation");
  return parseLink(formatLink({ ...origin.link, at: player.now }));
}

/** Elects node a, and then performs each action, such as "crash b", with 300 ms in between. */
function after(...actions: string[]): SimulationPlayer {
  const player = new SimulationPlayer(parseLink("#do=0.timeout.a&t=300000"));
  for (const action of actions) {
    const [kind, target = ""] = action.split(" ");
    player.act({ kind: kind as ActionKind, target });
    player.seek(player.now + 300_000);
  }
  expect(player.frame().violation).toBeNull();
  return player;
}

describe("citations", () => {
  test.each(Object.entries(RULES))("%s cites a definition that exists", (_id, { file, symbol }) => {
    expect(readFileSync(new URL(file, SOURCES), "utf8")).toMatch(new RegExp(`\\b(function|class) ${symbol}\\b`));
  });

  test("every step-down reason that has an explanation exists in the core", () => {
    const files = readdirSync(new URL("core", SOURCES), { recursive: true, encoding: "utf8" }).filter((name) =>
      name.endsWith(".ts"),
    );
    const core = files.map((name) => readFileSync(new URL(`core/${name}`, SOURCES), "utf8")).join("");
    expect([...FOLLOWER_REASONS.keys()].filter((reason) => !core.includes(`"${reason}"`))).toEqual([]);
  });
});

describe("scenarios", () => {
  test.each(SCENARIO_IDS)("%s reaches its outcome without violating an invariant", (id) => {
    const player = new SimulationPlayer(scenarioLink(id));
    const outcome = player.outline().chapters.at(-1);
    expect(outcome?.holds).toBe(true);
    player.seek((outcome?.at ?? 0) + 500_000);
    expect(player.frame().violation).toBeNull();
  });

  test("a denied vote is explained with the logs that the voter compared", () => {
    const player = new SimulationPlayer(scenarioLink("log-repair"));
    player.seek(player.horizon);
    const denial = player.events.findLast(({ title }) => plain(title) === "d denied g's vote: g's log is behind");
    expect(denial?.rule).toBe("upToDate");
    expect(plain(denial?.why ?? "")).toBe("d's log ends at index 12 in term 7, and g's ends at index 10 in term 6.");
  });

  test("the commit of a joint entry is explained with both majorities", () => {
    const player = new SimulationPlayer(scenarioLink("joint-consensus"));
    player.seek(player.horizon);
    expect(whyOf(player, "a committed up to index 6")).toBe(
      "A majority of the old voters (a and c) and a majority of the new voters (a, d and e) stored entry 6, which is from the current term, 1.",
    );
  });

  test("an action ends the script", () => {
    const player = new SimulationPlayer(scenarioLink("pre-vote"));
    player.act({ kind: "write", target: "b" });
    player.seek(player.now + 500_000);
    const chapterCount = new SimulationPlayer(scenarioLink("pre-vote")).outline().chapters.length;
    expect(player.outline()).toMatchObject({ chapters: { length: 1 }, chapterCount });
    expect(player.frame().partition).toEqual([]);
    expect(titles(player)).toContain("b acknowledged x = 1");
  });
});

describe("actions", () => {
  test.each([
    [["write b", "read c"], "c returned x = 1 (linearizable)"],
    [["write a", "partition e", "write a", "staleRead e"], "e returned x = 1 (stale)"],
    [["crash b", "restart b"], "b started as a follower"],
    [["pause a", "heal", "resume a"], "a stepped down"],
    [["transfer c"], "c became leader of term 2"],
    [["add f"], "The membership change is complete"],
    [["remove e", "heal"], "e left the cluster"],
    [["crash e", "write a", "snapshot a", "restart e"], "e installed a snapshot at index 2"],
    [["crash b", "write b"], "The request was not delivered"],
    [["snapshot a", "snapshot a"], "a already has a snapshot at index 1"],
  ])("%j leads to: %s", (actions, title) => {
    expect(titles(after(...actions))).toContain(title);
  });

  test.each([
    [["write b"], "c applied entry 2", true],
    [["write b"], "c appended entry 2", true],
    [["crash e", "write a", "write a", "restart e"], "e caught up on entries 2–3", undefined],
    [["crash e", "remove e", "restart e", "heal", "heal", "heal"], "e shut down", undefined],
  ])("%j lists: %s", (actions, title, isMinor) => {
    const found = after(...actions).events.filter((event) => plain(event.title) === title);
    expect(found.map(({ minor }) => minor)).toEqual([isMinor]);
  });

  test.each([
    [
      "crash a,crash b,crash c,heal,write d",
      "There is no majority, so there is no leader. Of 5 voters, d can reach only d and e.",
    ],
    ["partition ab,write a", /^There is no majority on this side .* only a and b\.$/],
    ["pause a,pause b,pause c,heal,read d", /^There is no majority/],
    ["partition f,add f,add g", "The node reports: another membership change is in progress."],
  ])("the failure after %s is explained in terms of the cluster", (actions, why) => {
    const player = after(...actions.split(","));
    player.seek(player.now + 1_000_000);
    expect(plain(player.events.findLast(({ tone }) => tone === "bad")?.why ?? "")).toMatch(why);
  });

  test("a write that the leader has appended before it loses its majority may still take effect", () => {
    const player = new SimulationPlayer(parseLink("#t=1500000&do=0.timeout.a_300000.partition.ab_300000.write.a"));
    expect(player.events.findLast(({ tone }) => tone === "bad")?.why).toMatch(/^There is no majority.*may still take effect/);
  });

  test.each([
    ["400000.remove.a", "a committed up to index 3", /^A majority \([b-e, and]+\) stored entry 3/],
    ["300000.write.a_320000.crash.a", "The outcome of the write x = 1 is unknown", /^a stopped .* may still take effect\.$/],
    ["300000.read.b_310000.powerOff.b", "The read failed", /^b stopped before it responded\.$/],
    ["300000.partition.b_300000.read.b_1299000.heal", "The read failed", /^The request timed out\.$/],
  ])("after %s, the list has: %s", (actions, title, why) => {
    expect(whyOf(new SimulationPlayer(parseLink(`#t=1500000&do=${actions}`)), title)).toMatch(why);
  });

  test.each([
    ["300000.crash.a", true],
    ["300000.powerOff.a", false],
    ["300000.partition.a_300000.crash.a", false],
    ["300000.powerOff.a_300000.restart.a_320000.crash.a", true],
  ])("after %s, a refused connection shortens the election: %s", (actions, isRefused) => {
    const player = new SimulationPlayer(parseLink(`#t=1000000&do=${actions}`));
    expect(player.events.some(({ why }) => why.includes("refused a connection"))).toBe(isRefused);
    expect(titles(player)).toContainEqual(expect.stringMatching(/^[b-e] became leader/));
  });

  test("a node that is removed while it is down is shown as removed, unlike one that is being added", () => {
    const player = after("crash e", "remove e", "partition f", "add f");
    expect(player.frame().nodes.filter(({ isRemoved }) => isRemoved)).toMatchObject([
      { name: "e", condition: "down", notes: ["removed"] },
    ]);
  });

  test("a node that has applied nothing writes no snapshot", () => {
    const player = new SimulationPlayer(parseLink("#t=50000&do=0.snapshot.a"));
    expect(titles(player)).toContain("Nothing to snapshot yet");
    expect(player.events.at(-1)?.why).toBe("This node has not applied any entry yet, so it has no state to snapshot.");
  });

  test("a node counts as running only once it has read its disk", () => {
    const player = after("write a", "crash b");
    player.act({ kind: "restart", target: "b" });
    expect(nodeOf(player, "b")).toMatchObject({ condition: "starting", isRunning: false });
    player.seek(player.now + 50_000);
    expect(nodeOf(player, "b")).toMatchObject({ condition: "up", isRunning: true });
  });

  test("a slow disk delays a follower's sync, but not the commit", () => {
    const player = after("slowDisk b");
    player.act({ kind: "write", target: "a" });
    player.seek(player.now + 60_000);
    expect(nodeOf(player, "a")).toMatchObject({ commitIndex: 2 });
    expect(nodeOf(player, "b")).toMatchObject({ lastLogIndex: 2, durableIndex: 1, progress: { matchIndex: 1 } });
  });

  test("a dropped message never arrives, and its entry is sent again", () => {
    const player = after();
    player.act({ kind: "write", target: "a" });
    const message = player.frame().messages.find(({ title }) => title === "AppendEntries from a to b");
    player.act({ kind: "drop", target: String(message?.id) });
    player.seek(player.now + 25_000);
    expect([nodeOf(player, "b")?.lastLogIndex, nodeOf(player, "c")?.lastLogIndex]).toEqual([1, 2]);
    player.seek(player.now + 300_000);
    expect(nodeOf(player, "b")?.lastApplied).toBe(2);
  });

  test("an action after a rewind discards the later ones", () => {
    const player = after("crash b", "crash c");
    player.seek(400_000);
    player.act({ kind: "write", target: "a" });
    expect(linkOf(player).actions.map(({ kind }) => kind)).toEqual(["timeout", "crash", "write"]);
  });

  test("the longest list of actions fits into a link, and one more is refused", () => {
    const actions = Array.from(
      { length: MAX_ACTIONS },
      () => ({ at: MAX_RUN_MICROS, kind: "partition", target: NAMES }) as const,
    );
    expect(parseLink(formatLink({ ...DEFAULT_LINK, actions })).actions).toEqual(actions);
    const player = new SimulationPlayer({ ...DEFAULT_LINK, actions: actions.map((action) => ({ ...action, at: 0 })) });
    expect(() => player.act({ kind: "heal", target: "" })).toThrow("at most 500 actions");
  });
});

describe("replay", () => {
  const KINDS =
    "write write read staleRead crash powerOff restart restart restart pause resume resume timeout slowDisk fastDisk snapshot transfer add remove partition heal drop";
  const seeds = Array.from({ length: Number(process.env["PLAYGROUND_SEEDS"] ?? seedCount(12)) }, (_, seed) => seed);

  function randomAction(random: SeededRandom, player: SimulationPlayer): Action {
    const kind = random.pick(KINDS.split(" ")) as ActionKind;
    const name = (): string => random.pick(NAMES.slice(0, 7).split("")) ?? "a";
    if (kind === "drop") return { kind, target: String(random.pick(player.frame().messages)?.id ?? 0) };
    return { kind, target: kind === "heal" ? "" : kind === "partition" ? name() + name() : name() };
  }

  test.each(seeds)("seed %i: after random actions, steps and rewinds, the link reproduces the state", (seed) => {
    const random = new SeededRandom(seed);
    const player = new SimulationPlayer({ ...DEFAULT_LINK, seed, nodes: random.between(3, 7) });
    for (let count = 0; count < 60; count += 1) {
      if (random.chance(300)) player.seek(player.nextEventTime(() => true));
      else if (random.chance(800)) player.seek(player.now + random.between(random.chance(30) ? -200_000 : 0, 120_000));
      player.act(randomAction(random, player));
    }
    player.seek(player.now + 100_000);
    expect(player.frame().violation).toBeNull();
    const reopened = new SimulationPlayer(linkOf(player));
    expect(reopened.frame()).toEqual(player.frame());
    expect(reopened.events).toEqual(player.events);
  });

  test("another seed gives another run", () => {
    const hashOf = (seed: number) => new SimulationPlayer({ ...DEFAULT_LINK, seed, at: 500_000 }).frame().hash;
    expect(hashOf(1)).not.toBe(hashOf(2));
  });
});

test.each([
  ["#seed=abc", 'The seed is "abc"'],
  ["#nodes=99", "from 3 to 7"],
  ["#t=1e99", 'The time is "1e99"'],
  ["#scenario=constructor", "is not one of first-election"],
  ["#scenario=pre-vote&seed=2", 'field "seed" is not one of scenario, t, do'],
  ["#do=5.crash.z", 'Action 1 is "5.crash.z"'],
  ["#do=5.crash.a_9.cra", "may have been cut off"],
  ["#do=9.heal_5.heal", 'The time of action 2 is "5"'],
  [`#do=${"1.heal_".repeat(501)}1.heal`, "502 actions, and the limit is 500"],
  [`#seed=${"1".repeat(20_000)}`, "the limit is 16384"],
])("invalid link %#: the error says what is wrong", (fragment, message) => {
  expect(() => parseLink(fragment)).toThrow(message);
});

test("a new cluster opens just before its first election timeout, unless the link has a time", () => {
  const player = new SimulationPlayer(DEFAULT_LINK);
  const shown = () => player.events.filter(({ minor }) => minor !== true);
  expect(shown()).toEqual([]);
  player.seek(player.now + 15_000);
  expect(shown()).not.toEqual([]);
  expect(new SimulationPlayer({ ...DEFAULT_LINK, at: 0 }).now).toBe(0);
});
