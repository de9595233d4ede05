/** The API reference must match the types and their doc comments. `npm run docs:api` runs this test with `--update`. */
import { readdirSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import { HELPER_TYPES } from "./api-contents.js";
import { apiPages, internalValuesOf, linkTo, unclassified, undocumented, unexported, withoutExample } from "./api-pages.js";
import { ROOT } from "./layout.js";

const FOLDER = new URL("docs/api/", ROOT);
const pages = apiPages();

test.each([...pages.keys()])("docs/api/%s is up to date; if not, run `npm run docs:api`", async (name) => {
  await expect(pages.get(name)).toMatchFileSnapshot(fileURLToPath(new URL(name, FOLDER)));
});

test("there are no other pages", () => {
  expect(readdirSync(FOLDER).sort()).toEqual([...pages.keys()].sort());
});

test("the first page links only to entries and members that exist", () => {
  expect(linkTo("quorate", "Store.get")).toBe("[`Store.get`](quorate.md#store)");
  for (const path of ["openNothing", "Store.nothing", "Store.try", "openRaftNode"])
    expect(() => linkTo("quorate", path)).toThrow(`lists ${path},`);
});

test("every export is documented", () => {
  expect(undocumented()).toEqual([]);
});

test("every export is listed in api-contents.ts, is a type that a listed name uses, or is marked @internal", () => {
  expect(unclassified()).toEqual([]);
});

test("every value of the core is documented", () => {
  expect(internalValuesOf("@quorate/raft/core")).toEqual([]);
});

test("every type on a page is exported by that page's module, unless api-contents.ts lists it as a helper", () => {
  expect(unexported()).toEqual(HELPER_TYPES);
});

test("every commonly used call has an example", () => {
  expect(withoutExample()).toEqual([]);
});
