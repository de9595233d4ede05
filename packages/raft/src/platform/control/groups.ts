/** Serves `quorate group list` and `quorate group show`. Every host gives the same answer. */
import { invalid, shown } from "../../runtime/api/given-options.js";
import { checkGroupName } from "../../runtime/api/options.js";
import type { NamePage } from "../../runtime/facade/object-list.js";
import type { KindPort } from "../../runtime/facade/objects-api.js";
import { promised } from "../../runtime/facade/promised.js";
import { createRoute, type RoutedQuery, type RouteOptions, routedQueryOf } from "../../runtime/facade/route.js";
import { deadline, submitRead } from "../../runtime/group/requests.js";
import { listOf, requestList, started } from "../../runtime/host/common/host-view.js";
import type { GroupHost } from "../../runtime/host/group-host.js";
import { type StuckSurvey, surveyStuck } from "../../runtime/host/health/stuck-surveys.js";
import type { GroupRecord } from "../../runtime/host/list/group-record.js";
import { nameOfObject } from "../../runtime/host/list/object-names.js";
import type { GroupLocation } from "../../runtime/host/locating/location.js";
import { homeOf } from "../../runtime/host/objects/object-finder.js";
import { INSPECTION, type Inspection } from "../../runtime/host/routing/inspection.js";
import type { StateMachine } from "../../runtime/index.js";
import { type AbortableCall, msUntil, startCall } from "../../runtime/process/abortable-call.js";
import type { Task } from "../../runtime/task.js";
import type { ListedGroup, ObjectPage, ShownGroup, ShownStuck } from "./protocol.js";
import { inSlices } from "./slices.js";
import type { Target } from "./targets.js";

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

/** One page of a kind's objects. `listGroups` has those with groups of their own. */
export async function listObjects(
  { api, inner }: NonNullable<Target["host"]>,
  kind: string,
  options: GroupRequest & NamePage,
): Promise<ObjectPage> {
  if (!inner.kinds.has(kind)) throw invalid(`this host lacks the kind ${shown(kind)}: use a host that has it`);
  const names = (await (api.objects as Record<string, KindPort>)[kind]?.list(options)) ?? [];
  const objects = await inSlices(inner.root.clock, names, (each) => {
    const name = `${kind}/${each}`;
    const shard = homeOf(listOf(started(inner.root)), { name, kind });
    return shard === null || shard === name ? [] : [{ name, shard }];
  });
  return { objects: objects.flat(), next: names.length === options.limit ? (names.at(-1) ?? null) : null };
}

export async function listStuck(
  host: GroupHost<StateMachine>,
  { timeoutMs, signal }: GroupRequest,
  selection: Parameters<typeof surveyStuck>[2] = { group: "", object: "" },
): Promise<StuckSurvey<ShownStuck>> {
  const { root } = host;
  function* survey(call: AbortableCall): Task<StuckSurvey> {
    // Without a quorum, this host may not know all hosts, and an empty result would be misleading.
    if (selection.leader === undefined) yield* requestList(call, root);
    return yield* surveyStuck(call, host, selection);
  }
  const found = await promised<StuckSurvey>(root, signal, (settle) =>
    startCall(root, { expiresAt: deadline(root, timeoutMs) }, survey, settle),
  );
  return { ...found, stuck: found.stuck.map((item) => ({ ...item, since: new Date(item.since).toISOString() })) };
}

export async function showGroup(host: GroupHost<StateMachine>, name: string, options: GroupRequest): Promise<ShownGroup> {
  checkGroupName(name);
  const expiresAt = deadline(host.root, options.timeoutMs);
  const { result } = await (routedQueryOf(createRoute(host, name)) as RoutedQuery)(INSPECTION, options);
  const inspection = JSON.parse(new TextDecoder().decode(result)) as Inspection;
  const { shard, leader } = inspection;
  if (leader === null) return { ...inspection, stuck: null };
  const selection = { leader, group: shard ?? name, object: shard === undefined ? "" : nameOfObject({ name }) };
  // The state is worth showing even without the leader's report.
  const survey = await listStuck(host, { ...options, timeoutMs: msUntil(host.root, expiresAt) }, selection).catch(() => null);
  return { ...inspection, stuck: survey?.unanswered.length === 0 ? survey.stuck : null };
}
