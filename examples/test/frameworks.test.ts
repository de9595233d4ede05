/** `npm run suite -- frameworks` runs these examples. This test only keeps their guide from drifting away from them. */
import { readdirSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";

const FOLDERS = ["nestjs/src", "nextjs", "nextjs/lib", "fastify"].map(
  (path) => new URL(`../frameworks/${path}/`, import.meta.url),
);

test("every code block in the guide is part of an example", () => {
  const sources = FOLDERS.flatMap((folder) =>
    readdirSync(folder)
      .filter((name) => /\.m?[jt]s$/.test(name))
      .map((name) => readFileSync(new URL(name, folder), "utf8")),
  );
  const guide = readFileSync(new URL("../../docs/guides/frameworks.md", import.meta.url), "utf8");
  const blocks = [...guide.matchAll(/```[jt]s\n(.*?)```/gs)].map(([, code = ""]) => code);
  expect(blocks.length).toBeGreaterThan(3);
  expect(blocks.filter((code) => !sources.some((source) => source.includes(code)))).toEqual([]);
});
