/** Compares cron ticks around daylight saving transitions with a model that steps through local time minute by minute. */
import { expect, test } from "vitest";
import { latestTick, parseTicks } from "../../src/client/jobs/cron.js";

const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;
const iso = (time: number | null): string => new Date(time ?? Number.NaN).toISOString();

test.each([
  ["America/Nuuk", "2030-03-31T01:00Z"],
  ["America/Nuuk", "2030-10-27T01:00Z"],
  ["America/Santiago", "2030-09-08T04:00Z"],
  ["Europe/Berlin", "2030-03-31T01:00Z"],
  ["Australia/Lord_Howe", "2030-10-05T15:30Z"],
  // A whole day was skipped.
  ["Pacific/Apia", "2011-12-30T10:00Z"],
])("in %s around %s, a fixed time is due when the local time first reaches or passes it", async (timeZone, change) => {
  const format = new Intl.DateTimeFormat("sv", { timeZone, dateStyle: "short", timeStyle: "short" });
  const times = Array.from({ length: 4 * 96 }, (_, step) => Date.parse(change) - 2 * DAY_MS + step * 15 * MINUTE_MS);
  const locals = times.map((time) => Date.parse(`${format.format(time).replace(" ", "T")}Z`));
  for (const minutes of [[0], [15], [0, 45]])
    for (const hours of [[23], [0], [2], [0, 12, 23]]) {
      const cron = `${minutes.join()} ${hours.join()} * * *`;
      let reached = locals[0] ?? 0;
      const due = times.filter((_, step) => {
        let isDue = false;
        while (reached < (locals[step] ?? 0)) {
          reached += MINUTE_MS;
          isDue ||= minutes.includes(new Date(reached).getUTCMinutes()) && hours.includes(new Date(reached).getUTCHours());
        }
        return isDue;
      });
      const ticks = await parseTicks(cron, timeZone);
      const near = times.filter((time) => Math.abs(time - Date.parse(change)) < DAY_MS / 12);
      for (const time of [...near, ...due.slice(0, -1)].flatMap((each) => [each - 1, each]))
        expect(iso(ticks.after(time)), `${cron} after ${iso(time)}`).toBe(iso(due.find((tick) => tick > time) ?? null));
      expect(latestTick(ticks, due[0] ?? 0, Date.parse(change))).toBe(due.findLast((tick) => tick <= Date.parse(change)));
    }
});

test.each([
  ["a skipped time is found after a repeated one", "30 23 * 3,10 6L", "2030-10-27T01:10Z", "2031-03-30T01:00:00.000Z"],
  ["a time that is always skipped still runs", "30 23 24-30 3 +6", "2030-01-01T00:00Z", "2030-03-31T01:00:00.000Z"],
  ["a pattern with a wildcard does not make up for the gap", "* 23 * * *", "2030-03-30T12:00Z", "2030-04-01T00:00:00.000Z"],
])("%s", async (_, cron, from, expected) => {
  expect(iso((await parseTicks(cron, "America/Nuuk")).after(Date.parse(from)))).toBe(expected);
});
