/** --force-new-cluster: a recovery in place, which is prepared and finished in the same start. */
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { inspectDirectory } from "@quorate/raft";
import { finishRecovery, prepareRecovery } from "@quorate/raft/internal/node";
import { hasIdentity } from "./etcd-directory.js";
import { misconfigured } from "./given.js";
import { wasLastStartForced } from "./membership.js";
import { shortened } from "./peers.js";
import type { EtcdSettings } from "./settings.js";

const PREVIOUS = "before-force-new-cluster";

/** Returns a line for the log, or null if there is nothing to force. */
export async function forceNewCluster({ name, peer, options: { directory } }: EtcdSettings): Promise<string | null> {
  if (!hasIdentity(directory)) return null;
  const { identity, configurations, blocked } = await inspectDirectory(directory);
  const members = configurations.at(-1)?.configuration.members;
  const isAlone =
    members === undefined
      ? identity?.founders.length === 0 && identity.joined === null
      : members.length === 1 && members[0]?.name === identity?.name;
  // A blocked directory must not serve as a new cluster either. The start reports its marker.
  if (isAlone || blocked !== null) return null;
  // The flag was left in a unit file while the cluster grew again. Obeying it would split the cluster in two.
  if (identity !== null && wasLastStartForced(directory, identity.clusterId))
    return "--force-new-cluster is ignored, because the previous start had it too: remove it. To force another cluster, first start this member once without it";
  const address = peer.advertised ?? members?.find((member) => member.name === identity?.name)?.address ?? peer.fallback;
  const request = { name: shortened(name), address, token: `forced-${randomBytes(8).toString("hex")}`, dropAfter: null };
  const { plan } = await prepareRecovery(directory, request);
  if ((await finishRecovery(directory, PREVIOUS, (done) => done(null, null))) !== "recovered")
    throw misconfigured(`${directory} was changed while the new cluster was prepared: stop the other process`);
  return `forced a new cluster without ${plan.leftBehind.join(", ")}, from the log up to entry ${plan.last.index}; the previous files are in ${join(directory, PREVIOUS)}, which you can delete`;
}

/**
 * Continues a swap that an earlier start has committed. A member that it has only prepared is discarded, because this start may
 * lack the flag.
 */
export async function finishForcing(directory: string): Promise<void> {
  await finishRecovery(directory, PREVIOUS, (done) => done(null, "the start that prepared it was interrupted"));
}
