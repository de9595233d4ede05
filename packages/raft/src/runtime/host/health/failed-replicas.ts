/** The replicas that this host should run, but cannot. Each leaves its group with one copy less, until an operator acts. */
import type { HostView } from "../common/host-view.js";

export interface FailedReplica {
  readonly name: string;
  readonly failure: string;
}

export function failedReplicasOf(host: HostView): readonly FailedReplica[] {
  // A host that has failed, or was removed, has stopped all its groups, and reports that itself.
  if (!host.root.isUp) return [];
  const stopped = [...host.census.broken].flatMap(({ number, name, failure }) => {
    const cause = host.refusalOf(number) ?? failure;
    return cause === null ? [] : [{ name: name ?? "", failure: cause }];
  });
  // A deploy that adds a kind is no failure.
  const unstarted = [...host.unstarted]
    .filter(({ kind }) => kind === undefined || host.kinds.has(kind))
    .map(({ group, name }) => ({ name, failure: host.startFailureOf(group) ?? "" }));
  return [...stopped, ...unstarted];
}

/** The remedy comes first, because a long reason is truncated. */
export function stuckReasonOf(host: string, { name, failure }: FailedReplica): string {
  return `its replica on ${host} has failed. Fix the cause and restart ${host}, or use host.rebuildReplica(${JSON.stringify(name)}, ${JSON.stringify(host)}): ${failure}`;
}
