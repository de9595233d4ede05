/** Describes majorities. In a joint configuration, a decision needs one among the old voters, and one among the new voters. */
import { majority, type TraceConfiguration } from "./raft.js";
import { mentionsOf, nameOf } from "./words.js";

export type Voters = Pick<TraceConfiguration, "voters" | "votersOutgoing">;

/** One set of voters, and those of them that take part in a decision. */
interface Share {
  readonly label: "voters" | "old voters" | "new voters";
  readonly size: number;
  readonly ids: readonly string[];
  readonly isMajority: boolean;
}

export function sharesOf({ voters, votersOutgoing }: Voters, takesPart: (id: string) => boolean): readonly Share[] {
  const share = (label: Share["label"], all: readonly string[]): Share => {
    const ids = all.filter(takesPart);
    return { label, size: all.length, ids, isMajority: ids.length >= majority(all.length) };
  };
  return votersOutgoing.length === 0
    ? [share("voters", voters)]
    : [share("old voters", votersOutgoing), share("new voters", voters)];
}

/** The subject of a sentence, such as "A majority (a and b)". It lists the voters among `names`, unless too few are known. */
export function majorityText(configuration: Voters, names: readonly string[]): string {
  const shares = sharesOf(configuration, (id) => names.includes(nameOf(id)));
  const isKnown = shares.every(({ isMajority }) => isMajority);
  const parts = shares.map(
    ({ label, ids }) => `majority${label === "voters" ? "" : ` of the ${label}`}${isKnown ? ` (${mentionsOf(ids)})` : ""}`,
  );
  return `A ${parts.join(" and a ")}`;
}
