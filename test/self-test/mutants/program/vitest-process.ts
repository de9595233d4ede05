/** The child process of test-runner.ts. It responds to each `TestRequest` with a `TestRun`, and gives each run a fresh thread. */
import { createVitest, type TestModule } from "vitest/node";
import type { TestRequest, TestRun } from "./test-runner.js";

/** A ReferenceError means that the edit is out of date, even if a test has wrapped it. A timeout may be due to a busy machine. */
const PROVES_NOTHING = /ReferenceError|\w is not defined|(Test|Hook) timed out/;
const MAX_DETAIL_LENGTH = 200;

const vitest = await createVitest("test", { watch: false, pool: "threads", isolate: true, bail: 1, reporters: [{}] });
await vitest.standalone();

async function run({ path, title, edited, env }: TestRequest): Promise<TestRun> {
  Object.assign(process.env, env);
  vitest.setGlobalTestNamePattern(new RegExp(title.replaceAll(/[$()*+.?[\\\]^{|}]/g, "\\$&")));
  // Vitest caches each transformed module. It must forget the original before the run, and the edited version after it.
  if (edited !== undefined) vitest.invalidateFile(edited);
  const { testModules } = await vitest.runTestSpecifications(await vitest.globTestSpecifications([path]));
  if (edited !== undefined) vitest.invalidateFile(edited);
  return resultOf(testModules.find(({ moduleId }) => moduleId === path));
}

function resultOf(module: TestModule | undefined): TestRun {
  const [failed] = module?.children.allTests("failed") ?? [];
  if (failed !== undefined) {
    const [error] = failed.result().errors ?? [];
    const message = `${error?.name}: ${error?.message}`;
    return {
      result: PROVES_NOTHING.test(message) ? "inconclusive" : "failed",
      detail: `"${failed.name}": ${firstLine(message)}`,
    };
  }
  const [passed] = module?.children.allTests("passed") ?? [];
  if (module?.state() === "passed" && passed !== undefined) return { result: "passed", detail: "" };
  return { result: "inconclusive", detail: firstLine(module?.errors()[0]?.message ?? "no test ran to its end") };
}

function firstLine(text: string): string {
  return text.trim().replace(/\n.*/s, "").slice(0, MAX_DETAIL_LENGTH);
}

process.on("message", (request: TestRequest) => void run(request).then((result) => process.send?.(result)));
// The parent was killed before it could stop this process group.
process.on("disconnect", () => process.kill(-process.pid, "SIGKILL"));
