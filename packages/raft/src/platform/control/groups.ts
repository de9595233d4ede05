/** Serves `quorate group list` and `quorate group show`. Both are linearizable, so every host gives the same answer. */
import { checkGroupName } from "../../runtime/api/options.js";
import { promised } from "../../runtime/facade/promised.js";
import { createRoute, type RoutedQuery, type RouteOptions, routedQueryOf } from "../../runtime/facade/route.js";
import { deadline, submitRead } from "../../runtime/group/requests.js";
import type { GroupHost } from "../../runtime/host/group-host.js";
import type { GroupRecord } from "../../runtime/host/list/group-record.js";
import type { GroupLocation } from "../../runtime/host/locating/location.js";
import { INSPECTION, type Inspection } from "../../runtime/host/routing/inspection.js";
import type { StateMachine } from "../../runtime/index.js";
import { msUntil } from "../../runtime/process/abortable-call.js";
import type { ListedGroup } from "./protocol.js";
import { inSlices } from "./slices.js";

type GroupRequest = Pick<RouteOptions, "signal" | "timeoutMs">;

/** Wakes no group. */
export async function listGroups(host: GroupHost<StateMachine>, { timeoutMs, signal }: GroupRequest): Promise<ListedGroup[]> {
  const { root, locator } = host;
  const expiresAt = deadline(root, timeoutMs);
  const { records, removing } = await promised<{ records: GroupRecord[]; removing: Set<GroupRecord> }>(root, signal, (settle) =>
    submitRead(root, "linearizable", timeoutMs, (error, list) =>
      settle(error, list && { records: [...list.groups, ...list.removing.values()], removing: new Set(list.removing.values()) }),
    ),
  );
  const locationOf = await new Promise<(record: GroupRecord) => GroupLocation | null>((done) =>
    locator.locateAll(msUntil(root, expiresAt), done),
  );
  const groups = await inSlices(root.clock, records, (record) => ({
    name: record.name,
    kind: record.kind ?? null,
    voters: removing.has(record) ? null : (locationOf(record)?.voters ?? null),
    removing: removing.has(record),
  }));
  return groups.sort((one, other) => (one.name < other.name ? -1 : 1));
}

export async function showGroup(host: GroupHost<StateMachine>, name: string, options: GroupRequest): Promise<Inspection> {
  checkGroupName(name);
  const { result } = await (routedQueryOf(createRoute(host, name)) as RoutedQuery)(INSPECTION, options);
  return JSON.parse(new TextDecoder().decode(result)) as Inspection;
}
