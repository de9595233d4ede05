/** Cron patterns, and when a job is due. The client and the console share this. */
export { dueAtOf, progressWith, skippedSince } from "./due.js";
export { loadCronParser, loadTickAfter, type TickAfter } from "./patterns.js";
