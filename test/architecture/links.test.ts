/**
 * Links between the repository's files must resolve, and every claim in the comparison with other projects must link to a test.
 */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join, posix } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { listFiles } from "./repository-files.js";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
const PAGES = [
  ...readdirSync(ROOT).filter((name) => name.endsWith(".md")),
  ...listFiles(/^docs\/.*\.md$/),
  "bench/README.md",
  "examples/README.md",
  "examples/ledger/README.md",
];

/** The files that a page links to, relative to the repository's root. External URLs are omitted. */
function linked(page: string, text = readFileSync(join(ROOT, page), "utf8")): readonly string[] {
  return [...text.matchAll(/\]\(([^)#\s]+)(?:#[^)]*)?\)/g)]
    .map(([, target = ""]) => target)
    .filter((target) => !target.includes("://"))
    .map((target) => posix.join(posix.dirname(page), target));
}

test.each(PAGES)("%s links only to files that exist", (page) => {
  expect(linked(page).filter((target) => !existsSync(join(ROOT, target)))).toEqual([]);
});

test("the index lists every page of the manual", () => {
  const listed = linked("docs/README.md");
  expect(PAGES.filter((page) => /^docs\/(?!api\/).+\//.test(page) && !listed.includes(page))).toEqual([]);
});

test("the pages that messages and comments name exist", () => {
  const sources = listFiles(/^packages\/[^/]+\/src\/.*\.tsx?$/).map((path) => readFileSync(join(ROOT, path), "utf8"));
  const named = sources.flatMap((text) => text.match(/\bdocs\/[\w/-]+\.md/g) ?? []);
  expect(named).toContain("docs/guides/disaster.md");
  expect(named.filter((page) => !PAGES.includes(page))).toEqual([]);
});

/** The anchors that GitHub generates from a page's headings. */
function anchors(page: string): readonly string[] {
  const text = readFileSync(join(ROOT, page), "utf8").replace(/```.*?```/gs, "");
  return [...text.matchAll(/^#+ +(.*)$/gm)].map(([, heading = ""]) =>
    heading
      .replace(/\[([^\]]*)\]\([^)]*\)/g, "$1")
      .toLowerCase()
      .replace(/[^\p{L}\p{N}_ -]/gu, "")
      .replaceAll(" ", "-"),
  );
}

test.each(PAGES)("%s links only to headings that exist", (page) => {
  const text = readFileSync(join(ROOT, page), "utf8");
  const wrong = [...text.matchAll(/\]\(([^)#\s:]*)#([^)\s]+)\)/g)].filter(([, target = "", anchor = ""]) => {
    const other = target === "" ? page : posix.join(posix.dirname(page), target);
    return other.endsWith(".md") && !anchors(other).includes(anchor);
  });
  expect(wrong.map(([link]) => link)).toEqual([]);
});

test("every claim in the comparison links to a test", () => {
  const page = "docs/reference/comparison.md";
  const text = readFileSync(join(ROOT, page), "utf8");
  // Of tables that name the others in their head.
  const tables = text.split("\n\n").filter((part) => part.startsWith("| | Quorate |"));
  const ours = tables.flatMap((part) => part.split("\n").slice(2)).map((row) => row.split(" | ")[1] ?? "");
  expect(ours.length).toBeGreaterThan(5);
  for (const cell of ours) {
    const isClaim = !/^\**(no\b|TypeScript)/.test(cell);
    expect(
      linked(page, cell).some((target) => target.includes("/test/")),
      `"${cell}"`,
    ).toBe(isClaim);
  }
});
