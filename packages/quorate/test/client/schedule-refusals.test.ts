/** `schedule` refuses a job that would run at other times than its author meant, or would overwrite another job's keys. */
import { openMemoryStore } from "quorate/testing";
import { expect, test } from "vitest";
import { parseTicks } from "../../src/client/jobs/cron.js";

const NOW = "2031-05-05T12:00:30Z";

/** Resolves with the message of the refusal, or with null if the job was scheduled. */
async function refusalOf(cron: string, timeZone?: string, name = "report"): Promise<string | null> {
  await using store = await openMemoryStore({ now: NOW });
  try {
    await store.schedule(name, cron, () => undefined, { timeZone });
  } catch (error) {
    expect([error, await store.jobs(), await store.list("")]).toMatchObject([
      { code: "invalidArgument", outcome: "not-executed" },
      [],
      [],
    ]);
    return (error as Error).message;
  }
  expect(await store.jobs()).toMatchObject([{ cron }]);
  return null;
}

test.each([
  ["0 3 * * ? *", /AWS.*the year/],
  ["0 18 ? * 2-6 *", /AWS/],
  ["*/15 * * * ? *", /AWS/],
  ["0 0 18 ? * 2-6", /for Quartz.*as names/],
  ["0 0 18 ? * 6#3 *", /for Quartz/],
  ["0 0 18 ? * 1,7", /for Quartz/],
  ["? ? * * * *", /not a day/],
  ["0 ? * * *", /not a day/],
])("the pattern %s is refused", async (cron, expected) => {
  expect(await refusalOf(cron)).toMatch(expected);
});

test.each([
  ["BST", /"BST".*Asia\/Dhaka.*IANA name/],
  ["ast", /America\/Anchorage/],
  ["EST", /"EST" is an abbreviation/],
])("the time zone %s is refused", async (timeZone, expected) => {
  expect(await refusalOf("0 9 * * *", timeZone)).toMatch(expected);
});

test("a time zone that is null is refused, but one that is undefined is UTC", async () => {
  expect(await refusalOf("0 9 * * *", null as never)).toContain("timeZone is null");
  expect(await refusalOf("0 9 * * *", undefined)).toBeNull();
});

test.each(["schedule", "totals", "request", "pause", "process-1", "history-other-1"])(
  "the name x/@%s is refused",
  async (end) => {
    expect(await refusalOf("@daily", "UTC", `x/@${end}`)).toContain('share its key with the job "x"');
  },
);

test("a stored pattern that schedule would refuse keeps its ticks", async () => {
  const ticks = (await parseTicks("@daily", "UTC")).withPattern({ cron: "0 0 18 ? * 2", timeZone: "BST" });
  expect(ticks?.after(Date.parse(NOW))).toBe(Date.parse("2031-05-06T12:00:00Z"));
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
])("%s in %s is accepted", async (cron, timeZone) => {
  expect(await refusalOf(cron, timeZone)).toBeNull();
});
