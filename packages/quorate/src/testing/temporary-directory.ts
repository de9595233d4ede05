/**
 * A temporary directory that is removed however this process exits. A child shell blocks on its standard input, which closes when
 * the directory is disposed of or this process dies (even by kill -9), and then removes the directory.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp } from "node:fs/promises";
import type { Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";

export interface TemporaryDirectory extends AsyncDisposable {
  readonly path: string;
}

/** Tries twice, because a file may be created during the first attempt. */
const REMOVE_AT_THE_END = 'read -r _; rm -rf -- "$1" || rm -rf -- "$1"';

export async function createTemporaryDirectory(): Promise<TemporaryDirectory> {
  const path = await mkdtemp(join(tmpdir(), "quorate-test-"));
  // The shell gets its own process group, because Ctrl-C in a terminal kills the test's whole group.
  const shell = spawn("/bin/sh", ["-c", REMOVE_AT_THE_END, "sh", path], { detached: true, stdio: ["pipe", "ignore", "ignore"] });
  const ended = once(shell, "close");
  ended.catch(() => undefined);
  shell.unref();
  (shell.stdin as Socket).unref();
  return {
    path,
    async [Symbol.asyncDispose]() {
      shell.ref();
      shell.stdin.end();
      await ended;
    },
  };
}
