/** What the commands for stopped nodes print with `--json`: one object each. Ids are hexadecimal strings. */
import type { BackupSummary, ScannedDirectory } from "@quorate/raft";
import { hexadecimal, incarnationText } from "@quorate/raft/internal";
import { worstOf } from "@quorate/raft/internal/node";

export type Facts = Readonly<Record<string, unknown>>;

export function backupFacts(file: string, { head, last, snapshotBytes, entries, bytes }: BackupSummary): Facts {
  return {
    file,
    bytes,
    snapshotIndex: head.snapshot.index,
    snapshotBytes,
    entries,
    last,
    name: head.name,
    clusterId: hexadecimal(head.clusterId),
    takenAt: head.takenAt,
  };
}

export interface CreatedCluster {
  readonly clusterId: Uint8Array;
  readonly incarnation: bigint;
}

/** A new cluster of one member, with everything that others need to join it. */
export function clusterFacts(
  directory: string,
  cluster: { readonly name: string; readonly address: string; readonly token: string },
  made: CreatedCluster,
): Facts {
  const { name, address, token } = cluster;
  const [clusterId, incarnation] = [hexadecimal(made.clusterId), incarnationText(made.incarnation)];
  return { directory, name, address, clusterToken: token, clusterId, incarnation };
}

export function verifyFacts({ location, findings, entries, last, hardState, blocked, onDisk, groups }: ScannedDirectory): Facts {
  return {
    directory: location,
    verdict: worstOf(findings),
    findings,
    entries: entries.length,
    last,
    commitIndex: hardState.commitIndex,
    blocked,
    onDisk,
    groups,
  };
}
