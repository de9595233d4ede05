/** How jobs, locks and other running work end. The portability suite runs the same program on other runtimes. */
import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { Processes } from "@quorate/test-support";
import { expect, onTestFinished, test } from "vitest";

const PROGRAM = fileURLToPath(new URL("../../../../test/environments/portability/app/app.mjs", import.meta.url));

test("jobs, once, locks, semaphores and leaders all follow the same shutdown rule", async ({ signal }) => {
  const processes = new Processes();
  onTestFinished(() => processes.endAll());
  const options = { cwd: processes.folder(), signal, killSignal: "SIGKILL" } as const;
  expect((await promisify(execFile)(process.execPath, [PROGRAM, "work"], options)).stdout).toBe("ok\n");
});
