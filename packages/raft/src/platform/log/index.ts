/**
 * @quorate/raft/log: turns a node's events into log lines, for programs that print them themselves, as the `quorate` server does.
 * Applications pass the option `logger` instead.
 */
export { describeEvent, type EventLine, roleWord } from "./event-lines.js";
export { EventLog, type WriteLog } from "./event-log.js";
export { RepeatedWarnings } from "./repeated-warnings.js";
