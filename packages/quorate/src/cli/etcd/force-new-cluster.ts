/** --force-new-cluster: a recovery in place, which is prepared and finished in the same start. */
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { inspectDirectory } from "@quorate/raft";
import { finishRecovery, prepareRecovery } from "@quorate/raft/internal";
import { hasIdentity } from "./etcd-directory.js";
import { misconfigured } from "./given.js";
import { wasLastStartForced } from "./membership.js";
import { shortened } from "./peers.js";
import type { EtcdSettings } from "./settings.js";

const PREVIOUS = "before-force-new-cluster";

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
  const { plan } = await prepareRecovery(directory, request);
  if ((await finishForcing(directory)) !== "recovered") throw misconfigured(`${directory} is in use: stop the other process`);
  return `forced a new cluster without ${plan.leftBehind.join(", ")}, from the log up to entry ${plan.last.index}; the previous files are in ${join(directory, PREVIOUS)}, which you can delete`;
}

/** Swaps the files if a complete new member is waiting. */
export function finishForcing(directory: string): ReturnType<typeof finishRecovery> {
  return finishRecovery(directory, PREVIOUS);
}
