/** Corruptions of the repair of lost entries. */
import { at, atMessage, type Corruption, restOfTurn, type Site } from "./corruption.js";

/** Whether the record's node has lost entries that are not repaired yet. */
function isRecovering({ trace, at: here }: Site, id: string): boolean {
  for (let before = here - 1; before >= 0; before -= 1) {
    const record = trace[before];
    if (record?.node !== id) continue;
    if (record.type === "recovered") return false;
    if (record.type === "start") return record.recovering === true;
  }
  return false;
}

export const REPAIR: readonly Corruption[] = [
  at("start", "a node that has lost durable entries starts as if its log were complete", ["restartKeeps"], (record, { node }) => {
    const { recovering, ...whole } = record;
    const last = record.entries.at(-1)?.index ?? record.logStart.index;
    return recovering === true && last < node.durable ? [whole] : null;
  }),
  at("persist", "a node that has lost entries records that its log is complete", ["batchIsState"], (record) => {
    const { recovering, ...whole } = record;
    return recovering === true ? [whole] : null;
  }),
  atMessage(
    "send",
    "RequestVoteResponse",
    "a node that has lost entries votes",
    ["recoveringIsSilent", "oneVote"],
    (message, record, site) =>
      isRecovering(site, record.node) && message.term === site.node.term
        ? [{ ...record, message: { ...message, voteGranted: true } }]
        : null,
  ),
  atMessage(
    "send",
    "RequestPreVoteResponse",
    "a node that has lost entries grants a pre-vote",
    ["recoveringIsSilent"],
    (message, record, site) =>
      isRecovering(site, record.node) && !message.voteGranted
        ? [{ ...record, message: { ...message, voteGranted: true } }]
        : null,
  ),
  atMessage(
    "send",
    "EntryStatusRequest",
    "a node that has lost entries reports that it never had one",
    ["entryStatus"],
    ({ term, requestId, index, entryTerm }, record, site) => {
      // Two nodes seldom recover at once, so the response is added: it denies the entry that the node itself asks for.
      const about = { term, requestId, index, entryTerm, lastLogIndex: site.node.last };
      const denial = { type: "EntryStatusResponse", ...about, status: "dontHave", leading: false, entry: null } as const;
      return isRecovering(site, record.node) && index > 0 ? [record, { ...record, message: denial }] : null;
    },
  ),
  atMessage(
    "send",
    "EntryStatusResponse",
    "a node that has an entry reports that it does not",
    ["entryStatus"],
    (message, record, site) =>
      message.status === "have" && message.index > site.node.logStart && message.index <= site.node.last
        ? [{ ...record, message: { ...message, status: "dontHave", entry: null } }]
        : null,
  ),
  atMessage(
    "send",
    "EntryStatusResponse",
    "a lost entry is repaired with a different one",
    ["logMatching"],
    ({ entry, ...message }, record) =>
      entry === null ? null : [{ ...record, message: { ...message, entry: { ...entry, digest: entry.digest + 1 } } }],
  ),
  atMessage("send", "EntryStatusResponse", "a node that is not the leader claims to be", ["onlyTheLeader"], (message, record) =>
    message.leading ? null : [{ ...record, message: { ...message, leading: true } }],
  ),
  at("recovered", "a repair from copies is recorded as one from the leader", ["repairByLeader"], (record, site) => {
    const received = site.trace
      .slice(0, site.at)
      .some(
        (each) =>
          each.type === "receive" &&
          each.node === record.node &&
          each.message.type === "EntryStatusResponse" &&
          each.message.leading,
      );
    return record.how === "copied" && !received ? [{ ...record, how: "led" }] : null;
  }),
  at("recovered", "a repair from the leader is recorded as a discard", ["discardMajority"], (record) =>
    record.how === "led" ? [{ ...record, how: "discarded" }] : null,
  ),
  at("entriesRestored", "fewer entries are restored than were lost", ["repairKeeps"], (record, site) =>
    record.last > record.first && restOfTurn(site, record.node).some(({ type }) => type === "recovered")
      ? [{ ...record, last: record.last - 1 }]
      : null,
  ),
];

/** Rare: a lost entry that a majority does not have. */
export const DISCARDS: readonly Corruption[] = [
  atMessage(
    "receive",
    "EntryStatusResponse",
    "the deciding answer for a discard never arrives",
    ["discardMajority"],
    (_message, record, site) =>
      restOfTurn(site, record.node).some((each) => each.type === "recovered" && each.how === "discarded") ? [] : null,
  ),
  at("recovered", "a discard is recorded as a repair from copies", ["repairKeeps"], (record) =>
    record.how === "discarded" ? [{ ...record, how: "copied" }] : null,
  ),
];
