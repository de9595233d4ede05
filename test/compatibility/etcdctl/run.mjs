// Runs current versions of etcdctl, and etcd's Go client, against a Quorate cluster: `npm run suite -- etcdctl`. Builds them once
// with Go, in the user's cache folder, and runs the tests that use them.
import { spawnSync } from "node:child_process";
import { buildGoProgramOrSkip } from "../../tools/go-program.mjs";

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
