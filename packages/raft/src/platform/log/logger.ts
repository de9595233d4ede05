/** Connects a node to the application's logger. */

import { shown } from "../../runtime/api/given-options.js";
import { describeDivergence } from "../../runtime/group/divergence/divergence.js";
import type { GroupHost } from "../../runtime/host/group-host.js";
import type { Group, NodeEvent, NodeLogger, StateMachine } from "../../runtime/index.js";
import { logLine } from "../../runtime/printable.js";
import { detached } from "../process/async-context.js";
import { EventLog, type WriteLog } from "./event-log.js";
import { emitWarning } from "./process-warning.js";

/** Reads the option `logger`. Returns null if there is none. */
export function writerOf(logger: NodeLogger | undefined): WriteLog | null {
  if (logger === undefined || logger === null) return null;
  const argumentsOf = conventionOf(logger);
  let hasFailed = false;
  const failed = (error: unknown): void => {
    if (!hasFailed)
      emitWarning(`the logger failed, so log lines may be missing: ${error instanceof Error ? error.message : shown(error)}`);
    hasFailed = true;
  };
  return (level, fields, message) => {
    try {
      const method: unknown = Reflect.get(logger, level);
      if (typeof method !== "function") return;
      const returned = detached((): unknown => Reflect.apply(method, logger, argumentsOf(fields, logLine(message))));
      if (returned instanceof Promise) returned.catch(failed);
    } catch (error) {
      failed(error);
    }
  };
}

/**
 * Every logger accepts a message alone. Those with `child` also take fields: winston, which has `log` too, after the message, and
 * pino and bunyan before it.
 */
function conventionOf(logger: NodeLogger): (fields: object, message: string) => readonly unknown[] {
  if (!("child" in logger)) return (_fields, message) => [message];
  return "log" in logger ? (fields, message) => [message, fields] : (fields, message) => [fields, message];
}

/** Logs a warning, or emits it as a process warning if there is no logger. */
export function warnThrough(logger: NodeLogger | undefined, message: string): void {
  const write = writerOf(logger);
  if (write === null) emitWarning(message);
  else write("warn", {}, message);
}

/** Members that have diverged give wrong answers, so a program must hear of it even if it has no logger. */
function warnOfDivergence(event: NodeEvent, group?: string): void {
  if (event.type === "diverged") emitWarning(`${group === undefined ? "" : `in group ${group}, `}${describeDivergence(event)}`);
}

/** Returns a function that reports a node's hazards, each only once, even if all groups of a host have it. */
function hazardReporter(report: (message: string) => void): (node: Group | undefined) => void {
  const reported = new Set<string>();
  return (node) => {
    for (const message of node?.hazards.warnings ?? []) {
      if (!reported.has(message)) report(message);
      reported.add(message);
    }
  };
}

/** Logs the events of an open node until it stops. Without a logger, `onHazard` gets the warnings that put data at risk. */
export function logNode(node: Group, write: WriteLog | null, onHazard = emitWarning): EventLog | null {
  if (write === null) {
    node.hostProcess.onHazard = onHazard;
    const reportHazards = hazardReporter(onHazard);
    reportHazards(node);
    node.onEvent = (event) => (event.type === "warning" ? reportHazards(node) : warnOfDivergence(event));
    return null;
  }
  const log = new EventLog(write, node.status());
  node.onEvent = (event) => log.log(event);
  node.hostProcess.hasLogger = true;
  node.whenStopped.add(() => log.close());
  return log;
}

/** Logs the events of an open host and of its groups. */
export function logHost(host: GroupHost<StateMachine>, write: WriteLog | null): void {
  const log = logNode(host.root, write);
  if (log === null) {
    const reportHazards = hazardReporter(emitWarning);
    for (const { node } of host.groups) reportHazards(node);
    host.onGroupEvent = ({ name }, event) =>
      event.type === "warning" ? reportHazards(host.find(name)?.node) : warnOfDivergence(event, name);
    return;
  }
  for (const { record, node } of host.groups)
    for (const message of node.status().warnings) log.log({ type: "warning", message }, record.name);
  host.onGroupEvent = ({ name }, event) => {
    // A host that has failed or was removed stops all its groups. Its own line gives the reason once.
    const stopsWithHost = event.type === "failed" && event.reason === host.root.failure;
    if (!stopsWithHost) log.log(event, name);
  };
}
