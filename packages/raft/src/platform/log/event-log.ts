/** Decides which of a member's events are logged, and at which level. */

import type { NodeEvent, NodeStatus } from "../../runtime/index.js";
import { logLine } from "../../runtime/printable.js";
import { describeDetail, describeEvent, type EventLine } from "./event-lines.js";
import { RepeatedWarnings } from "./repeated-warnings.js";

/** Writes one line. It must not throw. */
export type WriteLog = (level: "debug" | "info" | "warn" | "error", fields: object, message: string) => void;

interface Subject {
  readonly event: NodeEvent;
  readonly group?: string;
}

/** Logs the events of one member, and of the groups that it hosts. */
export class EventLog {
  readonly #write: WriteLog;
  readonly #member: string;
  readonly #lines = new RepeatedWarnings<EventLine & { readonly subject: Subject }>(({ level, text, subject }) =>
    this.#line(level === "warning" ? "warn" : level, subject, text),
  );

  /** Starts with the member's role, and the warnings from before it was open. */
  constructor(write: WriteLog, { id: member, role, currentTerm: term, warnings }: NodeStatus) {
    this.#write = write;
    this.#member = member;
    write("info", { member, role, term }, `member ${member}: started as ${role}, term ${term}`);
    for (const message of warnings) this.log({ type: "warning", message });
  }

  log(event: NodeEvent, group?: string): void {
    const line = describeEvent(event);
    const text = line?.text ?? describeDetail(event);
    if (text === null) return;
    // A warning's text would otherwise reach a structured logger unshortened, as a field.
    const field = event.type === "warning" ? { ...event, message: logLine(event.message) } : event;
    const subject = group === undefined ? { event: field } : { group, event: field };
    if (line === null) this.#line("debug", subject, text);
    // A host can have thousands of groups, each of which sees every connection and has its own elections.
    else if (line.level === "info" && group !== undefined) this.#line("debug", subject, text);
    else this.#lines.say({ ...line, subject });
  }

  /** Writes the warnings that are still held back. */
  close(): void {
    this.#lines.close();
  }

  #line(level: Parameters<WriteLog>[0], subject: Subject, text: string): void {
    const group = subject.group === undefined ? "" : `, group ${subject.group}`;
    this.#write(level, { member: this.#member, ...subject }, `member ${this.#member}${group}: ${text}`);
  }
}
