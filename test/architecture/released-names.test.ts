/**
 * Every name that a release has published must keep working. released-names.json lists those of the latest release. To pin the
 * names of a new release, run this test on it with PIN_NAMES=1, and then `npm run format`. The test reads the build.
 */
import { writeFileSync } from "node:fs";
import { expect, test } from "vitest";
import { ROOT, readJson } from "./layout.js";
import { type Names, publicNames } from "./public-names.js";

const PATH = "test/architecture/released-names.json";
const current = await publicNames();
const released = readJson(PATH) as Names;

test("no released export, option, command, flag, variable or config key is missing", () => {
  const missing = Object.entries(released).flatMap(([heading, names]) =>
    names.filter((name) => current[heading]?.includes(name) !== true).map((name) => `${heading}: ${name}`),
  );
  expect(missing).toEqual([]);
  if (process.env["PIN_NAMES"] === "1") writeFileSync(new URL(PATH, ROOT), JSON.stringify(current, null, 2));
});

test("names that the build does not accept are not collected", () => {
  // Both are tried, because --help is a flag of the command.
  expect(current["variables of quorate serve"]).not.toContain("QUORATE_HELP");
  expect(current["config keys of quorate serve"]).not.toContain("help");
  // StoreOptions inherits from ServerOptions, and ReplicaOptions omits this property of RaftNodeOptions.
  expect(current["properties of StoreOptions in quorate"]).toContain("listenPeer");
  expect(current["properties of ReplicaOptions in @quorate/raft"]).not.toContain("join");
});
