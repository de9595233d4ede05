/** `quorate locks` prints who holds and who waits for each lock, and `quorate unlock` evicts a holder. */
import { printable } from "@quorate/raft/internal";
import { Calls } from "../../client/calls/calls.js";
import { locksNamed, withOwners } from "../../client/coordination/inspect.js";
import { unlock } from "../../client/coordination/unlock.js";
import { listLocks, StoreError } from "../../client/index.js";
import { type Contender, JOBS_PREFIX, type LockStatus } from "../../protocol/index.js";
import { openChannel } from "../calls/channels.js";
import { CommandFailure, messageOf } from "../failure.js";
import { alignColumns, printableJson } from "../output/table.js";
import type { LocksSettings } from "./commands.js";

const REQUEST = { timeoutMs: 5000 };
const MAX_VALUE_LENGTH = 80;
const HEADINGS = ["NAME", "KIND", "STATE", "TOKEN", "LEASE", "HOST", "PID", "AGE", "VALUE"];
const UNKNOWN_HOLDER =
  "The holder's process is unknown. If it is one of etcd's own clients, such as etcdctl, it does not notice the eviction: stop it.";

/** Resolves with the text to print. */
export async function locks({ prefix, json, evict, ...connection }: LocksSettings): Promise<string> {
  const calls = new Calls(await openChannel(connection));
  try {
    if (evict !== undefined) return `${await evictHolder(calls, prefix, evict, json)}\n`;
    const found = await listLocks(calls, prefix, REQUEST);
    return `${json ? printableJson({ locks: found }) : locksText(found)}\n`;
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    throw new CommandFailure((name) => messageOf(error, name), error.code === "invalidArgument" ? 2 : 1, error);
  } finally {
    await calls.close();
  }
}

async function evictHolder(
  calls: Calls,
  name: string,
  { token, kind }: NonNullable<LocksSettings["evict"]>,
  json: boolean,
): Promise<string> {
  const readLocks = async (): Promise<LockStatus[]> =>
    withOwners(calls, (await locksNamed(calls, name, kind, REQUEST)).locks, REQUEST);
  // The holder is read first, because its record is deleted when it gives up its lease.
  const holder = (await readLocks()).flatMap(({ holders }) => holders).find((each) => each.token === token);
  if (holder === undefined || !(await unlock(calls, name, token, { ...REQUEST, kind })))
    throw new CommandFailure(`nothing was changed: ${whyNotEvicted(name, token, await readLocks())}`);
  if (json) return printableJson({ name, evicted: holder });
  const done = printable(`Evicted the holder of ${name} with ${described(holder)}.`);
  return holder.owner === null && !holder.key.startsWith(JOBS_PREFIX) ? `${done}\n${UNKNOWN_HOLDER}` : done;
}

function whyNotEvicted(name: string, token: number, found: readonly LockStatus[]): string {
  const [holder, ...others] = found.flatMap(({ holders }) => holders);
  if (holder === undefined) return `nobody holds ${name}; quorate locks lists the names`;
  const isWaiter = found.some(({ waiters }) => waiters.some((each) => each.token === token));
  const now = others.length === 0 ? `its holder has ${described(holder)}` : "quorate locks lists its holders";
  return `token ${token} ${isWaiter ? "is only waiting for" : "does not hold"} ${name}; ${now}`;
}

function described({ token, owner }: Contender): string {
  return `token ${token}${owner === null ? "" : ` (process ${owner.pid} on ${owner.host}, age ${ageOf(owner.since)})`}`;
}

function locksText(found: readonly LockStatus[]): string {
  if (found.length === 0) return "No locks are held.";
  const rows = found.flatMap(({ name, kind, holders, waiters }) =>
    [...holders, ...waiters].map(({ token, lease, value, owner }, index) => [
      printable(name),
      kind,
      index < holders.length ? "holds" : "waits",
      String(token),
      lease,
      ...(owner === null ? ["-", "-", "-"] : [printable(owner.host), String(owner.pid), ageOf(owner.since)]),
      printable(value.length > MAX_VALUE_LENGTH ? `${value.slice(0, MAX_VALUE_LENGTH)}…` : value),
    ]),
  );
  return alignColumns(HEADINGS, rows, new Set(["TOKEN", "PID", "AGE"])).join("\n");
}

/** The two largest units, as in 3h12m. The holder's clock may be ahead of this one. */
function ageOf(since: string): string {
  const seconds = Math.max(0, Math.floor((Date.now() - Date.parse(since)) / 1000));
  const minutes = Math.floor(seconds / 60);
  const hours = Math.floor(minutes / 60);
  if (minutes === 0) return `${seconds}s`;
  if (hours === 0) return `${minutes}m${seconds % 60}s`;
  return hours < 24 ? `${hours}h${minutes % 60}m` : `${Math.floor(hours / 24)}d${hours % 24}h`;
}
