/**
 * --force-new-cluster: `quorate recover` in place. The data directory may be a mount point, so the new member is written to a
 * subdirectory, and its files are then swapped with the old ones. Recovery marks the old files with `do-not-start`, and the marker
 * is moved last, so no node starts on a mixture. An interrupted swap continues at the next start.
 */
import { randomBytes } from "node:crypto";
import { closeSync, existsSync, fsyncSync, mkdirSync, openSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { inspectDirectory, recoverDirectory } from "@quorate/raft";
import { BLOCK_PATH, lockDirectory } from "@quorate/raft/internal";
import { hasIdentity } from "./etcd-directory.js";
import { misconfigured } from "./given.js";
import { wasLastStartForced } from "./membership.js";
import { shortened } from "./peers.js";
import type { EtcdSettings } from "./settings.js";

const BUILDING = "new-cluster.tmp";
const COMPLETE = "new-cluster";
const PREVIOUS = "before-force-new-cluster";
const NODE_FILES = ["log", "snapshots", "identity"];

/** Returns a line for the log, or null if the member already is the only one. */
export async function forceNewCluster({ name, peer, options: { directory } }: EtcdSettings): Promise<string | null> {
  if (!hasIdentity(directory)) return null;
  const { identity, configurations, blocked } = await inspectDirectory(directory);
  const members = configurations.at(-1)?.configuration.members;
  const isAlone =
    members === undefined
      ? identity?.founders.length === 0 && identity.joined === null
      : members.length === 1 && members[0]?.name === identity?.name;
  if (isAlone && blocked === null) return null;
  // The flag was left in a unit file while the cluster grew again. Obeying it would split the cluster in two.
  if (identity !== null && wasLastStartForced(directory, identity.clusterId))
    return "--force-new-cluster is ignored, because the previous start had it too: remove it. To force another cluster, first start this member once without it";
  const address = peer.advertised ?? members?.find((member) => member.name === identity?.name)?.address ?? peer.fallback;
  const request = { name: shortened(name), address, token: `forced-${randomBytes(8).toString("hex")}`, dropAfter: null };
  rmSync(join(directory, BUILDING), { recursive: true, force: true });
  const { plan, unmarked } = await recoverDirectory(directory, join(directory, BUILDING), request);
  if (unmarked !== null) throw misconfigured(`${directory} could not be prepared for a new cluster: ${unmarked}`);
  rmSync(join(directory, PREVIOUS), { recursive: true, force: true });
  move(directory, BUILDING, COMPLETE);
  await finishForcing(directory);
  return `forced a new cluster without ${plan.leftBehind.join(", ")}, from the log up to entry ${plan.last.index}; the previous files are in ${join(directory, PREVIOUS)}, which you can delete`;
}

/** Swaps the files if a complete new member is waiting. */
export async function finishForcing(directory: string): Promise<void> {
  const has = (path: string): boolean => existsSync(join(directory, path));
  if (!has(COMPLETE)) return;
  const lock = await lockDirectory(directory);
  if (lock === null) throw misconfigured(`${directory} is in use: stop the other process`);
  try {
    mkdirSync(join(directory, PREVIOUS), { recursive: true });
    for (const file of NODE_FILES.filter((each) => has(join(COMPLETE, each)))) {
      if (has(file)) move(directory, file, join(PREVIOUS, file));
      move(directory, join(COMPLETE, file), file);
    }
    if (has(BLOCK_PATH)) move(directory, BLOCK_PATH, join(PREVIOUS, BLOCK_PATH));
    rmSync(join(directory, COMPLETE), { recursive: true, force: true });
  } finally {
    await new Promise<void>((resolve) => lock.release(resolve));
  }
}

/** Renames durably, so that the steps keep their order across a power loss. */
function move(directory: string, from: string, to: string): void {
  renameSync(join(directory, from), join(directory, to));
  if (process.platform === "win32") return;
  for (const path of [from, to]) {
    const descriptor = openSync(join(directory, path, ".."), "r");
    try {
      fsyncSync(descriptor);
    } finally {
      closeSync(descriptor);
    }
  }
}
