// Helpers for the suites that involve etcd: building its programs with Go, a stand-in for etcd, and running a test file.
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { CLI } from "@quorate/test-support";
import { buildGoProgramOrSkip } from "./go-program.mjs";

export const NEWEST_ETCD = "3.7.5";
export const QUORATE_ETCD = [process.execPath, CLI, "etcd"];

/**
 * Writes an executable that runs `command` with its own arguments appended, for tests that take only the path of a program.
 * @param {string} path @param {readonly string[]} command
 */
export function writeWrapper(path, command) {
  const words = command.map((word) => `'${word.replaceAll("'", "'\\''")}'`);
  writeFileSync(path, `#!/bin/sh\nexec ${words.join(" ")} "$@"\n`, { mode: 0o755 });
}

/** @param {string} version 3.5 or newer */
export function etcdPrograms(version) {
  /** @param {string} name @param {string} folder */
  const build = (name, folder) => {
    const module = `go.etcd.io/etcd/${folder}/v3`;
    return buildGoProgramOrSkip({ name, package: module, module, version });
  };
  return { etcd: build("etcd", "server"), etcdctl: build("etcdctl", "etcdctl"), etcdutl: build("etcdutl", "etcdutl") };
}

/** @param {string} name of a file in packages/quorate/test/migration @param {Readonly<Record<string, string>>} variables */
export function runMigrationTest(name, variables) {
  const words = ["node_modules/vitest/vitest.mjs", "run", `packages/quorate/test/migration/${name}.test.ts`];
  const env = { ...process.env, ...variables };
  process.exitCode = spawnSync(process.execPath, words, { stdio: "inherit", env }).status ?? 1;
}
