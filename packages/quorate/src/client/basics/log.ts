/** Where a store reports what it cannot throw: to the application's logger if there is one, and otherwise as process warnings. */

import { inspect } from "node:util";
import { detached, emitWarning, logLine, type OptionRule, WARNING_NAME } from "@quorate/raft/internal";
import { describeError, withoutCodecErrors } from "./errors.js";

/** The part of pino's interface that the store uses. `console` fits too. */
export interface Logger {
  debug(fields: object, message: string): void;
  info(fields: object, message: string): void;
  warn(fields: object, message: string): void;
  error(fields: object, message: string): void;
}

/** A logger that has `log` instead of `info`, such as NestJS's. It receives each message without its fields. */
export interface MessageLogger {
  debug?(message: string): void;
  log(message: string): void;
  warn(message: string): void;
  error(message: string, stack?: string): void;
}

export type LogLevel = keyof Logger;

/** None of its functions throws. */
export interface Log {
  /** For events that are not worth a process warning. Null if the application has passed no logger. */
  readonly logger: Logger | null;
  readonly warn: (message: string, fields?: object) => void;
  /** Warns once for each `topic`. */
  readonly warnOnce: (message: string, topic?: string) => void;
  /** Reports an error of the application's own code that no caller can receive. */
  readonly failure: (message: string, error: unknown, fields: object) => void;
}

const LEVELS = ["debug", "info", "warn", "error"] as const;
/** Bounds the set of reported topics, which could otherwise grow without limit because some messages contain a key. */
const MAX_REMEMBERED = 1000;
const MAX_TRACE_LINES = 200;

/** An error with its stack and causes. The lines after the first are indented, so that none can pose as a log line. */
function traceOf(error: unknown): string {
  return inspect(error).split("\n", MAX_TRACE_LINES).map(logLine).join("\n  ");
}

/** Node.js prints a warning's `detail`, but not its `cause`. */
function emitFailure(text: string, cause: unknown): void {
  const [message, detail] = [logLine(text), traceOf(cause)];
  try {
    process.emitWarning(Object.assign(new Error(message, { cause }), { name: WARNING_NAME, detail }));
  } catch {
    // Node.js rejects an error of another realm, such as Jest's sandbox.
    process.emitWarning(message, { type: WARNING_NAME, detail });
  }
}

type Write = (level: LogLevel, fields: object, message: string) => void;

export function createLogger(write: Write): Logger {
  const at = (level: LogLevel) => (fields: object, message: string) => write(level, fields, message);
  return { debug: at("debug"), info: at("info"), warn: at("warn"), error: at("error") };
}

/** `fallback` receives the warnings if there is no logger. */
export function createLog(logger: Logger | null, fallback = emitWarning): Log {
  const reported = new Set<string>();
  const warn: Log["warn"] = (message, fields = {}) => (logger === null ? fallback(message) : logger.warn(fields, message));
  return {
    logger,
    warn,
    warnOnce(message, topic = message) {
      if (reported.has(topic) || reported.size >= MAX_REMEMBERED) return;
      reported.add(topic);
      warn(message);
    },
    failure(message, error, fields) {
      const text = `${message}: ${describeError(error)}`;
      // pino serializes the field `err` with its stack and causes.
      const err = withoutCodecErrors(error);
      if (logger !== null) logger.error({ ...fields, err }, text);
      else emitFailure(text, err);
    },
  };
}

/** Shared by all stores without a logger, so that they do not repeat each other's warnings. */
export const PROCESS_LOG = createLog(null);

function hasMethods<Type>(given: object, names: readonly (keyof Type)[]): given is object & Type {
  return names.every((name) => typeof (given as Type)[name] === "function");
}

/** Returns null if `given` is neither kind of logger. */
function writerOf(given: object): Write | null {
  if (hasMethods<Logger>(given, LEVELS)) return (level, fields, message) => given[level](fields, message);
  if (!hasMethods<MessageLogger>(given, ["log", "warn", "error"])) return null;
  return (level, fields, message) => {
    // NestJS prints any other argument as a message of its own, or takes it for the name of the context.
    if (level === "error" && "err" in fields) given.error(message, traceOf(fields.err));
    else given[level === "info" ? "log" : level]?.(message);
  };
}

export const LOGGER: OptionRule = {
  values: `an object with the methods ${LEVELS.join(", ")}`,
  accepts: (value) => value !== null && writerOf(value as object) !== null,
};

/** `given` must be valid by the rule `LOGGER`. */
export function logOf(given: Logger | MessageLogger | undefined): Log {
  const write = given === undefined ? null : writerOf(given);
  if (write === null) return PROCESS_LOG;
  const logger = createLogger((level, fields, message) => {
    try {
      detached(() => write(level, fields, logLine(message)));
    } catch (error) {
      emitWarning(`the logger threw ${String(error)} while logging: ${message}`);
    }
  });
  return createLog(logger);
}
