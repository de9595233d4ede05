/**
 * docs/internals/disk-faults.md must match the tests: each fault has a row, and a test with its ID in the files that the row
 * names.
 */
import { readdirSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";

const FOLDER = new URL("../../packages/raft/test/runtime/log/", import.meta.url);
const page = readFileSync(new URL("../../docs/internals/disk-faults.md", import.meta.url), "utf8");

/** The test files that the last column names, for each fault ID. */
const rows = new Map([...page.matchAll(/^\| (D\d+) \|.*\| ([^|]*) \|$/gm)].map(([, row = "", tests = ""]) => [row, tests]));

/** The fault IDs with which a file's test titles start. */
function rowsIn(file: string): ReadonlySet<string> {
  const text = readFileSync(new URL(file, FOLDER), "utf8");
  const names = [...text.matchAll(/\btest\(\s*["`]((?:D\d+ )+)/g)].flatMap(([, row = ""]) => row.trim().split(" "));
  // Rows that are a table of their own in a test (`D13: ["EIO", "write"]`).
  return new Set([...names, ...[...text.matchAll(/\b(D\d+): \[/g)].map(([, row = ""]) => row)]);
}

const FILES: Readonly<Record<string, readonly string[]>> = {
  log: ["log.slow.test.ts", "disk-faults-log.slow.test.ts"],
  files: ["disk-faults-files.test.ts"],
  node: ["disk-faults-node.slow.test.ts"],
  cluster: ["disk-faults-cluster.slow.test.ts"],
};

test("every fault is tested in exactly the files that the page names", () => {
  const found = new Map(
    Object.entries(FILES).map(([name, files]) => [name, new Set(files.flatMap((file) => [...rowsIn(file)]))]),
  );
  expect(rows.size).toBeGreaterThan(0);
  for (const [row, tests] of rows) {
    const listed = (tests.split(";")[0] ?? "").split(",").map((name) => name.trim());
    const there = [...found].filter(([, names]) => names.has(row)).map(([name]) => name);
    expect(there, row).toEqual(listed.filter((name) => name in FILES));
    expect(there.length, row).toBeGreaterThan(0);
  }
});

test("every tested fault is on the page, and every disk fault test file is checked", () => {
  const files = Object.values(FILES).flat();
  const there = readdirSync(FOLDER).filter((name) => /^disk-faults-.*\.test\.ts$/.test(name));
  for (const name of there) expect(files).toContain(name);
  for (const row of files.flatMap((file) => [...rowsIn(file)])) expect(rows.has(row), row).toBe(true);
});
