// Runs the client's contract tests against the embedded store, a Quorate server, the etcd on PATH (Debian has 3.4) and etcd 3.7,
// each with and without TLS: `npm run suite -- contract`. etcd 3.7 is built with Go, once, in the user's cache folder.
import { spawnSync } from "node:child_process";
import { buildGoProgram } from "../../tools/go-program.mjs";
import { CONTRACT_FILES } from "./files.mjs";

const NEWEST_ETCD = "3.7.5";
const SERVER = "go.etcd.io/etcd/server/v3";

const programs = ["etcd"];
try {
  programs.push(buildGoProgram({ name: "etcd", package: SERVER, module: SERVER, version: NEWEST_ETCD }));
} catch (error) {
  // The other servers are still tested.
  console.log(`skipped: etcd ${NEWEST_ETCD}: ${error instanceof Error ? error.message : String(error)}`);
}
const { status } = spawnSync(process.execPath, ["node_modules/vitest/vitest.mjs", "run", ...CONTRACT_FILES], {
  stdio: "inherit",
  env: { ...process.env, ETCD_PROGRAMS: programs.join(","), CONTRACT_TLS: "1" },
});
process.exitCode = status ?? 1;
