/** What `quorate member` prints: the table of members, the progress of a change, and its result. Pure functions. */
import { printable } from "@quorate/raft/internal";
import type { ChangeProgress, MembersView, MemberView, WantedMemberChange } from "../../server/http/members/protocol.js";
import { alignColumns, grouped } from "../output/table.js";

export interface Output {
  readonly print: (line: string) => void;
  /** Overwrites the current line. Null if the output is not a terminal. */
  readonly redraw: ((line: string) => void) | null;
}

const HEADINGS = ["NAME", "ID", "ROLE", "PEERS AT", "CLIENTS AT", "LOG"] as const;

export function renderMembers(view: MembersView): string[] {
  const rows = view.members.map((member) => [
    member.name === member.address ? "-" : printable(member.name),
    member.id,
    roleOf(view, member),
    member.peerUrl?.startsWith("https://") === true ? member.peerUrl : member.address,
    member.clientUrls.join(",") || "-",
    logOf(view, member),
  ]);
  return [...alignColumns(HEADINGS, rows, new Set()), ...remarks(view)];
}

function roleOf({ configuration: { staged } }: MembersView, { name, started, voter, leader, obstacle }: MemberView): string {
  if (obstacle !== undefined) return "cannot join";
  const role = leader ? "leader" : voter ? "voter" : "learner";
  if (staged?.promote.includes(name) === true) return started ? "learner, becomes a voter" : "not started, becomes a voter";
  if (staged?.remove.includes(name) === true) return `${role}, leaves`;
  if (staged?.demote.includes(name) === true) return `${role}, becomes a learner`;
  return started ? role : "learner, not started";
}

function logOf({ lastLogIndex }: MembersView, { matchIndex, connected, started }: MemberView): string {
  if (!started) return "-";
  const link = connected ? "" : ", not connected";
  if (matchIndex === null) return `-${link}`;
  // A new leader assumes a match index of 0 for each member until that member responds, so 0 does not imply an empty log.
  return matchIndex === 0 ? `no response yet${link}` : `${grouped(matchIndex)} of ${grouped(lastLogIndex)}${link}`;
}

function remarks({ leader, configuration, answeredBy, state, recovering, members }: MembersView): string[] {
  const { joint, staged, committed } = configuration;
  const under = members.length > 0 && (staged !== null || joint || !committed);
  if (state === "joining" && leader === null && members.length > 0)
    return [`${answeredBy} is not a member, so this list may be out of date: run the command on a member`];
  return [
    ...(members.length === 0
      ? [`${answeredBy} is ${state === "founding" ? "bootstrapping" : state}: it knows no members yet`]
      : []),
    ...(recovering == null ? [] : [`${answeredBy} is recovering: ${recovering}`]),
    ...(leader === null && members.length > 0 ? ["no leader is known: nothing can be changed until there is one"] : []),
    ...(leader !== null && leader.name !== answeredBy
      ? [`reported by ${answeredBy}; only the leader knows the replication progress`]
      : []),
    ...obstaclesIn(members),
    ...members.flatMap(({ name, started, dialFailure }) =>
      started && dialFailure !== undefined ? [printable(`${answeredBy} cannot connect to ${name}: ${dialFailure}`)] : [],
    ),
    ...members
      .filter(({ started, obstacle }) => !started && obstacle === undefined && !under && leader !== null)
      .map(({ name }) => `${name} was never started: remove it with quorate member remove ${name}`),
    ...(under ? ["a change is in progress: wait for it with quorate member wait, or cancel it with quorate member cancel"] : []),
  ];
}

export function obstaclesIn(members: readonly Pick<MemberView, "obstacle">[]): string[] {
  return members.flatMap(({ obstacle }) => obstacle ?? []);
}

// ---- Progress ----

const BAR_CELLS = 30;

/** Renders the progress as one line, with a progress bar if `bar` is set. */
export function renderProgress(progress: ChangeProgress, bar: boolean, howToJoin = "quorate serve --join"): string {
  const { waitingFor, obstacles = [], catchingUp, joint, committed, configurationIndex } = progress;
  // Obstacles take precedence, because a member whose connection was rejected will never catch up.
  if (obstacles.length > 0) return obstacles.join("; ");
  const parts = [
    ...waitingFor.map((name) => `waiting for ${name} to start (${howToJoin})`),
    ...catchingUp.map((learner) => catchUpLine(learner, bar)),
  ];
  if (parts.length > 0) return parts.join("; ");
  if (joint) return `in joint consensus (configuration ${configurationIndex})`;
  return `configuration ${configurationIndex} ${committed ? "is committed" : "is waiting for a majority"}`;
}

function catchUpLine(
  { name, matchIndex, lastLogIndex, receivesSnapshot }: ChangeProgress["catchingUp"][number],
  bar: boolean,
): string {
  if (matchIndex === null) return `${name} is catching up`;
  const share = lastLogIndex === 0 ? 1 : Math.min(1, matchIndex / lastLogIndex);
  const percent = `${String(Math.floor(share * 100)).padStart(bar ? 3 : 0)} %`;
  const count = receivesSnapshot ? "receiving a snapshot" : `${grouped(matchIndex)} of ${grouped(lastLogIndex)} entries`;
  const filled = Math.floor(share * BAR_CELLS);
  const cells = bar ? `[${"#".repeat(filled)}${"-".repeat(BAR_CELLS - filled)}] ` : "";
  return `${name} is catching up ${cells}${percent} (${count})`;
}

/** A coarse summary of the progress. When the output is piped, a line is printed only if this summary changes. */
export function stageOf({ waitingFor, obstacles, catchingUp, joint, configurationIndex }: ChangeProgress): string {
  const tenths = catchingUp.map(({ name, matchIndex, lastLogIndex, receivesSnapshot }) => [
    name,
    receivesSnapshot,
    matchIndex === null ? null : Math.floor((10 * matchIndex) / Math.max(1, lastLogIndex)),
  ]);
  return JSON.stringify([waitingFor, obstacles, tenths, joint ? configurationIndex : null]);
}

// ---- Result ----

export function renderDone({ members, configuration }: MembersView): string {
  const named = (fits: (member: MemberView) => boolean): string =>
    members
      .filter(fits)
      .map(({ name }) => name)
      .join(", ");
  const learners = named(({ voter }) => !voter);
  return `done (configuration ${configuration.index}): voters ${named(({ voter }) => voter)}${learners === "" ? "" : `; learners ${learners}`}`;
}

/** Whether the membership is as requested, with no change in progress. */
export function isDone({ members, configuration }: MembersView, wanted: WantedMemberChange): boolean {
  if (!configuration.committed || configuration.joint || configuration.staged !== null) return false;
  const is = (fits: (member: MemberView) => boolean, voter: boolean | null): boolean => {
    const found = members.find(fits);
    return voter === null ? found === undefined : found?.voter === voter;
  };
  const listed = ({ name, address }: { readonly name?: string | undefined; readonly address: string }, voter: boolean): boolean =>
    is((member) => (name === undefined ? member.address === address : member.name === name) && member.started, voter);
  const named = (names: readonly string[], voter: boolean | null): boolean =>
    names.every((name) => is((member) => member.name === name, voter));
  switch (wanted.kind) {
    case "add":
      return wanted.members.every((member) => listed(member, !wanted.learner));
    case "remove":
      return named(wanted.names, null);
    case "replace":
      return named(wanted.remove, null) && wanted.add.every((member) => listed(member, true));
    case "promote":
      return named(wanted.names, true);
    case "demote":
      return named(wanted.names, false);
    case "cancel":
    case "wait":
      return true;
  }
}
