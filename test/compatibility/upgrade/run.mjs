// A rolling upgrade from another revision to this build, and back: `npm run suite -- upgrade [--from REVISION]`. Builds the
// revision (default: the parent commit) in a temporary directory, unless --from names a built checkout.
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { parseArgs } from "node:util";
import { hasNamespaces, inNamespace } from "@quorate/test-support";
import { commitOf, withBuild } from "../../../bench/dist/against/checkout.js";

/** @type {string} */
let from;
try {
  const { values } = parseArgs({ options: { from: { type: "string" } } });
  from = values.from ?? "HEAD^";
} catch (error) {
  console.error(`rolling-upgrade: ${error instanceof Error ? error.message : String(error)}`);
  process.exit(2);
}

if (!existsSync(from) && commitOf(from) === null) {
  console.log(`skipped: this clone has no commit ${from} to upgrade from`);
  console.log("0 passed, 0 failed");
  process.exit(0);
}
try {
  await withBuild(from, async ({ program }) => {
    if (!existsSync(program)) throw new Error(`${program} was not built`);
    const vitest = [
      process.execPath,
      "node_modules/vitest/vitest.mjs",
      "run",
      ...["upgrade", "jobs-upgrade", "machine-upgrade", "classic-upgrade", "plaintext-upgrade"].map(
        (name) => `packages/quorate/test/e2e/${name}.suite.test.ts`,
      ),
      "packages/raft/test/e2e/hosts-upgrade.suite.test.ts",
      "packages/raft/test/e2e/drills.slow.test.ts",
      "examples/test/seats.slow.test.ts",
    ];
    // The plaintext cluster listens beyond loopback.
    const isIsolated = hasNamespaces();
    const [command = "", ...args] = isIsolated ? inNamespace(vitest) : vitest;
    const env = { ...process.env, OLD_PROGRAM: program, IN_NAMESPACE: isIsolated ? "1" : "" };
    const { status } = spawnSync(command, args, { stdio: "inherit", env });
    process.exitCode = status ?? 1;
  });
} catch (error) {
  console.error(`rolling-upgrade: ${error instanceof Error ? error.message : String(error)}`);
  process.exitCode = 1;
}
