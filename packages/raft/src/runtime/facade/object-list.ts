/** Implements `list` of a kind of object, by merging the sorted names of its shards, and of the objects that have groups of their own. */
import { invalid } from "../api/given-options.js";
import { MAX_LISTED } from "../api/node-call-options.js";

/** Selects a page of names. */
export interface NamePage {
  /** Lists only the names that start with it. */
  readonly prefix?: string;
  /** The last name of the previous page. */
  readonly after?: string;
  /** At most 1,000,000. Without it, the call fails if there are more. */
  readonly limit?: number;
}

/** Resolves with the first names of a shard in this range. */
type AskShard = (range: Required<NamePage>) => Promise<readonly string[]>;

/** For one request, which a shard serves in one turn. */
const MAX_PER_SHARD = 4096;
/** For all requests of a round together. */
const MAX_PER_ROUND = 65_536;

export async function listNames(page: NamePage, grouped: readonly string[], shards: readonly AskShard[]): Promise<string[]> {
  const { prefix = "", limit = MAX_LISTED + 1 } = page;
  const names: string[] = [];
  for (let [after, open] = [page.after ?? "", shards]; ;) {
    // Names are spread evenly, so one round usually suffices.
    const share = Math.ceil((1.25 * Math.min(limit - names.length, MAX_PER_ROUND)) / Math.max(1, open.length)) + 16;
    const range = { prefix, after, limit: Math.min(share, MAX_PER_SHARD) };
    const pages = await Promise.all(open.map((ask) => ask(range)));
    // The pages are complete only up to the earliest end of a full one.
    const until = pages.flatMap((each) => each.slice(range.limit - 1)).sort()[0];
    const isInRound = (name: string): boolean => name > range.after && (until === undefined || name <= until);
    const found = [...pages.flat(), ...grouped.filter((name) => name.startsWith(prefix))].filter(isInRound).sort();
    for (const name of found) if (name !== names.at(-1) && names.length < limit) names.push(name);
    if (names.length > MAX_LISTED)
      throw invalid(
        `there are more than ${MAX_LISTED} objects to list: pass limit, and then the last name as after for the next page`,
      );
    if (until === undefined || names.length === limit) return names;
    after = until;
    open = open.filter((_, index) => (pages[index]?.at(-1) ?? "") >= until);
  }
}
