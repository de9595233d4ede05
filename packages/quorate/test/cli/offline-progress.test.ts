/** The progress line of the offline commands. */
import { expect, test } from "vitest";
import type { OfflineHost } from "../../src/cli/offline/host.js";
import { ProgressDisplay } from "../../src/cli/offline/progress.js";

/** Reports a megabyte every 60 ms. */
function shown(isTerminal: boolean, megabytes: number, totalBytes: number | null): readonly string[] {
  const lines: string[] = [];
  const showProgress = (line: string): void => void lines.push(line);
  const host = { isTerminal, showProgress, catchSignals: () => new Promise<string>(() => {}) } as OfflineHost;
  let now = 0;
  const progress = new ProgressDisplay(host, () => now);
  for (let done = 1; done <= megabytes; done += 1) {
    now += 60;
    progress.onProgress({ activity: "reading", path: "/backups/etcd.db", bytes: done * 1e6, totalBytes });
  }
  progress.clear();
  return lines;
}

test("a terminal gets frequent updates, and the line is erased at the end", () => {
  expect(shown(true, 5, 5e6)).toEqual(["reading etcd.db: 40% of 5.0 MB", "reading etcd.db: 80% of 5.0 MB", ""]);
});

test("a log gets a line every ten seconds", () => {
  expect(shown(false, 100, null)).toEqual([]);
  expect(shown(false, 400, null)).toEqual(["reading etcd.db: 167.0 MB", "reading etcd.db: 334.0 MB"]);
});
