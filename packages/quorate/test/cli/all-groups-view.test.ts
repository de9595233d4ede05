import { expect, test } from "vitest";
import { jsonOf, type Report, renderReport } from "../../src/cli/member/all-groups-view.js";

const report: Report = {
  old: "c",
  given: "d",
  outcomes: [
    { name: "moved", kind: "changed", how: "moved", to: "d" },
    { name: "raced", kind: "changed", how: "meanwhile" },
    { name: "mirrored", kind: "changed", how: "removed" },
    { name: "gone", kind: "skipped", reason: "removed while this command ran" },
    { name: "stuck", kind: "not changed", problem: "no leader" },
  ],
  elsewhere: ["far"],
  unknown: ["silent"],
};

test("the summary accounts for every group, and claims the new host only where this command added it", () => {
  expect(renderReport(report)).toEqual([
    "replaced c in 3 of 5 local groups (moved 1 to d; 1 already had d, so only the learner c was removed; 1 changed by an earlier or concurrent request)",
    "skipped group gone: removed while this command ran",
    "could not change group stuck: no leader",
    expect.stringContaining("c also votes in group far"),
    "could not find the members of group silent, which may include c: see quorate status",
  ]);
});

test("the JSON output has the same groups", () => {
  expect(jsonOf(report)).toEqual({
    changed: ["moved", "raced", "mirrored"],
    failed: [{ name: "stuck", problem: "no leader" }],
    skipped: [{ name: "gone", reason: "removed while this command ran" }],
    elsewhere: ["far"],
    unknown: ["silent"],
  });
});
