/** docs/internals/invariants.md must match the code: every invariant has a row, and every row links to its check. */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { ROOT } from "./layout.js";
import { nodesOf, stringOf } from "./scanner.js";

const PAGE = "docs/internals/invariants.md";
const page = readFileSync(new URL(PAGE, ROOT), "utf8");

interface Row {
  readonly name: string;
  readonly files: readonly string[];
}

function rowsOf(heading: string): readonly Row[] {
  const section = page.split(/^## /m).find((each) => each.startsWith(heading)) ?? "";
  return section
    .split("\n")
    .filter((line) => line.startsWith("| ") && !line.startsWith("| ---") && !line.startsWith("| Invariant |"))
    .map((line) => {
      const cells = line.split("|").map((cell) => cell.trim());
      const files = [...(cells.at(-2) ?? "").matchAll(/\(\.\.\/\.\.\/([^)]+)\)/g)].map(([, path = ""]) => path);
      return { name: (cells[1] ?? "").replaceAll("`", ""), files };
    });
}

/** The names in calls of `invariant(…)`, with the files that hold them. */
function namesIn(folders: readonly string[]): ReadonlyMap<string, ReadonlySet<string>> {
  const names = new Map<string, Set<string>>();
  const files = folders.flatMap((folder) =>
    readdirSync(new URL(folder, ROOT), { recursive: true, encoding: "utf8" }).map((file) => folder + file.replaceAll("\\", "/")),
  );
  for (const file of files) {
    if (!file.endsWith(".ts")) continue;
    for (const { node } of nodesOf(readFileSync(new URL(file, ROOT), "utf8"))) {
      if (node.type !== "CallExpression" || node.callee.type !== "Identifier" || node.callee.name !== "invariant") continue;
      const name = stringOf(node.arguments[1]) ?? "a computed name";
      names.set(name, (names.get(name) ?? new Set()).add(file));
    }
  }
  return names;
}

test.each([
  ["Per-node invariants", ["packages/raft/src/core/"], 20],
  ["Storage invariants", ["packages/raft/src/runtime/", "packages/raft/src/machine/", "packages/quorate/src/store/"], 10],
])("the table of %s matches the code, and links to the files that enforce them", (heading, folders, minimum) => {
  const names = namesIn(folders);
  expect(names.size).toBeGreaterThan(minimum);
  const rows = rowsOf(heading);
  expect(rows.map(({ name }) => name).sort()).toEqual([...names.keys()].sort());
  for (const { name, files } of rows) expect([...files].sort(), name).toEqual([...(names.get(name) ?? [])].sort());
});

test("every cluster-wide invariant links to a simulator file that refers back to the page", () => {
  const rows = rowsOf("Cluster-wide invariants");
  expect(rows.length).toBeGreaterThan(10);
  for (const { name, files } of rows) {
    expect(files.length, name).toBeGreaterThan(0);
    for (const file of files) {
      expect(existsSync(new URL(file, ROOT)), file).toBe(true);
      const text = readFileSync(new URL(file, ROOT), "utf8");
      expect(text, `${file} names ${PAGE}`).toContain(PAGE);
      expect(text, `${file} names "${name}"`).toContain(name);
    }
  }
});
