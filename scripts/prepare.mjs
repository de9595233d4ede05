// Builds the two packages and the web pages. npm runs this in a checkout after an install, and when another program installs this repository
// from git; `npm start` runs it again, which takes no time when nothing has changed.
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";

const root = fileURLToPath(new URL("..", import.meta.url));
const compiler = `${root}node_modules/typescript/bin/tsc`;

if (existsSync(compiler)) {
  const { status } = spawnSync(process.execPath, [compiler, "-b", "packages/raft", "packages/quorate"], {
    cwd: root,
    stdio: "inherit",
  });
  if (status !== 0) process.exit(status ?? 1);
  await import("./executable.mjs");
  await import("./build-pages.mjs");
  if (process.argv.includes("--assemble")) await import("./build-bundles.mjs");
  process.exit(0);
}
// An install for production over a finished build (a container image, say) needs no compiler.
if (!existsSync(`${root}packages/quorate/dist/cli/main.js`)) {
  // npm installs the dev dependencies of a git repository first, but with --global it puts them elsewhere.
  const remedy =
    process.env["npm_config_global"] === "true"
      ? "a global install can't build from git, so run `npm ci && npm install --global .` in a clone"
      : "it is a dev dependency, so install with `npm ci --include=dev`";
  console.error(`quorate: there is no build here, and no TypeScript compiler to make one: ${remedy}`);
  process.exit(1);
}
