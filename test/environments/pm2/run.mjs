// Runs four workers that share a directory under PM2: `npm run suite -- pm2`. PM2 is installed once, in the user's cache folder.
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";

const VERSION = "7.1.5";
const cache = join(process.env["XDG_CACHE_HOME"] ?? join(homedir(), ".cache"), "quorate");
const folder = join(cache, `pm2-${VERSION}`);

if (!existsSync(folder)) {
  mkdirSync(cache, { recursive: true });
  // An interrupted installation must not be mistaken for a complete one.
  const temporary = mkdtempSync(`${folder}-`);
  const args = ["install", "--prefix", temporary, "--ignore-scripts", "--no-audit", "--no-fund", `pm2@${VERSION}`];
  const { status, stderr } = spawnSync("npm", args, { encoding: "utf8" });
  if (status !== 0) {
    rmSync(temporary, { recursive: true, force: true });
    console.log(`skipped: PM2 ${VERSION} could not be installed: ${stderr}`);
    console.log("0 passed, 0 failed");
    process.exit(0);
  }
  renameSync(temporary, folder);
}

const { status } = spawnSync(
  process.execPath,
  [
    "node_modules/vitest/vitest.mjs",
    "run",
    "packages/quorate/test/embedded/pm2.suite.test.ts",
    "packages/quorate/test/deploy/pm2.suite.test.ts",
  ],
  {
    stdio: "inherit",
    env: { ...process.env, PM2_PROGRAM: join(folder, "node_modules/pm2/bin/pm2") },
  },
);
process.exitCode = status ?? 1;
