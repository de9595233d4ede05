// Runs Vitest in this process, against the build. An npm script cannot set a variable in a way that both sh and cmd.exe accept.
process.env["TEST_TARGET"] = "build";

await import(new URL("vitest.mjs", import.meta.resolve("vitest/package.json")).href);
