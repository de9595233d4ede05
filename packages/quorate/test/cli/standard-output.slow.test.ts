/** A command either writes its complete output, or reports that it could not. */
import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { openRaftNode } from "@quorate/raft";
import { CLI, freePorts } from "@quorate/test-support";
import { afterAll, beforeAll, expect, it } from "vitest";

const ENTRIES = 3000;

let folder: string;
let data: string;

/** Creates a directory whose `log inspect` output is far larger than a pipe's buffer. */
beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), "quorate-output-"));
  data = join(folder, "a");
  const [port = 0] = await freePorts(1);
  const stateMachine = () => ({
    apply: (entries: readonly unknown[]) => entries.map(() => undefined),
    snapshot: () => [],
    restore: () => {},
  });
  const node = await openRaftNode({
    id: "a",
    cluster: [{ name: "a", address: `127.0.0.1:${port}` }],
    directory: data,
    stateMachine,
  });
  await Promise.all(Array.from({ length: ENTRIES }, () => node.propose(new Uint8Array(16))));
  await node.close();
}, 60_000);

afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** Runs `quorate log inspect` within a line of the shell; `$inspect` stands for it. */
function shell(line: string) {
  const inspect = `${process.execPath} ${CLI} log inspect ${data} --from 1 --json`;
  const { status, stdout, stderr } = spawnSync("bash", ["-c", line.replaceAll("$inspect", inspect)], {
    encoding: "utf8",
    maxBuffer: 2 ** 28,
    cwd: folder,
  });
  return { status, stdout, stderr };
}

it("a pipe receives the complete output", () => {
  const { status, stdout } = shell("$inspect | cat");
  expect(status).toBe(0);
  expect(stdout.length).toBeGreaterThan(200_000);
  expect((JSON.parse(stdout) as { readonly entries: readonly unknown[] }).entries.length).toBeGreaterThanOrEqual(ENTRIES);
});

it("the command exits silently with its own exit code if the reader closes the pipe", () => {
  expect(shell(`$inspect | head -c 1; echo " \${PIPESTATUS[0]}"`)).toEqual({ status: 0, stdout: "{ 0\n", stderr: "" });
});

it("a failed or partial write to a file is an error", () => {
  expect(shell("$inspect > /dev/full")).toMatchObject({
    status: 4,
    stderr: expect.stringMatching(/^quorate: the output is incomplete: ENOSPC[^\n]*\n$/),
  });
  const cut = shell("ulimit -f 64; $inspect > cut");
  expect(cut).toMatchObject({ status: 4, stderr: expect.stringContaining("is incomplete: EFBIG") });
  expect(readFileSync(join(folder, "cut")).length).toBeGreaterThan(0);
});
