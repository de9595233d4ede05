/** Every rule that a comment cites must exist in docs/internals/rules.md. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { ROOT, readSources } from "./layout.js";

const page = readFileSync(new URL("docs/internals/rules.md", ROOT), "utf8");
const names = new Set([...page.matchAll(/^- \*\*(.+?)\.\*\*/gm)].map(([, name = ""]) => name.toLowerCase()));

/** Lines are joined, because a name may be broken by the end of one. */
function named(text: string): string[] {
  const joined = text.replaceAll(/\n\s*(\*|\/\/) /g, " ");
  return [...joined.matchAll(/[(;] ?rule: (?!string\b)([a-z][^()`;]*)[);]/g)].map(([, name = ""]) => name);
}

test("every rule that a comment cites is documented", () => {
  const unknown = [...readSources()].flatMap(([path, text]) =>
    named(text)
      .filter((name) => !names.has(name))
      .map((name) => `${path}: ${name}`),
  );
  expect(names.size).toBeGreaterThan(15);
  expect(named("// Nothing (rule: no such\n// rule).")).toEqual(["no such rule"]);
  expect(unknown).toEqual([]);
});
