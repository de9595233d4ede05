// Builds the web pages of packages/console into packages/quorate/dist/web. A page whose sources are unchanged is skipped.
import { createHash } from "node:crypto";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

const root = fileURLToPath(new URL("..", import.meta.url));
const CONFIG = "packages/console/vite.config.ts";
const SHARED = ["packages/console/src/ui", "packages/console/src/cluster"];
/** The folders whose code each page bundles. */
const PAGES = {
  playground: [...SHARED, "packages/console/src/playground", "packages/raft/src"],
  console: [...SHARED, "packages/console/src/console"],
};

/** @param {readonly string[]} folders */
function digestOf(folders) {
  const sources = folders.flatMap((folder) =>
    readdirSync(root + folder, { recursive: true, encoding: "utf8" })
      .filter((name) => /\.(tsx?|css|html|svg)$/.test(name))
      .map((name) => `${folder}/${name}`),
  );
  const hash = createHash("sha256");
  for (const path of [CONFIG, "packages/console/package.json", ...sources.sort()])
    hash.update(`${path}\0`).update(readFileSync(root + path));
  return hash.digest("hex");
}

for (const [page, folders] of Object.entries(PAGES)) {
  if (!existsSync(`${root}packages/console/src/${page}/index.html`)) continue;
  const output = `${root}packages/quorate/dist/web/${page}`;
  // Packages leave out files with this extension.
  const stamp = `${output}.tsbuildinfo`;
  const digest = digestOf(folders);
  if (existsSync(`${output}/index.html`) && existsSync(stamp) && readFileSync(stamp, "utf8") === digest) continue;
  // Vite would make a development build under a test runner, which sets NODE_ENV.
  process.env["NODE_ENV"] = "production";
  const { build } = await import("vite");
  await build({ configFile: root + CONFIG, mode: page, logLevel: "warn" });
  writeFileSync(stamp, digest);
}
