/** Turns messages in flight into markers on the ring, with the fields that the inspector shows. */
import type { Field } from "../../ui/components.js";
import type { MessageFrame } from "../model/frame.js";
import { SHOWN_MESSAGES } from "../model/limits.js";
import type { Message, TraceMessage } from "./raft.js";
import { entriesText } from "./words.js";

type AnyMessage = Message | TraceMessage;

export interface Flight {
  readonly id: number;
  readonly from: string;
  readonly to: string;
  readonly message: AnyMessage;
  readonly sentAt: number;
  arrivesAt: number;
  /** When the marker disappears. This is before the arrival if the message is lost. */
  endsAt: number;
}

/** The minimum distance between two markers on one link, as a fraction of its length. */
const SPACING = 0.13;

/** `flights` are in the order of sending. */
export function messageFrames(flights: readonly Flight[], now: number): MessageFrame[] {
  const ahead = new Map<string, number>();
  return flights
    .filter(({ sentAt, endsAt }) => sentAt <= now && now < endsAt)
    .slice(-SHOWN_MESSAGES)
    .map(({ id, from, to, message, sentAt, arrivesAt }) => {
      const link = `${from} ${to}`;
      const progress = Math.max(0, Math.min((now - sentAt) / (arrivesAt - sentAt), (ahead.get(link) ?? 2) - SPACING));
      ahead.set(link, progress);
      const isResponse = message.type.endsWith("Response");
      const title = `${message.type} from ${from} to ${to}`;
      return { id, from, to, progress, isResponse, title, fields: fieldsOf(message), ...appearanceOf(message) };
    });
}

function appearanceOf(message: AnyMessage): Pick<MessageFrame, "kind" | "symbol" | "summary"> {
  const verdict = (yes: boolean): string => (yes ? "✓" : "✕");
  switch (message.type) {
    case "RequestPreVote":
      return { kind: "vote", symbol: "P", summary: `Would you vote for me in term ${message.proposedTerm}?` };
    case "RequestVote":
      return { kind: "vote", symbol: "V", summary: `Vote for me in term ${message.term}.` };
    case "RequestPreVoteResponse":
    case "RequestVoteResponse": {
      const vote = message.type === "RequestVoteResponse" ? "vote" : "pre-vote";
      const { voteGranted } = message;
      return { kind: "vote", symbol: verdict(voteGranted), summary: `The ${vote} is ${voteGranted ? "granted" : "denied"}.` };
    }
    case "AppendEntries": {
      const { entries, prevLogIndex, prevLogTerm, leaderCommit } = message;
      const request =
        entries.length === 0
          ? `Commit up to index ${leaderCommit}`
          : `Append ${entriesText(prevLogIndex + 1, prevLogIndex + entries.length)}`;
      const condition = prevLogIndex === 0 ? "" : `, if your entry ${prevLogIndex} is from term ${prevLogTerm}`;
      return { kind: "append", symbol: entries.length > 99 ? "+" : String(entries.length), summary: `${request}${condition}.` };
    }
    case "AppendEntriesResponse": {
      const summary = message.success ? `My log matches yours up to index ${message.matchIndex}.` : "The request is rejected.";
      return { kind: "append", symbol: verdict(message.success), summary };
    }
    case "Heartbeat":
      return { kind: "heartbeat", symbol: "", summary: `I am the leader of term ${message.term}. Restart your election timer.` };
    case "HeartbeatResponse":
      return { kind: "heartbeat", symbol: "", summary: `I received your heartbeat, and I am in term ${message.term}.` };
    case "InstallSnapshot":
      return { kind: "other", symbol: "S", summary: `Here is a chunk of my snapshot at index ${message.lastIncludedIndex}.` };
    case "ProposeRequest":
      return { kind: "other", symbol: "W", summary: "Append this write, which a client sent to me." };
    case "ReadIndexRequest":
      return { kind: "other", symbol: "R", summary: "Up to which index must I apply before I serve a read?" };
    case "TimeoutNow":
      return { kind: "other", symbol: "T", summary: "Start an election now." };
    default:
      return { kind: "other", symbol: "", summary: "" };
  }
}

const MAX_FIELDS = 16;
const MAX_LISTED_ENTRIES = 8;

function fieldsOf(message: AnyMessage): Field[] {
  return Object.entries(message)
    .filter(([name]) => name !== "type")
    .slice(0, MAX_FIELDS)
    .map(([name, value]: [string, unknown]) => [name, name === "entries" ? entriesOf(message) : textOf(value)]);
}

function entriesOf(message: AnyMessage): string {
  if (message.type !== "AppendEntries" || message.entries.length === 0) return "none";
  const listed = message.entries.slice(0, MAX_LISTED_ENTRIES).map(({ index, term }) => `${index} (term ${term})`);
  return listed.join(", ") + (message.entries.length > listed.length ? ", …" : "");
}

function textOf(value: unknown): string {
  if (value instanceof Uint8Array) return `${value.length} bytes`;
  if (Array.isArray(value)) return String(value.length);
  return (typeof value === "string" ? value : (JSON.stringify(value) ?? "")).slice(0, 80);
}
