/** Turns the cluster's state into the problems that an operator must know about, each with its remedy. */
import type { ClusterState, JobProblems, MemberDetails, MemberState, StoreAlarm } from "./api.js";
import { formatBytes, formatCount, formatNames, plural, sentence } from "./format.js";
import type { History } from "./state.js";

export interface Finding {
  readonly tone: "bad" | "warn" | "accent" | "good";
  readonly title: string;
  /** Text between backticks is a command. */
  readonly remedy?: string;
  readonly detail: string;
  /** The alarm that the operator can disarm. */
  readonly alarm?: StoreAlarm;
  /** The names of the jobs to link to. */
  readonly jobs?: readonly string[];
}

export const LAG_ENTRIES = 10_000;
const SLOW_SYNC_MS = 100;
export const QUOTA_SHARE = 0.8;
export const MEMORY_SHARE = 0.9;
const UNSTABLE_TERMS = 5;
const SEVERITY = ["bad", "warn", "good", "accent"];

/** A restored cluster always has a token, and a node with another token never joins. */
export const HOW_TO_JOIN =
  "with `quorate serve --join`, an empty data directory, and its own `--name` and `--peer-address`. Copy `--cluster`, any `--cluster-token` and the security options from the other members.";

const DISCOVERY_TITLES: Readonly<Record<string, string>> = {
  secondCluster: "Discovery has found a second cluster",
  copiedDirectory: "Two replicas use the same data",
  reducedRedundancy: "Redundancy is reduced",
};

/** The most severe finding comes first. There is always at least one. */
export function diagnose(state: ClusterState, history: History = new Map(), jobs: JobProblems | null = null): Finding[] {
  const start = startup(state);
  const findings = [
    ...(start === null ? [...availability(state), ...memberProblems(state), ...instability(history)] : [start]),
    ...state.alarms.map((alarm) => storeAlarm(state, alarm)),
    ...discoveryAlarms(state),
  ];
  // A job's problems say nothing about the cluster's health.
  if (findings.every(({ tone }) => tone === "accent")) findings.push(healthy(state));
  return [...findings, ...jobFindings(jobs)].sort((a, b) => SEVERITY.indexOf(a.tone) - SEVERITY.indexOf(b.tone));
}

const JOB_PROBLEMS = [
  {
    problem: "failed",
    tone: "warn",
    verbs: ["has failed", "have failed"],
    detail: "The last attempt did not succeed.",
    remedy: "Open the job to see why, and to repeat its tick.",
  },
  {
    problem: "late",
    tone: "warn",
    verbs: ["is late", "are late"],
    detail: "A tick is long past, and has not succeeded.",
    remedy: "Check that the job is scheduled, and neither paused nor stuck. `quorate jobs backfill` runs missed ticks.",
  },
  {
    problem: "paused",
    tone: "accent",
    verbs: ["is paused", "are paused"],
    detail: "A paused job skips its ticks until you resume it.",
  },
] as const;

export function jobFindings(jobs: JobProblems | null): Finding[] {
  return JOB_PROBLEMS.flatMap(({ problem, verbs, ...finding }) => {
    const { rows = [], total = 0 } = jobs?.[problem] ?? {};
    return total === 0 ? [] : [{ ...finding, title: `${plural(total, "job")} ${verbs[total === 1 ? 0 : 1]}`, jobs: rows }];
  });
}

function startup({ servedBy, members, notReady }: ClusterState): Finding | null {
  const detail = sentence(notReady ?? "it is starting");
  if (servedBy === null) return { tone: "warn", title: "This member has not joined a cluster yet", detail };
  switch (members.find(({ name }) => name === servedBy)?.details?.state) {
    case "founding":
      return {
        tone: "warn",
        title: "The cluster has not formed yet",
        detail,
        remedy: "Start all initial members. The first time, they must all be running at once.",
      };
    case "joining":
      return {
        tone: "warn",
        title: `${servedBy} is waiting to be added`,
        detail: "It is not a member of the cluster yet.",
        remedy: "Add it in the console of a member, or with `quorate member add`. With discovery, the leader adds it.",
      };
    case "removed":
    case "failed":
      return { tone: "bad", title: `${servedBy} has stopped`, detail, remedy: "Open the console of another member." };
    default:
      return null;
  }
}

function quorumOf({ members }: ClusterState): { readonly voters: number; readonly up: number; readonly needed: number } {
  const voters = members.filter(({ voter }) => voter);
  return { voters: voters.length, up: voters.filter(({ up }) => up).length, needed: Math.floor(voters.length / 2) + 1 };
}

function tolerance(state: ClusterState): string {
  const { up, needed } = quorumOf(state);
  return up > needed
    ? `The cluster tolerates the failure of ${plural(up - needed, "voter")}.`
    : "The next failure of a voter stops all writes.";
}

function healthy(state: ClusterState): Finding {
  const { voters } = quorumOf(state);
  if (voters === 1)
    return { tone: "good", title: "Healthy", detail: `${state.leader} is the only voter, so there is no redundancy.` };
  return {
    tone: "good",
    title: "Healthy",
    detail: `${state.leader} leads, and all ${voters} voters are up. ${tolerance(state)}`,
  };
}

function subject(members: readonly MemberState[], singular: string, several: string): string {
  return `${formatNames(members.map(({ name }) => name))} ${members.length === 1 ? singular : several}`;
}

function availability(state: ClusterState): Finding[] {
  const { voters, up, needed } = quorumOf(state);
  const down = state.members.filter((member) => !member.up && member.started);
  const underDev = state.processes === null ? null : "Select a node to restart or resume it.";
  if (up < needed) {
    const missing = down.filter(({ voter }) => voter);
    return [
      {
        tone: "bad",
        title: `Quorum is lost: ${up} of ${voters} voters ${up === 1 ? "is" : "are"} up, and ${needed} are needed`,
        detail: `${subject(missing, "is", "are")} unreachable from ${state.servedBy}. Writes, locks and linearizable reads fail on this member.`,
        remedy:
          underDev ??
          "Restart the missing members or repair the network. Only if their data is lost for good, stop the others and run `quorate recover` on the most current one.",
      },
    ];
  }
  const findings: Finding[] = [];
  if (state.leader === null)
    findings.push({
      tone: "bad",
      title: "There is no leader",
      detail: `${up} of ${voters} voters are up, which is enough to elect one. Writes wait until then.`,
      remedy: "An election takes a few seconds. If this lasts, check the network between the members, and their disks.",
    });
  if (down.length > 0)
    findings.push({
      tone: "warn",
      title: `${subject(down, "is", "are")} ${state.processes === null ? "unreachable" : "not running"}`,
      detail: `${up} of ${voters} voters are up. ${tolerance(state)}`,
      remedy:
        underDev ??
        (state.usesDiscovery
          ? "Restart the replica or start a new one. The leader replaces a dead voter when a substitute has caught up."
          : `Restart the member or repair its network. If its data is lost, run \`quorate member remove\` and \`quorate member add\`, and start it ${HOW_TO_JOIN}`),
    });
  return findings;
}

function memberProblems(state: ClusterState): Finding[] {
  const { members, leader, joining } = state;
  const up = members.filter((member) => member.up);
  const where = (test: (details: MemberDetails) => boolean): MemberState[] =>
    up.filter(({ details }) => details && test(details));
  const findings: Finding[] = [];
  const add = (affected: readonly MemberState[], finding: (first: MemberState) => Finding): void => {
    if (affected[0] !== undefined) findings.push(finding(affected[0]));
  };

  const cutOff = where((details) => leader !== null && details.leader === null && details.state === "running");
  add(cutOff, () => ({
    tone: "warn",
    title: `${subject(cutOff, "has", "have")} no contact with the leader`,
    detail: `${leader} leads the other members. Requests to a member without a leader fail, and its data is stale.`,
    remedy: "Check the network and the firewall between the peer ports.",
  }));
  const recovering = where((details) => details.recovering !== null);
  add(recovering, ({ details }) => ({
    tone: "warn",
    title: `${subject(recovering, "is", "are")} repairing a damaged log`,
    detail: sentence(details?.recovering ?? ""),
    remedy: "Keep the other members running until the repair is complete, and check the disk.",
  }));
  const lagging = up.filter(({ lag }) => (lag ?? 0) > LAG_ENTRIES);
  add(lagging, () => ({
    tone: "warn",
    title: `${subject(lagging, "is", "are")} lagging`,
    detail: `The leader is up to ${formatCount(Math.max(...lagging.map(({ lag }) => lag ?? 0)))} entries ahead.`,
    remedy: "This is normal after a restart. If the lag does not shrink, check the member's disk and network.",
  }));
  const slow = up.filter(hasSlowDisk);
  add(slow, () => ({
    tone: "warn",
    title: `${subject(slow, "has a slow disk", "have slow disks")}`,
    detail: `Syncing the log takes more than ${SLOW_SYNC_MS} ms. Every write waits for a majority of the disks.`,
    remedy: "Move the data directory to a faster disk, or stop other I/O on it.",
  }));
  const full = where(({ dataBytes, quotaBytes }) => state.alarms.length === 0 && (dataBytes ?? 0) > QUOTA_SHARE * quotaBytes);
  add(full, ({ details }) => ({
    tone: "warn",
    title: `${subject(full, "is", "are")} close to the storage quota`,
    detail: `${formatBytes(details?.dataBytes)} of ${formatBytes(details?.quotaBytes)} are in use. At the quota, writes fail.`,
    remedy: "Delete keys and run `quorate compact`, or restart the members with a larger `--quota-bytes`.",
  }));
  const short = where(({ memoryBytes, memoryLimitBytes }) => memoryBytes > MEMORY_SHARE * memoryLimitBytes);
  add(short, ({ details }) => ({
    tone: "warn",
    title: `${subject(short, "is", "are")} low on memory`,
    detail: `The process uses ${formatBytes(details?.memoryBytes)} of ${formatBytes(details?.memoryLimitBytes)}.`,
    remedy: "Raise the memory limit, or delete keys and run `quorate compact`.",
  }));
  const awaited = members.filter(({ name, started }) => !started || joining.includes(name));
  add(awaited, () => ({
    tone: "accent",
    title: `${subject(awaited, "is", "are")} joining`,
    detail: "A new member votes only after it has started and caught up.",
    remedy: `Start it ${HOW_TO_JOIN} To cancel the change, remove the member.`,
  }));
  const versions = [...new Set(up.flatMap(({ details }) => details?.version ?? []))];
  if (versions.length > 1)
    findings.push({
      tone: "accent",
      title: "The members run different versions",
      detail: `They run ${formatNames(versions)}, which is expected during a rolling upgrade.`,
    });
  return findings;
}

/** Judges the recent samples, because an idle member's last sync may be long ago. */
export function hasSlowDisk({ samples }: MemberState): boolean {
  const recent = samples.slice(-5).flatMap(({ syncMs }) => syncMs ?? []);
  return recent.length > 1 && recent.every((ms) => ms > SLOW_SYNC_MS);
}

function instability(history: History): Finding[] {
  const terms = new Set([...history.values()].flatMap((points) => [...points.values()].flatMap(({ term }) => term || [])));
  if (terms.size <= UNSTABLE_TERMS) return [];
  return [
    {
      tone: "warn",
      title: "Leadership is unstable",
      detail: `There were at least ${terms.size - 1} elections in the last five minutes.`,
      remedy: "Look for slow disks, busy processors and a slow network, or raise `--election-ms`.",
    },
  ];
}

function storeAlarm({ members }: ClusterState, alarm: StoreAlarm): Finding {
  const on = members.find(({ id }) => id === alarm.memberId)?.name ?? (alarm.memberId === "0" ? "the cluster" : alarm.memberId);
  if (alarm.type === "NOSPACE")
    return {
      tone: "bad",
      title: `NOSPACE alarm: ${on} has exceeded its storage quota`,
      detail: "All members reject writes. Reads, deletes and compaction still work.",
      remedy:
        "Delete keys and run `quorate compact`, or restart the members with a larger `--quota-bytes`. Then disarm the alarm.",
      alarm,
    };
  return {
    tone: "bad",
    title: `CORRUPT alarm on ${on}`,
    detail: "A client has reported this member's data as corrupt, and health checks fail.",
    remedy: "Compare the members with `etcdctl endpoint hashkv`, and replace one that differs. Then disarm the alarm.",
    alarm,
  };
}

function discoveryAlarms({ discoveryAlarms: own, members }: ClusterState): Finding[] {
  const all = [...members.flatMap(({ details }) => details?.alarms ?? []), ...own];
  // A member that is down has its own finding, which explains the reduced redundancy.
  const news = all.filter(({ type }) => type !== "reducedRedundancy" || members.every(({ up, started }) => up || !started));
  return [...new Map(news.map(({ type, message }) => [type, message]))].map(([type, message]) => ({
    tone: type === "reducedRedundancy" ? "warn" : "bad",
    title: DISCOVERY_TITLES[type] ?? `Discovery alarm: ${type}`,
    detail: sentence(message),
  }));
}
