/** Recognizes schedules that are valid, but probably run at other times than their author meant. */
import type { JobPattern } from "../protocol/index.js";

/** Abbreviations that have the meaning that people expect, including daylight saving time. */
const CLEAR_ABBREVIATIONS = ["GMT", "UCT", "CET", "EET", "MET", "WET", "HST", "JST", "PST"];

/** Describes the mistake and its remedy, or returns null. It applies only to new schedules, so that stored ones still parse. */
export function misreadingOf({ cron, timeZone }: JobPattern): string | null {
  const dialect = foreignDialect(cron);
  return dialect === null ? ambiguousZone(timeZone) : `the pattern "${cron}" ${dialect}`;
}

/** Quartz, Spring and AWS write a question mark for one of the two days, so its position reveals where a pattern comes from. */
function foreignDialect(cron: string): string | null {
  const fields = cron.trim().split(/\s+/);
  const [second, minute, hour, day, month, weekday = ""] = fields.length === 5 ? ["0", ...fields] : fields;
  if (fields.length === 6 && (hour === "?") !== (month === "?") && ![second, minute, day, weekday].includes("?"))
    return "looks like an AWS cron expression, but a six-field pattern starts with seconds here: remove the last field (the year), and write weekdays as names";
  if ([second, minute, hour, month].includes("?"))
    return 'has a "?" in a field that is not a day, where it matches every value: write "*" or a number instead';
  if (fields.length > 5 && day === "?" && dependsOnFirstWeekday(weekday))
    return "may be written for Quartz, where 1 is Sunday, but here 1 is Monday: write weekdays as names, like MON-FRI";
  return null;
}

/** Quartz has no weekday 0, and 1-5 is the usual working week. A number after `/` or `#` is not a weekday. */
function dependsOnFirstWeekday(field: string): boolean {
  const weekdays: readonly string[] = field.match(/(?<![\d/#])\d+/g) ?? [];
  return weekdays.length > 0 && !weekdays.includes("0") && field !== "1-7" && field !== "1-5";
}

/** The runtime accepts some abbreviations as aliases: BST is Dhaka's, and EST never changes to daylight saving time. */
function ambiguousZone(timeZone: string): string | null {
  if (!/^[a-z]{2}t$/i.test(timeZone) || CLEAR_ABBREVIATIONS.includes(timeZone.toUpperCase())) return null;
  const meaning = new Intl.DateTimeFormat("en", { timeZone }).resolvedOptions().timeZone;
  const effect = meaning === timeZone.toUpperCase() ? "has no daylight saving time" : `is read as ${meaning}`;
  return `timeZone "${timeZone}" is an abbreviation that ${effect}: pass the IANA name of your city, like "Europe/London"`;
}
