/** A workspace's test folder is private to it. Helpers that several workspaces need belong in `@quorate/test-support`. */
import { posix } from "node:path";
import { expect, test } from "vitest";
import { readJson, readText } from "./layout.js";
import { listFiles } from "./repository-files.js";
import { findImports } from "./scanner.js";

const { workspaces } = readJson("package.json") as { readonly workspaces: readonly string[] };

function foreignTestImports(path: string, text: string): string[] {
  const foreignFolders = workspaces.filter((each) => !path.startsWith(`${each}/`)).map((each) => `${each}/test/`);
  return findImports(text).flatMap(({ specifier, line }) => {
    if (specifier?.startsWith(".") !== true) return [];
    const target = posix.join(posix.dirname(path), specifier);
    return foreignFolders.some((folder) => target.startsWith(folder)) ? [`${path}:${line}: ${specifier}`] : [];
  });
}

test.each([
  ["packages/quorate/test/cli/a.test.ts", 'import { a } from "../../../raft/test/a.js";', 1],
  ["examples/test/a.test.ts", 'import type { A } from "../../packages/quorate/test/a.js";', 1],
  ["bench/src/a.ts", 'await import("../../packages/raft/test/a.js");', 1],
  ["packages/raft/test/core/a.test.ts", 'import { a } from "../a.js";', 0],
  ["packages/raft/test/core/a.test.ts", 'import { a } from "@quorate/test-support";', 0],
])("in %s, `%s` counts as %i violation(s)", (path, text, count) => {
  expect(foreignTestImports(path, text)).toHaveLength(count);
});

test("nothing imports from another workspace's test folder; move shared helpers to packages/test-support", () => {
  // Parsing every file would take seconds, and an offending file must contain such a path.
  const candidates = listFiles(/\.[cm]?[jt]s$/)
    .map((path) => [path, readText(path)] as const)
    .filter(([, text]) => text.includes("/test/"));
  expect(candidates.length).toBeGreaterThan(0);
  expect(candidates.flatMap(([path, text]) => foreignTestImports(path, text))).toEqual([]);
});

test("test-support is private and imports only Node.js and its certificate library, so that every workspace can use it", () => {
  expect(readJson("packages/test-support/package.json")).toMatchObject({ private: true });
  const specifiers = listFiles(/^packages\/test-support\/src\/.*\.ts$/).flatMap((path) =>
    findImports(readText(path)).map(({ specifier }) => specifier ?? "a computed import"),
  );
  expect(specifiers.filter((specifier) => !/^(node:|\.\/)/.test(specifier))).toEqual([
    "@peculiar/asn1-schema",
    "@peculiar/asn1-x509",
  ]);
});
