/** Reads and checks what the processes of worker-app.mjs have done. */
import assert from "node:assert/strict";
import { appendFileSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { present, until } from "@quorate/test-support";

export const WORKER_APP = fileURLToPath(new URL("worker-app.mjs", import.meta.url));

interface Line {
  readonly pid: number;
  readonly what: "owns" | "ready" | "entered" | "left" | "saw" | "lost" | "crashed" | "killed";
  readonly value?: unknown;
}

export class Journal {
  readonly path: string;

  constructor(path: string) {
    this.path = path;
    appendFileSync(path, "");
  }

  lines(...kinds: readonly Line["what"][]): Line[] {
    // The last line is empty, or still being written.
    const lines = readFileSync(this.path, "utf8").split("\n").slice(0, -1);
    return lines.map((line) => JSON.parse(line) as Line).filter(({ what }) => kinds.includes(what));
  }

  get owner(): number {
    return present(this.lines("owns").at(-1), "owner").pid;
  }

  /** Resolves with the process IDs of all workers that have started so far. */
  async untilStarted(count: number): Promise<number[]> {
    await this.#until(() => this.lines("ready").length >= count, `${count} workers to start`);
    return this.lines("ready").map(({ pid }) => pid);
  }

  /** Waits until each of the workers has held the lock and seen a change again. */
  async untilProgress(pids: readonly number[]): Promise<void> {
    for (const kind of ["left", "saw"] as const) {
      const before = this.lines(kind).length;
      const hasProgress = (): boolean => {
        const active = new Set(
          this.lines(kind)
            .slice(before)
            .map(({ pid }) => pid),
        );
        return pids.every((pid) => active.has(pid));
      };
      await this.#until(hasProgress, `the workers ${pids.join()} to make progress`);
    }
  }

  /** Stops the owner with a signal, and resolves with its process ID when another worker has taken over. */
  async stopOwner(signal: "SIGKILL" | "SIGINT"): Promise<number> {
    const pid = this.owner;
    if (signal === "SIGKILL") appendFileSync(this.path, `${JSON.stringify({ pid, what: "killed" })}\n`);
    process.kill(pid, signal);
    await this.#until(() => this.owner !== pid, "a takeover");
    return pid;
  }

  check(): void {
    assert.deepEqual(this.lines("crashed", "lost"), []);
    const killed = new Set<number>();
    let holder: number | null = null;
    let token = 0;
    for (const { pid, what, value } of this.lines("entered", "left", "killed")) {
      if (what === "killed") killed.add(pid);
      else if (what === "left") {
        assert.equal(holder, pid, `${pid} left while ${holder} held the lock`);
        holder = null;
      } else {
        assert.ok(holder === null || killed.has(holder), `${pid} entered while ${holder} held the lock`);
        assert.ok(Number(value) > token, `token ${Number(value)} followed ${token}`);
        [holder, token] = [pid, Number(value)];
      }
    }
    const versions = new Map<number, number>();
    for (const { pid, value } of this.lines("saw")) {
      const previous = versions.get(pid);
      if (previous !== undefined) assert.equal(value, previous + 1, `${pid} saw version ${Number(value)} after ${previous}`);
      versions.set(pid, Number(value));
    }
  }

  #until(condition: () => boolean, what: string): Promise<unknown> {
    return until(
      () => {
        assert.deepEqual(this.lines("crashed"), []);
        return condition();
      },
      () => what,
    );
  }
}
