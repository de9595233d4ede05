/** A cluster of Quorate's servers, and beside it one of etcd's if that is installed. */
import { join } from "node:path";
import type { Where } from "../one-table.js";
import { openServers, type ServerCluster, type ServerKind } from "./servers.js";

export function nameOf({ kind }: ServerCluster): string {
  return kind === "quorate" ? "Quorate" : "etcd";
}

/** Returns the table that `measure` makes, with a note if etcd is missing. */
export async function withBoth(
  { directory, facts }: Where,
  measure: (clusters: readonly ServerCluster[]) => Promise<readonly string[]>,
): Promise<readonly string[]> {
  const kinds: readonly ServerKind[] = facts.etcd === null ? ["quorate"] : ["etcd", "quorate"];
  const clusters: ServerCluster[] = [];
  try {
    for (const kind of kinds) clusters.push(await openServers(kind, join(directory, kind)));
    const table = await measure(clusters);
    return facts.etcd === null ? [...table, "", "etcd was left out: it is not installed (Debian: etcd-server)."] : table;
  } finally {
    await Promise.all(clusters.map((cluster) => cluster.close()));
  }
}
