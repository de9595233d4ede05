/** A schedule that probably runs at the wrong time still runs, with a warning. Other schedules cause none. */
import { openMemoryStore } from "quorate/testing";
import { expect, test } from "vitest";

async function warningsFor(cron: string, timeZone?: string): Promise<string[]> {
  const warnings: string[] = [];
  const logger = { debug() {}, info() {}, warn: (_: object, message: string) => void warnings.push(message), error() {} };
  await using store = await openMemoryStore({ now: "2031-05-05T12:00:30Z", logger });
  await store.schedule("report", cron, () => undefined, { timeZone });
  expect(await store.jobs()).toMatchObject([{ cron }]);
  return warnings;
}

test.each([
  ["0 3 * * ? *", /AWS.*the year.*Monday.*12:03:00; Monday.*13:03:00; .*16:03:00 \(UTC\)$/],
  ["0 18 ? * 2-6 *", /AWS/],
  ["*/15 * * * ? *", /AWS/],
  ["0 0 18 ? * 2-6", /for Quartz.*as names.*Tuesday.*18:00:00; Wednesday.*; Saturday/],
  ["0 0 18 ? * 6#3 *", /for Quartz/],
  ["0 0 18 ? * 1,7", /for Quartz/],
  ["? ? * * * *", /not a day/],
  ["0 ? * * *", /not a day/],
])("the pattern %s causes a warning with its next runs", async (cron, expected) => {
  expect(await warningsFor(cron)).toEqual([expect.stringMatching(expected)]);
});

test.each([
  ["BST", /"BST".*Asia\/Dhaka.*IANA name.*03:00:00/],
  ["ast", /America\/Anchorage/],
  ["EST", /"EST" is an abbreviation.*14:00:00/],
])("the time zone %s causes a warning with its next runs in UTC", async (timeZone, expected) => {
  expect(await warningsFor("0 9 * * *", timeZone)).toEqual([expect.stringMatching(expected)]);
});

test.each([
  ["0 18 * * 1-5", "UTC"],
  ["0 18 ? * 1-5", "GMT"],
  ["0 0 18 * * 1-5", "CET"],
  ["0 0 9 * * ?", "Europe/London"],
  ["0 30 8 ? * MON-FRI", "Egypt"],
  ["0 0 7 ? * FRI#3 *", "PRC"],
  ["0 0 7 ? * 0,6", "Etc/UTC"],
  ["0 0 7 ? * 1-7", "NZ"],
  ["0 0 7 ? * */2", "EST5EDT"],
  ["0 0 9 ? * 1-5", "JST"],
  ["@daily", "UTC"],
])("%s in %s causes no warning", async (cron, timeZone) => {
  expect(await warningsFor(cron, timeZone)).toEqual([]);
});
