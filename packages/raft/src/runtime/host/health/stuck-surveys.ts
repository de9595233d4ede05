/**
 * Finds the events and timers that keep failing, for `quorate group list --stuck` and `quorate group show`. Failed attempts are not
 * replicated, so each host reports on the groups that it leads.
 */
import type { MemberId } from "../../../core/types.js";
import type { Stuck } from "../../api/executor.js";
import { memberName } from "../../member-id.js";
import { type AbortableCall, throwIfStopped } from "../../process/abortable-call.js";
import type { Exchange } from "../../process/exchange.js";
import type { Task } from "../../task.js";
import { supports } from "../../wire/features.js";
import { MAX_STUCK_ITEMS, type ResponseTo } from "../../wire/host-notes.js";
import { type HostView, hostsOf, isHostDown, ownIdOf } from "../common/host-view.js";

type Host = Pick<HostView, "census" | "root"> & { readonly exchange: Exchange };
type Report = Pick<ResponseTo<"stuckQuery">, "items" | "truncated">;

/** An event or a timer that blocks a group or an object. */
export interface StuckItem extends Pick<Stuck, "attempts" | "error" | "id" | "since" | "what"> {
  /** The name of the group, or `KIND/NAME`. */
  readonly name: string;
  /** The name of the event, or of the timer's command. */
  readonly handler: string;
}

export interface StuckSurvey<Item = StuckItem> {
  /** Oldest first. */
  readonly stuck: readonly Item[];
  /** Whether some host has more items than a response holds. */
  readonly truncated: boolean;
  /** The hosts that are down, too slow, or run release 0.14.0. */
  readonly unanswered: readonly string[];
}

/** Empty names select everything. `object` selects one object of a shard, and lacks the kind. */
interface Selection {
  readonly group: string;
  readonly object: string;
}

export function serveStuckQueries(host: Host): void {
  host.exchange.serve("stuckQuery", (selection, respond) => respond(reportOf(host, selection)));
}

function reportOf({ census }: Host, { group, object }: Selection): Report {
  const items: Report["items"][number][] = [];
  for (const { name, kind, executor } of census.leaders) {
    if (items.length > MAX_STUCK_ITEMS) break;
    if (name === null || (group !== "" && name !== group)) continue;
    for (const item of executor?.stuck?.(MAX_STUCK_ITEMS + 1 - items.length, object || undefined) ?? []) {
      const { what, id, attempts, error } = item;
      const blocked = item.object === null ? name : `${kind}/${item.object}`;
      items.push({ name: blocked, what, id, handler: item.name, since: Math.max(0, Math.floor(item.since)), attempts, error });
    }
  }
  return { items: items.slice(0, MAX_STUCK_ITEMS), truncated: items.length > MAX_STUCK_ITEMS };
}

/** Asks all hosts, or only the one named `leader`. It stops waiting for slow hosts before the call's deadline. */
export function* surveyStuck(
  call: AbortableCall,
  { root, exchange }: Host,
  { leader, ...selection }: Selection & { readonly leader?: string },
): Task<StuckSurvey> {
  const reports = new Map<MemberId, Report>();
  const patientUntil = root.clock.now() + (call.timeoutMs * 1000) / 2;
  const missing = (): MemberId[] =>
    hostsOf(root).filter((id) => !reports.has(id) && (leader === undefined || memberName(id) === leader));
  const canRespond = (id: MemberId): boolean =>
    id === ownIdOf(root) || (!isHostDown(root, id) && supports(root.hostProcess.peers.helloOf(id), "stuckQuery"));
  yield* exchange.ask(
    call,
    { kind: "stuckQuery", ...selection },
    {
      hosts: () => missing().filter(canRespond),
      onResponse: (report, from) => reports.set(from, report),
      isComplete: () => !missing().some(canRespond) || root.clock.now() >= patientUntil,
    },
  );
  throwIfStopped(root);
  const items = [...reports.values()].flatMap((report) => report.items).sort((one, other) => one.since - other.since);
  return {
    stuck: items,
    truncated: reports.values().some(({ truncated }) => truncated),
    unanswered: missing().map(memberName).sort(),
  };
}
