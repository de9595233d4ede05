/** The tour of the algorithm quotes the source. After changing quoted code, update the excerpt, and reread the tour. */
import { expect, test } from "vitest";
import { readText } from "./layout.js";

const PAGE = "docs/tutorials/learn-raft.md";
const MAX_EXCERPT_LINES = 20;

/** The lines from the one that contains `first` to the next that contains `last`, or else to the end of the top-level block. */
function excerpt(path: string, first: string, last?: string): string {
  const lines = readText(path).split("\n");
  const start = lines.findIndex((line) => line.includes(first));
  const end = lines.findIndex((line, index) => index >= start && (last === undefined ? line === "}" : line.includes(last)));
  if (start < 0 || end < 0) throw new Error(`${path} no longer has "${start < 0 ? first : last}": change the marker in ${PAGE}`);
  expect(end - start, `the length of the excerpt from ${path}`).toBeLessThan(MAX_EXCERPT_LINES);
  const indent = lines[start]?.search(/\S/);
  return lines
    .slice(start, end + 1)
    .map((line) => line.slice(indent))
    .join("\n");
}

/** Removes what wrapping changes: white space, trailing commas, continuation marks and the markers of comments. */
const withoutLayout = (code: string): string =>
  code.replaceAll(/\\$|^ *(\/\/|\/?\*+\/?)|\*\/$|,(?=\s*\))/gm, "").replaceAll(/\s/g, "");

test("the tour's excerpts match the source", () => {
  const samples = [...readText(PAGE).matchAll(/<!-- excerpt: ([^\n]*) -->\n```ts\n(.*?)```/gs)];
  expect(samples.length).toBeGreaterThan(0);
  for (const [, marker = "", sample = ""] of samples) {
    const [path = "", first = "", last] = marker.split(" | ");
    const source = excerpt(path, first, last);
    expect(withoutLayout(sample), `${PAGE} must quote this, wrapped at 80 columns:\n${source}\n`).toBe(withoutLayout(source));
  }
});

test("every code sample in the tour is an excerpt", () => {
  expect(readText(PAGE).match(/(?<!<!-- excerpt: .* -->\n)```ts\n.*/g)).toBeNull();
});

test("the tour links only to scenarios that the playground has", () => {
  const source = readText("packages/console/src/playground/model/scenarios.ts");
  const scenarios = [...readText(PAGE).matchAll(/#scenario=([\w-]+)/g)].map(([, id]) => id);
  expect(scenarios.length).toBeGreaterThan(0);
  expect(scenarios.filter((id) => !source.includes(`"${id}": {`))).toEqual([]);
});
