/** What the worker tells the page. Times are microseconds in a simulation, and record numbers in a trace. */
import type { MessageView, NodeView } from "../../cluster/view.js";
import type { Field, Tone } from "../../ui/components.js";
import type { Action } from "./actions.js";
import type { Link } from "./link.js";
import type { RuleId } from "./rules.js";

export interface EntryView {
  readonly index: number;
  readonly term: number;
  /** A few characters, such as "x=3". */
  readonly label: string;
}

export interface NodeFrame extends NodeView {
  /** False while the node is down or starting. The other fields then describe the moment when it stopped. */
  readonly isRunning: boolean;
  /** The latest entries. */
  readonly entries: readonly EntryView[];
  /** Entries up to this index have been replaced by a snapshot. */
  readonly logStart: number;
  readonly lastLogIndex: number;
  readonly durableIndex: number;
  readonly commitIndex: number;
  readonly lastApplied: number;
  /** What the current leader knows about this node. */
  readonly progress?: { readonly nextIndex: number; readonly matchIndex: number };
  /** Further state for the inspector. */
  readonly details: readonly Field[];
  readonly hasSlowDisk?: boolean;
  /** The node's removal is committed, but it has not shut down yet. */
  readonly isRemoved?: boolean;
  /** Only on the node that a violation is about: the index of the entry at fault, or 0 if there is none. */
  readonly failedIndex?: number;
}

export interface MessageFrame extends MessageView {
  readonly summary: string;
  readonly fields: readonly Field[];
}

/** The cluster at one moment. */
export interface Frame {
  readonly at: number;
  readonly nodes: readonly NodeFrame[];
  readonly messages: readonly MessageFrame[];
  /** The nodes on one side of the partition, or none. */
  readonly partition: readonly string[];
  /** The hash of every event and message so far, in hexadecimal. Null for a trace. */
  readonly hash: string | null;
  /** The violated invariant, once the run has reached it. */
  readonly violation: string | null;
}

export interface Explanation {
  readonly title: string;
  readonly why: string;
  /** Null for something that was done to the cluster. */
  readonly rule: RuleId | null;
  readonly tone?: Tone;
  /** Shown only if the user asks for all events. */
  readonly minor?: boolean;
}

export interface ExplainedEvent extends Explanation {
  readonly id: number;
  readonly at: number;
  readonly node: string | null;
}

/** One step of a guided scenario. The last step states the outcome. */
export interface Chapter {
  readonly at: number;
  readonly text: string;
  readonly rule: RuleId | null;
  /** Whether the cluster really reached the stated outcome. Only on the last step. */
  readonly holds?: boolean;
}

export interface Mark {
  readonly at: number;
  /** The term of a leader that was elected at this time, or null for a fault or an action. */
  readonly term: number | null;
}

/** The parts of a run that change much less often than a frame. */
export interface History {
  /** The latest events up to the frame's time, oldest first. */
  readonly events: readonly ExplainedEvent[];
  readonly marks: readonly Mark[];
  /** The steps of the scenario up to the user's first action. */
  readonly chapters: readonly Chapter[];
  /** The number of steps in the whole scenario. */
  readonly chapterCount: number;
  readonly origin:
    | { readonly kind: "simulation"; readonly link: Link }
    | { readonly kind: "trace"; readonly name: string; readonly note: string; readonly hasViolation: boolean };
}

export type Command =
  | { readonly type: "load"; readonly link: Link }
  | { readonly type: "open"; readonly file: File }
  | { readonly type: "seek"; readonly to: number }
  | { readonly type: "step"; readonly direction: 1 | -1 }
  | { readonly type: "act"; readonly action: Action }
  | { readonly type: "detail"; readonly showsMinor: boolean };

export interface Update {
  readonly frame: Frame;
  /** The furthest time that is known, and the time at which the run ends. */
  readonly horizon: number;
  readonly end: number;
  /** Null if it is unchanged since the last update. */
  readonly history: History | null;
}

/** The worker responds once to each command. After an error, the previous run is still loaded. */
export type Response = Update | { readonly error: string };
