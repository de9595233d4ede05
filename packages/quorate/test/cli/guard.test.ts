/** The guard of `quorate lock` stops a command in time, even when `quorate` freezes or the process table cannot be read. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { expect, onTestFinished, test, vi } from "vitest";
import { Descendants } from "../../src/cli/locks/hold/descendants.js";
import { systemTimeMs, type ToGuard } from "../../src/cli/locks/hold/guard-messages.js";
import { GuardedCommand } from "../../src/cli/locks/hold/guarded-command.js";
import type { ProcessTable } from "../../src/cli/locks/hold/process-table.js";
import { ProcessTree } from "../../src/cli/locks/hold/process-tree.js";
import type { HoldSettings } from "../../src/cli/locks/hold/settings.js";
import { now, SYSTEM_CLOCK } from "../../src/client/basics/clock.js";
import { deadlinesOn } from "../../src/client/basics/expiry.js";

const guard = await vi.hoisted(async () => {
  const { EventEmitter } = await import("node:events");
  const sent: unknown[] = [];
  return Object.assign(new EventEmitter(), { sent, send: (message: unknown) => sent.push(message) });
});
vi.mock("node:child_process", async (original) => ({ ...(await original<object>()), fork: () => guard }));

test("after a heartbeat, the command may run only until the lease expires", async () => {
  const ttlMs = 1_000_000;
  const lease = deadlinesOn(SYSTEM_CLOCK).add(now(SYSTEM_CLOCK), 100_000, () => undefined);
  onTestFinished(() => lease.stop());
  const settings = { command: ["true"], ttlMs, waitsForChildren: true } as unknown as HoldSettings;
  const command = new GuardedCommand(settings, { signal: new AbortController().signal, token: 1, check() {} }, () => undefined);
  guard.emit("message", { type: "ready" });
  command.resume();
  lease.extend(now(SYSTEM_CLOCK), 900_000);
  command.resume();
  const allowed = (guard.sent as ToGuard[]).map((each) => ("pauseAt" in each ? (each.pauseAt - systemTimeMs()) / ttlMs : null));
  // What is left of the lease plus the grace period, and at most half of the TTL.
  expect(allowed).toEqual([expect.closeTo(0.2, 1), expect.closeTo(0.2, 1), expect.closeTo(0.5, 1)]);
  guard.emit("message", { type: "done", exitCode: 0 });
  guard.emit("close", 0, null);
  expect(await command.ended).toBe(0);
});

test("the command is stopped even if every scan fails", async ({ skip }) => {
  skip(process.platform === "win32", "needs POSIX process groups");
  const child = spawn("sleep", ["600"], { detached: true, stdio: "ignore" });
  onTestFinished(() => void child.kill("SIGKILL"));
  const pid = child.pid ?? expect.unreachable();
  let isBroken = true;
  const table: ProcessTable = {
    list() {
      if (isBroken) throw new Error("cannot fork");
      return [];
    },
    hasVariable: () => false,
  };
  const listener = { scanned() {}, warn() {}, commandGroup: () => (child.signalCode === null ? pid : null) };
  const tree = new ProcessTree(new Descendants(table, pid, "MARKER"), listener);
  tree.stop(600_000);
  expect(await once(child, "exit")).toEqual([null, "SIGTERM"]);
  // An empty scan clears the tree's timers.
  isBroken = false;
  tree.scan();
});
