/** The pure decisions of routed calls. */
import { expect, it } from "vitest";
import { NO_CONFIGURATION } from "../../../src/core/index.js";
import {
  afterSilence,
  chooseHost,
  type HostState,
  mayRetry,
  mayServe,
  pauseAfter,
} from "../../../src/runtime/host/routing/rules.js";

it("a call goes to the first host that is up and has not been tried", () => {
  const states: Record<string, HostState> = { a: "down", b: "closing", c: "down", d: "up", e: "up" };
  const choose = (tried: string) => chooseHost("abcde", new Set(tried), (host) => states[host] ?? "down");
  expect(["", "d", "de"].map(choose)).toEqual(["d", "e", null]);
});

it("a replica serves only while it will learn the outcome of its commands", () => {
  const staged = {
    ...NO_CONFIGURATION,
    voters: ["a", "b"],
    learners: ["c"],
    staged: { promote: ["c"], remove: ["a"], demote: [] },
  };
  const joint = { ...NO_CONFIGURATION, voters: ["b", "c"], votersOutgoing: ["a", "b"] };
  expect(["a", "b", "c"].map((id) => mayServe(staged, id, "follower"))).toEqual([false, true, false]);
  expect([mayServe(staged, "a", "leader"), mayServe(joint, "a", "leader"), mayServe(joint, "c", "follower")]).toEqual([
    true,
    false,
    true,
  ]);
});

it("a command is sent again only if it has certainly not run, and another replica may accept it", () => {
  for (const code of ["notLeader", "closed", "failed", "removed", "outdated"] as const) {
    expect(mayRetry("command", { code, outcome: "not-executed" })).toBe(true);
    expect(mayRetry("command", { code, outcome: "not-executed", reason: "groupNotFound" })).toBe(false);
    for (const outcome of ["unknown", "executed"] as const) expect(mayRetry("command", { code, outcome })).toBe(false);
  }
  for (const code of ["overloaded", "timeout", "tooLarge"] as const)
    expect(mayRetry("command", { code, outcome: "not-executed" })).toBe(false);
  expect(mayRetry("watch", { code: "overloaded", outcome: "not-executed" })).toBe(true);
  expect([afterSilence("command", true), afterSilence("command", false), afterSilence("query", true)]).toEqual([
    "unknown",
    "retry",
    "retry",
  ]);
});

it("the pause doubles up to a limit, even after days", () => {
  expect([0, 1, 100_000].map((round) => pauseAfter("query", round, 1_000_000))).toEqual([2000, 4000, 250_000]);
  expect(pauseAfter("watch", 100_000, 1_000_000)).toBe(2_000_000);
});
