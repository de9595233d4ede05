// kube-apiserver is migrated from etcd to Quorate and back: `npm run suite -- kubernetes [--apiserver <program>]`.
// Without --apiserver, micromamba installs conda-forge's kubernetes-server into the user's cache directory.
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { etcdPrograms, NEWEST_ETCD, runMigrationTest } from "../../tools/etcd-programs.mjs";

const KUBERNETES = "1.34";

function installApiserver() {
  const prefix = join(process.env["XDG_CACHE_HOME"] ?? join(homedir(), ".cache"), "quorate", `kubernetes-server-${KUBERNETES}`);
  const program = join(prefix, "bin", "kube-apiserver");
  const words = ["create", "--yes", "--quiet", "--prefix", prefix, "--channel", "conda-forge", `kubernetes-server=${KUBERNETES}`];
  if (!existsSync(program)) spawnSync("micromamba", words, { stdio: "inherit" });
  return program;
}

const { values } = parseArgs({ options: { apiserver: { type: "string" } } });
const apiserver = values.apiserver ?? installApiserver();
const { status, stdout } = spawnSync(apiserver, ["--version"], { encoding: "utf8" });
if (status === 0) {
  console.log(`${stdout.trim()} and etcd ${NEWEST_ETCD}`);
  runMigrationTest("kubernetes.suite", { KUBERNETES_PROGRAMS: JSON.stringify({ ...etcdPrograms(NEWEST_ETCD), apiserver }) });
} else if (values.apiserver === undefined) {
  console.log("skipped: kube-apiserver could not be installed: install micromamba, or pass --apiserver");
} else {
  console.error(`--apiserver is "${apiserver}", which cannot be run: pass the path of kube-apiserver`);
  process.exitCode = 2;
}
