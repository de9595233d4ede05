/** Cron patterns, and how a job stands. The client and the console share this. */
export { progressWith } from "./due.js";
export { backfilledWith, type Gap, skippedSince } from "./gaps.js";
export { misreadingOf } from "./misreadings.js";
export { loadCronParser, loadTickAfter, type TickAfter } from "./patterns.js";
export { type Standing, standingOf } from "./standing.js";
