/** Reads the state of a simulated cluster into a frame. */
import type { Condition } from "../../cluster/view.js";
import type { Field } from "../../ui/components.js";
import type { EntryView, Frame, NodeFrame } from "../model/frame.js";
import { ELECTION_MICROS, SHOWN_ENTRIES } from "../model/limits.js";
import { messageFrames } from "./flights.js";
import { decodeConfiguration, numberOf, type Raft } from "./raft.js";
import type { Node, Sandbox } from "./sandbox.js";
import { listOf, nameOf } from "./words.js";

export function frameOf(sandbox: Sandbox): Frame {
  const { wires, present, leader } = sandbox;
  const leaderCore = leader === null ? null : sandbox.raftOf(leader);
  return {
    at: sandbox.now,
    nodes: [...present].sort().map((name) => nodeFrame(sandbox, name, leaderCore)),
    messages: messageFrames(wires.flights, sandbox.scheduler.now()).filter(({ to }) => present.has(to)),
    partition: wires.partition,
    hash: sandbox.hash.value.toString(16).padStart(8, "0"),
    violation: sandbox.violation,
  };
}

const EMPTY_LOG = { entries: [], logStart: 0, lastLogIndex: 0, durableIndex: 0, commitIndex: 0, lastApplied: 0, details: [] };

function nodeFrame(sandbox: Sandbox, name: string, leader: Raft | null): NodeFrame {
  const node = sandbox.node(name);
  const raft = sandbox.cores.get(name);
  const { instance } = node;
  const isRemoved = sandbox.isRemoved(name);
  const hasSlowDisk = node.virtualDisk.faults.extraSyncMicros > 0;
  const isRunning = (instance?.host.running ?? null) !== null;
  const notes = [...(isRemoved ? ["removed"] : []), ...(hasSlowDisk ? ["slow disk"] : [])];
  const common = { name, condition: conditionOf(node), isRunning, isRemoved, hasSlowDisk, notes };
  if (raft === undefined) return { ...common, role: null, currentTerm: null, ...EMPTY_LOG };
  const progress = leader?.progress.get(raft.id);
  const deadline = common.condition === "up" ? raft.electionDeadline : null;
  const left = deadline === null || instance === null ? null : Math.max(0, deadline - instance.clock.now());
  const isLearner = raft.role === "follower" && raft.configuration.learners.includes(raft.id);
  return {
    ...common,
    role: isLearner ? "learner" : raft.role,
    currentTerm: raft.currentTerm,
    votedFor: raft.votedFor === null ? null : nameOf(raft.votedFor),
    // A full circle is the longest possible timeout, so all timers drain at the same rate and the shortest arc expires first.
    ...(left === null || isLearner ? {} : { timer: Math.min(1, left / (2 * ELECTION_MICROS)) }),
    entries: entriesOf(raft),
    logStart: raft.logStart.index,
    lastLogIndex: raft.lastLogIndex,
    durableIndex: raft.durableIndex,
    commitIndex: raft.commitIndex,
    lastApplied: raft.lastApplied,
    ...(progress === undefined ? {} : { progress: { nextIndex: progress.nextIndex, matchIndex: progress.matchIndex } }),
    details: detailsOf(node, raft, left),
  };
}

function conditionOf({ instance }: Node): Condition {
  if (instance === null) return "down";
  if (instance.clock.isPaused) return "paused";
  if (instance.host.running === null) return "starting";
  return instance.host.state === "joining" ? "outside" : "up";
}

function entriesOf(raft: Raft): EntryView[] {
  const entries: EntryView[] = [];
  for (let index = Math.max(raft.logStart.index, raft.lastLogIndex - SHOWN_ENTRIES) + 1; index <= raft.lastLogIndex; index += 1) {
    const entry = raft.entryAt(index);
    if (entry === null) continue;
    const { type, data, term } = entry;
    const isJoint = type === "configuration" && (decodeConfiguration(data)?.votersOutgoing.length ?? 0) > 0;
    const label = type === "command" ? `x=${numberOf(data)}` : type === "noop" ? "no-op" : isJoint ? "joint" : "config";
    entries.push({ index, term, label });
  }
  return entries;
}

function detailsOf({ instance }: Node, raft: Raft, timerMicros: number | null): Field[] {
  const { voters, votersOutgoing, learners } = raft.configuration;
  const x = instance?.host.running?.runner.machine.inner.x;
  const fields: (Field | false)[] = [
    ["leader", raft.leaderId === null ? "unknown" : nameOf(raft.leaderId)],
    timerMicros !== null && ["timer", `${Math.ceil(timerMicros / 1000)} ms`],
    x !== undefined && ["x", x],
    ["voters", listOf(voters)],
    votersOutgoing.length > 0 && ["old voters", listOf(votersOutgoing)],
    learners.length > 0 && ["learners", listOf(learners)],
  ];
  return fields.filter((field) => field !== false);
}
