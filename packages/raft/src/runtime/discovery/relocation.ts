/**
 * A replica that starts at another address than last time has either moved, or runs on a copy of a data directory. It takes no
 * part in its cluster until it has looked for its original, at the previous address and at every discovered one. The other members
 * check it too (address-check.ts), but only this check keeps a set of copies from electing a leader among themselves.
 */
import { listOf } from "./applicant.js";
import { Neighbors, type NeighborsParts } from "./neighbors.js";
import { idOf, type Report } from "./probe.js";

export type RelocationVerdict =
  | { readonly kind: "moved" }
  | { readonly kind: "copy"; readonly evidence: string }
  | { readonly kind: "waiting"; readonly reason: string };

export class Relocation {
  readonly #parts: NeighborsParts;
  readonly #previous: string;
  /** Not shared with the member, which must not follow what a replica of another deployment says at the previous address. */
  readonly #neighbors: Neighbors;

  constructor(previous: string, parts: NeighborsParts) {
    this.#parts = parts;
    this.#previous = previous;
    this.#neighbors = new Neighbors(parts);
  }

  /** Continues the search, and returns what it has shown so far. */
  consider(): RelocationVerdict {
    const neighbors = this.#neighbors;
    const { electionMicros } = this.#parts;
    neighbors.lookUp(electionMicros);
    neighbors.sweep([this.#previous, ...neighbors.discovered]);

    const own = this.#parts.ownReport();
    const twins = [...neighbors.reports.values()].filter((report) => isTwin(report, own));
    // Any other twin may be a copy that the cluster refuses, and then this replica is the original.
    const original = twins.find((twin) => twin.leader !== null || twin === neighbors.reports.get(this.#previous));
    if (original !== undefined) return { kind: "copy", evidence: `${original.name} is already running at ${original.address}` };
    const reason = twins.length > 0 ? undecidable(twins) : this.#obstacle(own);
    return reason === null ? { kind: "moved" } : { kind: "waiting", reason };
  }

  #obstacle(own: Report): string | null {
    const neighbors = this.#neighbors;
    const previous = this.#previous;
    const { discovered, lookupFailure } = neighbors;
    if (lookupFailure !== null) return `discovery failed: ${lookupFailure}`;
    if ([previous, ...discovered].some((address) => neighbors.outcomeAt(address) === null))
      return `checking that this replica has moved from ${previous}, and is not a copy`;
    const unvacated = neighbors.occupiedAddress(idOf(own), previous, own.address);
    if (unvacated === null) return null;
    return `discovery still lists ${unvacated} (${neighbors.failureAt(unvacated)}), where the original of this data directory may be running. If the replica has moved, remove that address from discovery`;
  }
}

/** Whether the report comes from another process with this replica's identity. */
export function isTwin(report: Report, own: Report): boolean {
  return idOf(report) === idOf(own) && report.details?.processId !== own.details?.processId;
}

function undecidable(twins: readonly Report[]): string {
  return `${listOf(twins)} runs on a copy of the same data directory. Keep the replica that has the original. Stop the others, and move their data aside`;
}
