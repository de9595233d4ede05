// Runs Vitest in this process, against the build. An npm script cannot set a variable in a way that both sh and cmd.exe accept.
process.env["TEST_TARGET"] = "build";

/** @param {readonly unknown[]} items @param {(item: unknown) => unknown} keyOf */
const groupBy = (items, keyOf) => new Map(items.map(keyOf).map((key) => [key, items.filter((item) => keyOf(item) === key)]));
// Without this function, Vitest crashes on Node.js 20 instead of printing a failure. The tests run in other processes.
if (!("groupBy" in Map)) Object.assign(Map, { groupBy });

await import(new URL("vitest.mjs", import.meta.resolve("vitest/package.json")).href);
