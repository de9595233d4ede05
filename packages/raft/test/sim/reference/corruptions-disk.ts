/** Corruptions of disks, restarts and snapshots. */
import type { MessageOf, TraceRecord } from "../../../src/sim/reference/index.js";
import { at, atMessage, type Corruption, lastOf, nextOf, restOfTurn, type Site } from "./corruption.js";

export const DISKS: readonly Corruption[] = [
  at("persisted", "a vote is sent before it is durable", ["voteIsDurable", "termIsDurable"], (record, site) =>
    restOfTurn(site, record.node).some(
      (each) => each.type === "send" && each.message.type === "RequestVoteResponse" && each.message.voteGranted,
    )
      ? []
      : null,
  ),
  at(
    "persisted",
    "a candidate requests votes before its own vote is durable",
    ["voteIsDurable", "termIsDurable"],
    (record, site) =>
      restOfTurn(site, record.node).some((each) => each.type === "send" && each.message.type === "RequestVote") ? [] : null,
  ),
  at(
    "persisted",
    "an acknowledgement is sent before its entries are durable",
    ["ackIsDurable", "durableInOrder", "termIsDurable"],
    (record, site) => {
      const turn = restOfTurn(site, record.node);
      return turn.some((each) => each.type === "send" && each.message.type === "AppendEntriesResponse" && each.message.success)
        ? []
        : null;
    },
  ),
  at("persisted", "a batch is durable that was never written", ["durableInOrder"], (record, { node }) => [
    { ...record, ticket: node.ticket + 1 },
  ]),
  at("entriesDurable", "a node treats more as durable than the disk has reported", ["durableInOrder"], (record, { node }) => [
    { ...record, durableIndex: Math.max(node.last, record.durableIndex) + 1 },
  ]),
  at("persist", "a batch lacks the vote", ["batchIsState"], (record) =>
    record.votedFor === null ? null : [{ ...record, votedFor: null }],
  ),
  at("persist", "a batch lacks the new term", ["batchIsState"], (record) =>
    record.currentTerm > 0 ? [{ ...record, currentTerm: record.currentTerm - 1 }] : null,
  ),
  at("persist", "a batch lacks an entry", ["batchIsState"], (record) =>
    record.entries.length > 0 ? [{ ...record, entries: record.entries.slice(0, -1) }] : null,
  ),
  at("persist", "a batch has a different entry", ["logMatching"], (record) => {
    const [first, ...rest] = record.entries;
    return first === undefined ? null : [{ ...record, entries: [{ ...first, digest: first.digest + 1 }, ...rest] }];
  }),
  at("persist", "a batch does not reset the log after a snapshot", ["batchIsState"], (record, site) => {
    // A batch that only rewrites the log, as in a purge, violates no rule of Raft without its reset.
    const previous = lastOf(site, record.node, ({ type }) => type === "persist" || type === "snapshotInstalled");
    return previous?.type === "snapshotInstalled" ? [{ ...record, logStart: null }] : null;
  }),
  at("start", "a restart loses the term", ["restartKeeps"], (record) =>
    record.currentTerm > 0 ? [{ ...record, currentTerm: record.currentTerm - 1, votedFor: null }] : null,
  ),
  at("start", "a restart loses the vote", ["restartKeeps"], (record) =>
    record.votedFor === null ? null : [{ ...record, votedFor: null }],
  ),
  at("start", "a restart loads a different vote", ["restartKeeps", "restartInventsNothing"], (record, { view }) => {
    const another = view.other(record.votedFor ?? record.node);
    return record.currentTerm === 0 || another === null ? null : [{ ...record, votedFor: another }];
  }),
  at("start", "a restart loses the last entry", ["restartKeeps"], (record, { node }) =>
    node.durable === record.entries.at(-1)?.index && node.durable > record.snapshot.lastIncludedIndex
      ? [{ ...record, entries: record.entries.slice(0, -1) }]
      : null,
  ),
  at("start", "a restart loses everything", ["restartKeeps"], (record, { view }) =>
    record.currentTerm === 0
      ? null
      : [
          {
            ...record,
            currentTerm: 0,
            votedFor: null,
            commitIndex: 0,
            snapshot: { lastIncludedIndex: 0, lastIncludedTerm: 0, configuration: view.initial, configurationIndex: 0 },
            logStart: { index: 0, term: 0 },
            entries: [],
          },
        ],
  ),
  at("start", "a restart loads a term that never existed", ["restartInventsNothing"], (record) =>
    record.currentTerm > 0 ? [{ ...record, currentTerm: record.currentTerm + 50, votedFor: null }] : null,
  ),
  at("start", "a restart loads a different entry", ["logMatching"], (record) => {
    const last = record.entries.at(-1);
    return last === undefined
      ? null
      : [{ ...record, entries: [...record.entries.slice(0, -1), { ...last, digest: last.digest + 1 }] }];
  }),
  at(
    "start",
    "a restart loads an entry after a wrong previous entry",
    ["logMatching", "snapshotCommitted"],
    (record, { node }) =>
      // The model may have forgotten entries that the node had compacted, but that are still on its disk.
      record.entries.length > 0 && node.starts > 0 && record.logStart.index >= node.logStart
        ? [{ ...record, logStart: { ...record.logStart, term: record.logStart.term + 1 } }]
        : null,
  ),
  at("start", "a restart loads a commit index that is too high", ["restartInventsNothing"], (record, { node }) =>
    node.starts > 0 ? [{ ...record, commitIndex: Math.max(node.commit, record.snapshot.lastIncludedIndex) + 1 }] : null,
  ),
  at("start", "a first start has a term already", ["freshStart"], (record, { node }) =>
    node.starts === 0 ? [{ ...record, currentTerm: 3 }] : null,
  ),
  at("stop", "a node sends a message after it has stopped", ["onlyWhileRunning"], (record, { view }) => {
    const other = view.other(record.node);
    return other === null
      ? null
      : [
          record,
          {
            type: "send",
            node: record.node,
            to: other,
            message: { type: "HeartbeatResponse", term: 0, readRound: 0, promised: false },
          },
        ];
  }),
  at("stop", "a node starts twice", ["onlyWhileRunning"], () => []),
];

/** A chunk that arrived only once, and that a complete snapshot needed. */
function isNeeded(message: MessageOf<"InstallSnapshot">, node: string, { trace, at: here }: Site): boolean {
  if (message.offset === 0 || message.done) return false;
  const isSame = (each: TraceRecord | undefined): boolean =>
    each?.type === "receive" &&
    each.node === node &&
    each.message.type === "InstallSnapshot" &&
    each.message.lastIncludedIndex === message.lastIncludedIndex &&
    each.message.offset === message.offset;
  const whole = trace.findIndex(
    (each, position) => position > here && each.node === node && each.type === "snapshot" && each.received,
  );
  const made = trace[whole];
  return (
    made?.type === "snapshot" &&
    made.lastIncludedIndex === message.lastIncludedIndex &&
    !trace.some((each, position) => position !== here && position < whole && isSame(each))
  );
}

export const SNAPSHOTS: readonly Corruption[] = [
  at("snapshot", "a snapshot covers more than was applied", ["snapshotCommitted"], (record, { node }) =>
    record.received ? null : [{ ...record, lastIncludedIndex: node.applied + 1 }],
  ),
  at("snapshot", "a snapshot has the wrong last term", ["snapshotCommitted"], (record) => [
    { ...record, lastIncludedTerm: record.lastIncludedTerm + 1 },
  ]),
  at("snapshot", "a snapshot has the wrong configuration", ["snapshotCommitted"], (record, { node }) =>
    record.lastIncludedIndex > node.snapshot
      ? [{ ...record, configuration: { voters: ["z"], votersOutgoing: [], learners: [] } }]
      : null,
  ),
  at(
    "snapshot",
    "a snapshot is received although its last chunk was never sent",
    ["snapshotFromLeader", "snapshotCommitted"],
    (record) => (record.received ? null : [{ ...record, received: true }]),
  ),
  at("snapshotInstalled", "installing a snapshot wrongly keeps or drops the log", ["snapshotSuffix"], (record) => [
    { ...record, keptSuffix: !record.keptSuffix },
  ]),
  at("snapshotInstalled", "a node installs a snapshot other than the received one", ["snapshotFromLeader"], (record) => [
    { ...record, lastIncludedIndex: record.lastIncludedIndex + 1 },
  ]),
  at("logCompacted", "the log is compacted beyond the snapshot", ["compactBelow"], (record, { node }) => [
    { ...record, purgedIndex: node.snapshot + 1 },
  ]),
  atMessage(
    "receive",
    "InstallSnapshot",
    "the last chunk of a snapshot never arrives",
    ["snapshotFromLeader"],
    (message, record, site) => {
      const isWhole = (each: TraceRecord): boolean =>
        each.type === "receive" && each.message.type === "InstallSnapshot" && each.message.done;
      const before = lastOf(site, record.node, isWhole);
      return message.done && before === null && nextOf(site, record.node)?.type === "snapshot" ? [] : null;
    },
  ),
  atMessage(
    "receive",
    "InstallSnapshot",
    "a middle chunk of a snapshot never arrives",
    ["snapshotFromLeader"],
    (message, record, site) => (isNeeded(message, record.node, site) ? [] : null),
  ),
  atMessage(
    "receive",
    "InstallSnapshot",
    "a middle chunk of a snapshot belongs to another snapshot",
    ["snapshotFromLeader"],
    (message, record, site) =>
      isNeeded(message, record.node, site)
        ? [{ ...record, message: { ...message, content: { length: 20, hash: "another" } } }]
        : null,
  ),
  atMessage(
    "send",
    "InstallSnapshot",
    "a snapshot is sent with the wrong last index",
    ["snapshotCommitted"],
    (message, record) => [{ ...record, message: { ...message, lastIncludedTerm: message.lastIncludedTerm + 1 } }],
  ),
  atMessage(
    "send",
    "InstallSnapshotResponse",
    "a snapshot is acknowledged before it is complete",
    ["snapshotAck"],
    (message, record, { node }) =>
      message.status === "continue" && message.lastIncludedIndex > Math.max(node.last, node.snapshot)
        ? [{ ...record, message: { ...message, status: "installed" } }]
        : null,
  ),
];
