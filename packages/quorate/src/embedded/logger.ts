/** Sends the member's events and warnings to the application's logger. */
import { inspect } from "node:util";
import type { NodeEvent } from "@quorate/raft";
import { warn } from "../client/index.js";
import { describeEvent, type EventLine, type QuorateServer, RepeatedWarnings } from "../server/index.js";

/** The part of pino's interface that the store uses. `console` fits too. */
export interface Logger {
  debug(fields: object, message: string): void;
  info(fields: object, message: string): void;
  warn(fields: object, message: string): void;
  error(fields: object, message: string): void;
}

export type LogLevel = keyof Logger;

export interface Log {
  /** Never throws. Null if the application has passed no logger. */
  readonly logger: Logger | null;
  /** For warnings that must be reported even without a logger. */
  readonly warn: (message: string) => void;
}

const LEVELS = ["debug", "info", "warn", "error"] as const;

export function createLogger(write: (level: LogLevel, fields: object, message: string) => void): Logger {
  const at = (level: LogLevel) => (fields: object, message: string) => write(level, fields, message);
  return { debug: at("debug"), info: at("info"), warn: at("warn"), error: at("error") };
}

export function logOf(given: Logger | undefined): Log {
  if (given === undefined || given === null) return { logger: null, warn };
  if (LEVELS.some((level) => typeof given[level] !== "function")) {
    warn(`logger is ${inspect(given, { depth: 0 })}, so it is ignored: pass an object with the methods ${LEVELS.join(", ")}`);
    return { logger: null, warn };
  }
  const logger = createLogger((level, fields, message) => {
    try {
      given[level](fields, message);
    } catch (error) {
      warn(`the logger threw ${String(error)} while logging: ${message}`);
    }
  });
  return { logger, warn: (message) => logger.warn({}, message) };
}

/** Details of elections and membership changes. Events that occur for every write are never logged. */
const DEBUG_EVENTS: ReadonlySet<NodeEvent["type"]> = new Set([
  "termChanged",
  "electionTimeout",
  "voteCast",
  "voteRefused",
  "voteReceived",
  "transferStarted",
  "transferEnded",
  "configurationChanged",
  "configurationCommitted",
  "logCompacted",
]);

/** Logs until the node closes. */
export async function logEvents(server: QuorateServer, logger: Logger): Promise<void> {
  await server.started;
  const { id: member, role, currentTerm: term, warnings } = server.node.status();
  const lines = new RepeatedWarnings<EventLine & { readonly event: NodeEvent }>(({ level, text, event }) =>
    logger[level === "warning" ? "warn" : level]({ member, event }, `member ${member}: ${text}`),
  );
  const log = (event: NodeEvent): void => {
    const line = describeEvent(event);
    if (line !== null) lines.say({ ...line, event });
    else if (DEBUG_EVENTS.has(event.type)) logger.debug({ member, event }, `member ${member}: ${event.type}`);
  };
  logger.info({ member, role, term }, `member ${member}: started as ${role}, term ${term}`);
  for (const message of warnings) log({ type: "warning", message });
  for await (const event of server.node.events()) log(event);
  lines.close();
}
