/** How `quorate status` and `quorate member retire` show placement. */

import type { PlacementStatus, StuckGroup } from "@quorate/raft";
import { printable } from "@quorate/raft/internal";
import { withCommands } from "../output/advice.js";
import { groupNames, namesByProblem } from "../output/group-problems.js";
import { alignColumns } from "../output/table.js";

export function renderPlacement(placement: PlacementStatus): string[] {
  const rows = placement.hosts.map(({ name, zone, replicas, retiring }) => [
    printable(name),
    printable(zone),
    String(replicas ?? "-"),
    `${replicas === null ? "down" : "up"}${retiring ? ", retiring" : ""}`,
  ]);
  return [
    `placement: ${summaryOf(placement)}`,
    ...alignColumns(["HOST", "ZONE", "REPLICAS", "STATE"], rows, new Set(["REPLICAS"])),
  ];
}

function summaryOf({ replicas, moving, stuck, settled }: PlacementStatus): string {
  if (replicas === null) return "not started, until all hosts are connected and have the same option";
  const each = `${replicas} ${replicas === 1 ? "replica" : "replicas"} per group`;
  if (settled) return `${each}; no group has to move`;
  if (moving === 0) return `${each}; not all groups have reported their voters`;
  return `${each}; ${moving} ${moving === 1 ? "group still has" : "groups still have"} to move${stuck === 0 ? "" : `, and ${stuck} cannot`}`;
}

/** One line for each reason. */
export function stuckGroupLines(groups: readonly StuckGroup[], directory: string | undefined): string[] {
  const byReason = namesByProblem(groups.map(({ name, reason }) => ({ name, problem: reason })));
  return Array.from(byReason, ([reason, names]) =>
    withCommands(names[0] === "" ? reason : `${groupNames(names, 5)} cannot move: ${reason}`, directory),
  );
}
