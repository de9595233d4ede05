/**
 * Decides whether a host may start with its option `objects`. Objects are stored under the name of their kind, so a renamed kind would
 * acknowledge commands on new, empty objects. A rename looks like one kind dropped and another added:
 *
 * 1. A start is refused if, compared with the previous start, it both drops a kind that has objects and adds another. Either change alone
 *    is accepted, because a deploy adds a kind, and its rollback drops it. A shard counts as objects even if it is empty, because a
 *    host without the kind cannot open it.
 * 2. A return to the kinds of an earlier start is a rollback, and is accepted.
 * 3. An added kind cannot be the new name of a dropped one if it has an older object. A host that has got a rename past these rules can
 *    therefore undo it.
 * 4. A host without a previous start is judged as if it were one of its peers. They differ during a deploy, so one history that accepts
 *    the start is enough.
 * 5. If no peer has a history either, everything is accepted. The objects alone prove nothing: a rollback leaves objects without a kind,
 *    and any kind can be without objects.
 */
import type { RaftError } from "../../api/errors.js";
import { invalid, shown } from "../../api/given-options.js";
import { MAX_KIND_HISTORY } from "../../wire/host-notes.js";
import type { GroupRecord } from "../list/group-record.js";
import { isShard } from "../list/shards.js";

/** The kinds of a host's accepted starts, latest first, and without repetitions. */
export type KindHistory = readonly ReadonlySet<string>[];

type StoredObject = Pick<GroupRecord, "group" | "kind" | "name">;

export interface Replacement {
  readonly dropped: readonly string[];
  readonly added: readonly string[];
}

/** Returns null if the start is accepted whatever objects exist. */
export function replacementIn(history: KindHistory, kinds: ReadonlySet<string>): Replacement | null {
  const [previous] = history;
  if (previous === undefined || history.some((earlier) => isSame(earlier, kinds))) return null;
  const [dropped, added] = [[...previous].filter((kind) => !kinds.has(kind)), [...kinds].filter((kind) => !previous.has(kind))];
  return dropped.length > 0 && added.length > 0 ? { dropped, added } : null;
}

export function refusalOf({ dropped, added }: Replacement, objects: Iterable<StoredObject>): RaftError | null {
  const oldest = new Map<string | undefined, StoredObject>();
  // A group's number is the log index of its creation.
  const createdAt = (kind: string | undefined): number => oldest.get(kind)?.group ?? Number.POSITIVE_INFINITY;
  for (const object of objects) if (object.group < createdAt(object.kind)) oldest.set(object.kind, object);
  const lost = dropped.filter((kind) => added.some((other) => createdAt(kind) < createdAt(other)));
  const [first] = lost;
  if (first === undefined) return null;
  const example = oldest.get(first) as StoredObject;
  return invalid(
    `objects drops ${kindsText(lost)} and adds ${kindsText(added)}, but ${isShard(example) ? "shards" : "objects"} such as ${shown(example.name)} still exist. Objects are stored under the name of their kind, so a renamed kind would start empty. If this is a rename, keep ${shown(first)} as the key in objects. To replace a kind, deploy with both kinds, stop calling the old one, pass each of its groups in host.status().groups to host.removeGroup, and then drop it. Even an empty shard counts, and removing one needs force`,
    { option: "objects" },
  );
}

export interface Verdict {
  /** The history by which the start was judged. */
  readonly history: KindHistory;
  /** Null if the start is accepted. */
  readonly rename: { readonly added: readonly string[]; readonly reason: string } | null;
}

/** Rules 4 and 5. `objects` is called only for a history whose kinds were replaced. */
export function verdictByPeers(
  histories: Iterable<KindHistory>,
  kinds: ReadonlySet<string>,
  objects: () => Iterable<StoredObject>,
): Verdict {
  let refused: Verdict | null = null;
  for (const history of histories) {
    const replacement = replacementIn(history, kinds);
    const refusal = replacement && refusalOf(replacement, objects());
    if (replacement === null || refusal === null) return { history, rename: null };
    refused ??= { history, rename: { added: replacement.added, reason: refusal.message } };
  }
  return refused ?? { history: [], rename: null };
}

/** The history after an accepted start. */
export function withStart(history: KindHistory, kinds: ReadonlySet<string>): KindHistory {
  return [kinds, ...history.filter((earlier) => !isSame(earlier, kinds))].slice(0, MAX_KIND_HISTORY);
}

function isSame(one: ReadonlySet<string>, other: ReadonlySet<string>): boolean {
  return one.size === other.size && [...one].every((kind) => other.has(kind));
}

function kindsText(kinds: readonly string[]): string {
  return `the ${kinds.length === 1 ? "kind" : "kinds"} ${kinds.map(shown).join(", ")}`;
}
