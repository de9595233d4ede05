/**
 * Asks the senders of events which of them are still pending, so that their recipients keep their keys
 * (machine/versioned/key-expiry.ts). In doubt, an event counts as pending.
 *
 * A linearizable read of the list finds the senders, unless a restore may still bring them. An object that was restored into a shard has
 * events whose keys name its former group, so all shards are asked about the senders that the list lacks. Anyone can forge such a key,
 * so nothing is remembered about them.
 */
import { senderIn } from "../../api/event-keys.js";
import { submitRead } from "../../group/requests.js";
import { call, runTask, type Task, together } from "../../task.js";
import { builtInResult, encodeBuiltIn } from "../../wire/built-in-calls.js";
import type { Root } from "../common/host-view.js";
import type { GroupList } from "../list/group-list.js";
import { isShard } from "../list/shards.js";
import type { Routing } from "./routing.js";

const MAX_CONCURRENT = 64;

export function findPending(
  root: Root,
  routing: Routing,
  keys: readonly string[],
  done: (pending: ReadonlySet<string>) => void,
): void {
  runTask(
    () => askSenders(root, routing, keys),
    (_error, pending) => done(pending ?? new Set(keys)),
  );
}

function* askSenders(root: Root, routing: Routing, keys: readonly string[]): Task<ReadonlySet<string>> {
  const list = yield* call<GroupList>((done) => submitRead(root, "linearizable", undefined, done));
  if (list.reservations.restore !== null) return new Set(keys);
  const pending = new Set<string>();
  const bySender = Map.groupBy(keys, (key) => (list.names.ofSender(senderIn(key)).length === 0 ? null : senderIn(key)));
  // Several names can have one hash, and a group that is being removed or restored cannot be asked.
  const questions = [...bySender].flatMap(([sender, asked]) => {
    const groups = sender === null ? list.records.filter(isShard) : list.names.ofSender(sender);
    return groups.map(({ name, group }) => ({ name, asked, isListed: list.has(group) }));
  });
  const ask = function* ({ name, asked, isListed }: (typeof questions)[number]): Task<void> {
    for (const key of (isListed ? yield* pendingIn(routing, name, asked) : null) ?? asked) pending.add(key);
  };
  yield* together(
    questions.map((question) => () => ask(question)),
    MAX_CONCURRENT,
  );
  return pending;
}

/** Returns null if the group does not respond. */
function* pendingIn(routing: Routing, name: string, keys: readonly string[]): Task<readonly string[] | null> {
  const message = encodeBuiltIn({ kind: "pendingEvents", keys });
  const request = { name, operation: "query", message, caller: "", timeoutMs: undefined, isInternal: true } as const;
  try {
    const { result } = yield* call<{ readonly result: Uint8Array }>((done) => routing.submit(request, done));
    return builtInResult(result) as readonly string[];
  } catch {
    return null;
  }
}
