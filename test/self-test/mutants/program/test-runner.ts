/**
 * Runs tests in a child process (vitest-process.ts). Starting Vitest and transforming the sources costs more than most tests, so one
 * process serves all runs. It is only replaced if a bug makes it loop forever or crash.
 */
import { type ChildProcess, fork } from "node:child_process";

export interface TestRequest {
  /** The absolute path of the test file. */
  readonly path: string;
  /** A part of the titles of the tests to run. Empty: all tests. */
  readonly title: string;
  /** The absolute path of the source file that has a bug during this run, if any. */
  readonly edited?: string;
  readonly env?: Readonly<Record<string, string>>;
}

export interface TestRun {
  /** `inconclusive`: the run says nothing about the bug, for example because the file did not load. */
  readonly result: "passed" | "failed" | "inconclusive";
  readonly detail: string;
}

/** A bug that allocates without bound must exhaust the heap before it exhausts the machine. */
const MAX_HEAP_MIB = 2048;

export class TestRunner {
  readonly #root: string;
  #child: ChildProcess | null = null;

  /** `root`: the folder that contains Vitest's configuration. */
  constructor(root: string) {
    this.#root = root;
  }

  run(request: TestRequest, deadlineMs: number): Promise<TestRun> {
    this.#child ??= this.#start();
    const child = this.#child;
    return new Promise((resolve) => {
      const finish = (run: TestRun): void => {
        clearTimeout(timer);
        child.off("message", finish).off("exit", onExit);
        // A test that timed out may have left processes or work behind.
        if (run.result === "inconclusive") this.stop();
        resolve(run);
      };
      const giveUp = (detail: string): void => finish({ result: "inconclusive", detail });
      const onExit = (code: number | null, signal: string | null): void => giveUp(`Vitest exited with ${signal ?? code}`);
      const timer = setTimeout(() => giveUp(`the test did not finish within ${deadlineMs / 1000} s`), deadlineMs);
      child.on("message", finish).on("exit", onExit);
      child.send(request, (error) => {
        if (error !== null) giveUp(`Vitest is not running: ${error.message}`);
      });
    });
  }

  /** Kills Vitest's process group, which includes the processes that tests have started. The next run starts a new one. */
  stop(): void {
    const pid = this.#child?.pid;
    this.#child = null;
    try {
      if (pid !== undefined) process.kill(-pid, "SIGKILL");
    } catch {
      // The group has already exited.
    }
  }

  #start(): ChildProcess {
    return fork(new URL("./vitest-process.js", import.meta.url), {
      cwd: this.#root,
      detached: true,
      stdio: ["ignore", "ignore", "inherit", "ipc"],
      execArgv: [`--max-old-space-size=${MAX_HEAP_MIB}`],
      // Bugs are planted in the sources, and any test file may be named. With CI set, Vitest does not write missing snapshots.
      env: { ...process.env, TEST_TARGET: "source", TESTS: "all", CI: "1", NO_COLOR: "1" },
    });
  }
}
