/** Prometheus evaluates the alerting rules for nodes, replicas and hosts. */
import { Processes } from "@quorate/test-support";
import { afterAll, expect, test } from "vitest";
import { missing, type Series, testRules } from "./promtool.js";

const processes = new Processes();
afterAll(() => processes.endAll());

/** For each time, all alerts that have fired until then. */
type Case = [string, Series[], Record<string, string[]>];

function member(name: string, metrics: Record<string, string>, labels = ""): Series[] {
  return Object.entries(metrics).map(([metric, values]) => ({
    series: `quorate_raft_${metric}{job="shop",instance="${name}",member="${name}"${labels}}`,
    values,
  }));
}
const HEALTHY = { up: "1x900", ready: "1x900", has_leader: "1x900", warnings: "0x900", diverged: "0x900" };
const a = (changes: Record<string, string> = {}, labels = "") => member("a", { ...HEALTHY, ...changes }, labels);
const scrapes = (job: string, values: string): Series => ({ series: `up{job="${job}",instance="b"}`, values });
const commands = (outcome: string, values: string) => member("a", { commands_total: values }, `,outcome="${outcome}"`);
const hostCommands = (outcome: string) => member("a", { host_commands_total: "0+9x60" }, `,outcome="${outcome}"`);

function evaluate(interval: string, series: Series[], expected: Case[2]) {
  return testRules(processes.folder(), 'last_over_time(ALERTS{alertstate="firing"}[7d])', interval, series, expected);
}

const AGE = "machine_oldest_event_age_seconds";

test.skipIf(missing).each<Case>([
  ["all is well", [...a(), ...commands("executed", "0+9x60"), scrapes("another", "0x60")], { "1h": [] }],
  [
    "a deploy restarts the members",
    [
      ...a({ ready: "1x9 0 1x50", has_leader: "1x9 0 1x50", warnings: "0x9 1 0x50", leader_changes_total: "1x9 3 1 3 5x50" }),
      ...commands("unknown", "0x9 2 4 6x50"),
      scrapes("shop", "1x10 0 1x50"),
      ...member("a", { peer_match_index: "7x60" }, ',peer="b"'),
      ...member("a", { peer_connected: "1x9 0 0 0 1x50" }, ',peer="b"'),
      ...member("a", { replica_alarms: "_x9 1x8 stale" }, ',type="reducedRedundancy"'),
    ],
    { "1h": [] },
  ],
  ["a process is down", [...a(), scrapes("shop", "1x9 0x50")], { "10m": [], "12m": ["ScrapeFailing"] }],
  ["all targets disappear", member("a", { up: "1x9 stale" }), { "15m": [], "25m": ["MetricsMissing"] }],
  ["nothing has ever reported", [], { "15m": ["MetricsMissing"] }],
  ["a member is not ready", a({ ready: "0x60" }), { "2m": ["NotReady"] }],
  ["a replica finds no cluster", member("a", { replica_ready: "0x60" }), { "2m": ["NotReady"] }],
  ["a group has failed", [...a(), ...member("a", { up: "0x60", has_leader: "1x60" }, ',group="g"')], { "2m": ["NotReady"] }],
  ["a group runs on other hosts", [...a(), ...member("a", { up: "0x60", ready: "0x60" }, ',group="g"')], { "1h": [] }],
  ["there is no leader", a({ has_leader: "0x60" }), { "2m": ["NoLeader"] }],
  [
    "a host has groups without a leader",
    a({ host_leaderless_groups: "0 900 0x7 2x50" }),
    { "9m": [], "13m": ["GroupsWithoutLeader"] },
  ],
  ["a host restarts while groups move to it", a({ placement_stuck_groups: "0x9 40x4 0x50" }), { "1h": [] }],
  [
    "a move stays stuck between its attempts",
    a({ placement_stuck_groups: "0x9 1 1 0 1 1 1 0 1 1 1 1 1 0 0 1x40" }),
    { "20m": [], "27m": ["MoveStuck"] },
  ],
  ["the leader keeps changing", a({ leader_changes_total: "0+1x60" }), { "30m": ["LeaderUnstable"] }],
  ["commands are shed", a({ commands_shed_total: "0x9 50x50" }), { "9m": [], "11m": ["Shedding"] }],
  ["commands keep failing", [...a(), ...commands("not-executed", "0+9x60")], { "15m": ["CommandsFailing"] }],
  ["a warning persists", a({ warnings: "1x60" }), { "6m": ["Warnings"] }],
  ["an event is not handled", a({ [AGE]: "0+60x60" }), { "4m": ["EventsStuck"] }],
  [
    "only a lagging member has an event",
    [...a({ [AGE]: "0x60" }), ...member("b", { ...HEALTHY, [AGE]: "0+60x60" })],
    { "1h": [] },
  ],
  [
    "a host without series of its groups is healthy",
    [...a({ host_commands_shed_total: "7x60", [`host_${AGE}`]: "2x60" }), ...hostCommands("executed")],
    { "1h": [] },
  ],
  ["such a host sheds commands", a({ host_commands_shed_total: "0x9 50x50" }), { "9m": [], "11m": ["Shedding"] }],
  ["such a host keeps failing commands", [...a(), ...hostCommands("unknown")], { "9m": [], "15m": ["CommandsFailing"] }],
  [
    "only one such host has an event that is not handled",
    [...a({ [`host_${AGE}`]: "0x60" }), ...member("b", { ...HEALTHY, [`host_${AGE}`]: "0+60x60" })],
    { "1m": [], "4m": ["EventsStuck"] },
  ],
  [
    "a host's kinds together approach its limit",
    [
      ...a({ host_object_limit_bytes: "100x60" }),
      ...member("a", { host_object_bytes: "40x60" }, ',kind="cart"'),
      ...member("a", { host_object_bytes: "39x19 40x40" }, ',kind="order"'),
    ],
    { "24m": [], "27m": ["ObjectsNearLimit"] },
  ],
  ["a directory was copied", member("a", { replica_alarms: "1x60" }, ',type="copiedDirectory"'), { "2m": ["ReplicaConflict"] }],
  ["the states differ", a({ diverged: "1x60" }), { "1m": ["Diverged"] }],
])("the right alerts fire if %s", (_, series, expected) => {
  const { status, stdout, stderr } = evaluate("1m", series, expected);
  expect(status, stdout + stderr).toBe(0);
});

test.skipIf(missing)("a host's totals do not repeat the alerts of a group", () => {
  const series = [
    ...a({ host_commands_shed_total: "0+9x60", [`host_${AGE}`]: "0+60x60" }),
    ...hostCommands("unknown"),
    ...a({ commands_shed_total: "0+9x60", [AGE]: "0+60x60" }, ',group="g"'),
    ...member("a", { commands_total: "0+9x60" }, ',group="g",outcome="unknown"'),
  ];
  for (const [group, alerts] of Object.entries({ g: ["Shedding", "CommandsFailing", "EventsStuck"], "": [] })) {
    const { status, stdout, stderr } = testRules(processes.folder(), `ALERTS{group="${group}"}`, "1m", series, { "15m": alerts });
    expect(status, stdout + stderr).toBe(0);
  }
});

/** With a sample every ten minutes, a day has 144. */
const backups = (values: string) => ({ last_backup_timestamp_seconds: values });
const DAILY = backups("0x143 86400x143 172800x143");

test.skipIf(missing).each<Case>([
  ["one member takes them daily", [...a(DAILY), ...member("b", HEALTHY)], { "70h": [] }],
  ["the member restarts after each", a(backups("0 stale _x142 86400 stale _x142 172800 stale")), { "70h": [] }],
  ["their member is replaced", [...a(), ...member("b", backups("_x144 86400 stale"))], { "49h": [], "51h": ["BackupStale"] }],
  ["they stop", a(backups("0x143 86400x300")), { "49h": [], "51h": ["BackupStale"] }],
  ["there never was one", a(), { "25h": [], "27h": ["BackupStale"] }],
  ["each group of a host has them", [...a(), ...a(DAILY, ',group="g"')], { "70h": [] }],
  ["one group has none", [...a(), ...a(DAILY, ',group="g"'), ...a({}, ',group="h"')], { "27h": ["BackupStale"] }],
])("the alert about backups is right if %s", (_, series, expected) => {
  const { status, stdout, stderr } = evaluate("10m", series, expected);
  expect(status, stdout + stderr).toBe(0);
});
