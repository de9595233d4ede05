/**
 * Refuses to open data that does not fit into the node's memory. Otherwise the system would kill the process at every start,
 * without an explanation.
 */
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { notExecuted } from "@quorate/raft/internal";

const SNAPSHOT = /^[0-9a-f]{16}-[0-9a-f]{16}(?:\.copy)?\.snapshot$/;

export function checkFits(directory: string, maxBytes: number): void {
  const newest = newestSnapshot(join(directory, "snapshots"));
  if (newest === null || newest.bytes <= maxBytes) return;
  throw notExecuted(
    "dataDirectory",
    `${newest.path} has ${inMegabytes(newest.bytes)} of data, which must fit in memory, but this node can hold only ${inMegabytes(maxBytes)}: ` +
      "give it more memory (ulimit -d, systemd's LimitDATA, the container's limit, --memory-bytes)",
  );
}

function newestSnapshot(folder: string): { readonly path: string; readonly bytes: number } | null {
  try {
    const name = readdirSync(folder)
      .filter((each) => SNAPSHOT.test(each))
      .sort()
      .at(-1);
    if (name === undefined) return null;
    const path = join(folder, name);
    return { path, bytes: statSync(path).size };
  } catch {
    // Errors of the directory are reported when it is opened.
    return null;
  }
}

function inMegabytes(bytes: number): string {
  return `${Math.ceil(bytes / 1e6)} MB`;
}
