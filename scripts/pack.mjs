// Packs the two packages as users install them: `npm run pack [-- DIRECTORY]`. Prints the paths of the tarballs.
//
// `npm pack --workspace` packs a workspace's modules instead. Its postpack script runs this file to replace that tarball.
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { assemble } from "./package/assemble.mjs";

const { INIT_CWD = ".", npm_lifecycle_event, npm_package_name, npm_config_pack_destination } = process.env;
const isPostpack = npm_lifecycle_event === "postpack";
const names = isPostpack ? [npm_package_name] : ["@quorate/raft", "quorate"];
const destination = resolve(INIT_CWD, (isPostpack ? npm_config_pack_destination : process.argv[2]) ?? ".");

const folder = mkdtempSync(join(tmpdir(), "quorate-pack-"));
try {
  await assemble(folder);
  mkdirSync(destination, { recursive: true });
  const args = ["pack", "--silent", "--json=false", "--pack-destination", destination, ...names.map((name) => `./${name}`)];
  // npm passes the options of the outer command as variables, and there is no workspace here.
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("npm_config_workspace")));
  // On Windows, npm is a batch file, which cannot be spawned.
  const script = process.platform === "win32" ? process.env["npm_execpath"] : undefined;
  const [program, programArgs] = script === undefined ? ["npm", args] : [process.execPath, [script, ...args]];
  const tarballs = execFileSync(program, programArgs, { cwd: folder, env, encoding: "utf8" }).trim().split("\n");
  for (const name of tarballs) {
    if (isPostpack) console.error(`${name} contains the bundled package, not the files that npm lists. See npm run pack.`);
    else console.log(join(destination, name));
  }
} finally {
  rmSync(folder, { recursive: true, force: true });
}
