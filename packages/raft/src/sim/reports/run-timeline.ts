/** Describes in a few lines what happened in a run. */
import type { Micros } from "../../core/types.js";
import type { NodeEvent } from "../../runtime/index.js";
import type { Observer } from "../cluster.js";
import type { EvidenceLine } from "./evidence.js";

interface TimelineLine {
  readonly at: Micros;
  readonly text: string;
  /** An injected fault, or what follows from it. These lines take precedence over others. */
  readonly isIncident: boolean;
}

/** The maximum number of lines, including the final one that states the failure. */
const MAX_LINES = 10;
/** Beyond this, the oldest ordinary lines are dropped. */
const KEPT = 400;

export class RunTimeline {
  readonly #now: () => Micros;
  #lines: TimelineLine[] = [];

  constructor(now: () => Micros) {
    this.#now = now;
  }

  addIncident(at: Micros, text: string): void {
    this.#add({ at, text, isIncident: true });
  }

  /** Adds lines for the nodes' events. */
  readonly observer: Observer = {
    started: (name, raft) => {
      if (raft.currentTerm > 0) this.#note(`${name} restarts in term ${raft.currentTerm}, with ${raft.lastLogIndex} entries`);
    },
    event: (name, event) => {
      const text = wordsFor(event);
      if (text !== null) this.#note(`${name} ${text}`);
    },
  };

  /** At most ten lines. The last one states the failure. */
  lines(complaintAt: Micros, complaint: string, evidence: readonly EvidenceLine[]): readonly string[] {
    const [first = ""] = complaint.split("\n");
    const space = MAX_LINES - 1 - evidence.length;
    const incidents = this.#lines.filter((line) => line.isIncident).slice(-space);
    const others = this.#lines.filter((line) => !line.isIncident);
    const chosen = [...incidents, ...others.slice(Math.max(0, others.length - (space - incidents.length))), ...evidence];
    chosen.sort((a, b) => a.at - b.at);
    return [...chosen.map(({ at, text }) => `${seconds(at)}  ${text}`), `${seconds(complaintAt)}  WRONG: ${first}`];
  }

  #note(text: string): void {
    this.#add({ at: this.#now(), text, isIncident: false });
  }

  #add(line: TimelineLine): void {
    this.#lines.push(line);
    if (this.#lines.length <= KEPT) return;
    const oldest = this.#lines.findIndex((each) => !each.isIncident);
    this.#lines.splice(Math.max(0, oldest), 1);
  }
}

function wordsFor(event: NodeEvent): string | null {
  switch (event.type) {
    case "roleChanged":
      if (event.role === "leader") return `becomes leader in term ${event.term}`;
      return event.previous === "leader" ? `steps down: ${event.reason}` : null;
    case "logTruncated":
      return `truncates its log from ${event.from} to ${event.previousLast}`;
    case "snapshotTaken":
      return `has a snapshot up to ${event.lastIncludedIndex}`;
    case "snapshotInstalled":
      return `installs a snapshot up to ${event.lastIncludedIndex}`;
    default:
      return null;
  }
}

function seconds(at: Micros): string {
  const whole = Math.floor(at / 1_000_000);
  return `${String(whole).padStart(3)}.${String(at % 1_000_000).padStart(6, "0")} s`;
}
