// etcd's own command line, of the versions that people use today, and its client for Go against a cluster of this build:
// `node test/etcdctl/run.mjs`.
// Builds them with Go, once, in the user's cache folder, and runs the tests that name them.
import { spawnSync } from "node:child_process";
import { buildGoProgramOrSkip } from "../tools/go-program.mjs";

const VERSIONS = ["3.5.33", "3.6.14"];
const PACKAGE = "go.etcd.io/etcd/etcdctl/v3";
const SERVICES = "packages/quorate/test/server";

const programs = VERSIONS.map((version) => buildGoProgramOrSkip({ name: "etcdctl", package: PACKAGE, module: PACKAGE, version }));
const client = buildGoProgramOrSkip({
  name: "go-client",
  source: `${SERVICES}/go-client/main.go`,
  module: "go.etcd.io/etcd/client/v3",
  version: VERSIONS.at(-1) ?? "",
});
const { status } = spawnSync(
  process.execPath,
  [
    "node_modules/vitest/vitest.mjs",
    "run",
    ...["etcdctl-newer.suite", "etcdctl-holding.slow", "tls.slow"].map((name) => `${SERVICES}/clients-${name}.test.ts`),
  ],
  { stdio: "inherit", env: { ...process.env, ETCDCTL_PROGRAMS: programs.join(","), GO_CLIENT: client } },
);
process.exitCode = status ?? 1;
