// Assembles the installable packages in dist/node_modules, unless their inputs are unchanged. Tests run the CLI from there, and an
// install from git links to it: see the dependencies in package.json. The path contains node_modules because Next.js takes a
// package's name from its real path.
import { existsSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { writeFile } from "./package/files.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));
const OUTPUT = `${root}dist/node_modules`;
const STAMP = `${root}node_modules/.cache/bundle-inputs.txt`;

/** @param {string} folder */
const pathsIn = (folder) => readdirSync(root + folder, { recursive: true, encoding: "utf8" }).map((name) => `${folder}/${name}`);

const inputs = ["packages/raft", "packages/quorate"]
  .flatMap((folder) => [...pathsIn(`${folder}/dist`), `${folder}/package.json`, `${folder}/README.md`, `${folder}/LICENSE`])
  .concat(pathsIn("scripts/package"), "package-lock.json")
  .map((path) => `${path} ${statSync(root + path).mtimeMs}\n`)
  .join("");

const isBuilt = [`${OUTPUT}/quorate/dist`, `${OUTPUT}/@quorate/raft/dist`, STAMP].every((path) => existsSync(path));
if (!isBuilt || readFileSync(STAMP, "utf8") !== inputs) {
  // An interrupted build must not count as current.
  rmSync(STAMP, { force: true });
  const { assemble } = await import("./package/assemble.mjs");
  await assemble(OUTPUT);
  writeFile(STAMP, inputs);
}
