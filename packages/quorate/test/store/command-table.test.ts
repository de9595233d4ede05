/** The rows of the log commands. auth.test.ts and feature-version.test.ts cover their access rules and versions. */
import { expect, test } from "vitest";
import { commandOnBehalfOf, commandText, raiseFeatureVersionCommand, startRevisionCommand } from "../../src/store/index.js";

test("log inspect can describe the commands that a discovered cluster starts with", () => {
  expect(commandText(raiseFeatureVersionCommand(3))).toBe("raise the feature version to 3");
  expect(commandText(startRevisionCommand(1_700_000))).toBe("start the revisions at 1700000");
});

test("a command on behalf of a user names that user", () => {
  const command = commandOnBehalfOf({ kind: "token", user: "alice", revision: 1 }, startRevisionCommand(5));
  expect(commandText(command)).toBe('start the revisions at 5 as "alice"');
});

test("an unknown command has no description", () => {
  expect(() => commandText(Uint8Array.of(0xff))).toThrow("unknown kind");
});
