/** A misspelled option is rejected, with the name that was probably meant. */
import { describe, expect, test } from "vitest";
import { findUnknownOption, isRecord, nearestName, refuseUnknownOptions } from "../../src/core/option-names.js";
import { startCore } from "./one-core.js";

describe("an unknown option", () => {
  const KNOWN = ["signal", "timeoutMs"];
  const MANY = Array.from({ length: 50 }, (_, index) => `known${index}`);

  test("keeps a core from starting", () => {
    const start = () => startCore({ options: { priorty: 2 } as object });
    expect(start).toThrow(new RangeError("Raft has no option priorty: did you mean priority? If not, remove it"));
  });

  test.each([
    ["the name that it resembles", "timeout", KNOWN, "did you mean timeoutMs? If not, remove it"],
    ["the known names, if it resembles none", "password", KNOWN, "remove it, or use one of signal, timeoutMs"],
    ["no names, if there are too many to list", "password", MANY, "remove it"],
  ])("is reported without its value, and with %s", (_what, option, known, remedy) => {
    const message = `get has no option ${option}: ${remedy}`;
    expect(findUnknownOption("get", { [option]: "secret" }, known)).toEqual({ option, message });
  });

  test("counts as absent if its value is undefined", () => {
    expect(findUnknownOption("get", { signal: 1, other: undefined }, KNOWN)).toBeNull();
  });

  test("cannot add lines to the message, or make it long", () => {
    const message = findUnknownOption("get", { [`a\n${"b".repeat(10_000)}`]: 1 }, KNOWN)?.message;
    expect(message).toMatch(/^get has no option a\\nb{1,200}: remove it/);
  });
});

describe("the options of a call", () => {
  test.each([
    ["a literal", {}],
    ["an instance of a class", new (class Settings {})()],
    ["a module namespace", Object.create(null, { [Symbol.toStringTag]: { value: "Module" } })],
  ])("may be %s", (_what, given) => {
    expect(isRecord(given)).toBe(true);
  });

  test.each([[undefined], [null], [5], ["signal"], [[]], [new Map()], [Promise.resolve({})]])("must not be %o", (given) => {
    const error = new TypeError("the options of get must be an object with any of signal, timeoutMs");
    expect(() => refuseUnknownOptions("get", given, ["signal", "timeoutMs"])).toThrow(error);
  });
});

describe("the suggested name", () => {
  const NAMES = ["priority", "dataDir", "clusterToken", "electionTimeoutMs", "snapshotLogEntries", "ttl"];

  test.each([
    ["a missing letter", "priorty", "priority"],
    ["an extra letter", "prioritiy", "priority"],
    ["a wrong letter", "ttk", "ttl"],
    ["swapped letters", "tlt", "ttl"],
    ["several typos", "elektionTymeoutsMs", "electionTimeoutMs"],
    ["another case", "TTL", "ttl"],
    ["other separators", "--SNAPSHOT__LOG--", "snapshotLogEntries"],
    ["reordered words", "tokenCluster", "clusterToken"],
    ["a missing word", "token", "clusterToken"],
    ["an extra word", "election_priority", "priority"],
  ])("allows for %s", (_what, given, meant) => {
    expect(nearestName(given, NAMES)).toBe(meant);
  });

  test.each([
    ["an unrelated name", "password"],
    ["an empty name", ""],
    ["a short name that is mostly different", "tax"],
    ["a name that shares only one of its words", "clusterMembership"],
    ["a name that lacks two words", "snapshot"],
    ["a long name with many typos", "snopshutLagIntreas"],
  ])("is absent for %s", (_what, given) => {
    expect(nearestName(given, NAMES)).toBeUndefined();
  });

  test.each([
    ["fewer typos to more", "timeout", "timeouts", "timeoffs"],
    ["a typo to a missing word", "listen", "listens", "listenClient"],
    ["a missing word to many typos", "client", "clientAddress", "plants"],
    ["reordered words to a typo", "dirData", "dataDir", "dirDate"],
    ["other separators to a typo", "datadir", "dataDir", "datadirs"],
  ])("prefers %s, in any order", (_what, given, better, worse) => {
    expect([nearestName(given, [better, worse]), nearestName(given, [worse, better])]).toEqual([better, better]);
  });

  test.each([
    ["xxabcdef", "abcdef"],
    ["abcxxdef", "abcdef"],
    ["abcdefxx", "abcdef"],
    ["xbcdefgx", "abcdefgh"],
  ])("respects the caller's limit on typos: %s and %s differ in two of eight letters", (one, other) => {
    const matches = (limit: number) => [nearestName(one, [other], limit), nearestName(other, [one], limit)];
    expect([matches(2 / 8), matches(1 / 8)]).toEqual([
      [other, one],
      [undefined, undefined],
    ]);
  });
});
