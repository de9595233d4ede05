/** `quorate jobs` answers the on-call questions about a running application that embeds the store. */
import { Processes } from "@quorate/test-support";
import { type EmbeddedStore, type JobAttempt, type JobStatus, openStore } from "quorate";
import { afterAll, beforeAll, expect, test } from "vitest";
import { recordingLogger } from "../client/warnings.js";
import { quorate } from "../embedded/commands.js";

const NEVER = "0 0 0 1 1 * 2999";
const LAST_NIGHT = "2020-01-01T03:00:00Z";
const CONTROLS = "\u001b[2J\u009b\u202e\n";

const processes = new Processes();
const directory = processes.folder();
let store: EmbeddedStore;
beforeAll(async () => {
  store = await openStore({ directory, segmentBytes: 1024 * 1024, metrics: true, logger: recordingLogger() });
});
afterAll(async () => {
  await store.close();
  await processes.endAll();
});

const jobs = (words: string): Promise<string> => quorate(`jobs ${words} --data ${directory}`.replace("  ", " "));
const jsonOf = async <Value>(words: string): Promise<Value> => JSON.parse((await jobs(`${words} --json`)).slice(2)) as Value;

test("one command shows whether the job ran, and another reruns it", async () => {
  const ticks: Date[] = [];
  await using _job = await store.schedule("report", NEVER, ({ tick }) => {
    if (ticks.push(tick) === 1) throw new Error("no paper");
  });
  const failure = `1 Job "report" for ${LAST_NIGHT} failed in .* after .*s: no paper`;
  expect(await jobs(`run report --tick ${LAST_NIGHT} --wait`)).toMatch(new RegExp(`^${failure}$`));
  expect((await jobs("")).split("\n")).toEqual([
    expect.stringMatching(/^0 NAME +SCHEDULE +LAST RUN +STARTED +LAST SUCCESS +NEXT +PROCESSES$/),
    expect.stringMatching(/^report .* failed +\d+ s ago +- +in \d+ d +1$/),
    "",
    `report: failed for ${LAST_NIGHT}: no paper`,
  ]);
  expect(await jobs("run report --tick 2020-01-01T04:00+01:00 --wait")).toMatch(/^0 Job "report" for \S+ succeeded in/);
  expect(ticks).toEqual([new Date(LAST_NIGHT), new Date(LAST_NIGHT)]);
  const [history, { runs }, { jobs: listed }] = await Promise.all([
    jobs("history report"),
    jsonOf<{ runs: JobAttempt[] }>("history report"),
    jsonOf<{ jobs: JobStatus[] }>("--prefix rep"),
  ]);
  expect(history).toMatch(/^0 TICK .*\n\S+ \(manual\) +1 +succeeded .*\n\S+ \(manual\) +1 +failed .* no paper$/);
  expect(runs).toEqual(JSON.parse(JSON.stringify(await store.jobRuns("report"))));
  expect(listed).toMatchObject([{ name: "report", lastRun: runs[0], lastSuccessAt: runs[0]?.finishedAt }]);
  expect(await store.metrics()).toMatch(/\netcd_server_has_leader 1\n.*\nquorate_job_running\{job_name="report"\} 0\n/s);
});

test("names and errors cannot control the terminal, and a job can be removed once it has stopped", async () => {
  const name = `x${CONTROLS}`;
  const job = await store.schedule(name, NEVER, () => Promise.reject(new Error(CONTROLS.repeat(10_000))));
  const outputs = [await jobs(`run ${name} --wait`)];
  outputs.push(...(await Promise.all(["--prefix x", "--json", `history ${name}`, `remove ${name}`].map(jobs))));
  await job.stop();
  outputs.push(await jobs(`remove ${name}`));
  expect(outputs.map((output) => [output[0], output.split("\n").length])).toEqual([
    ["1", 1],
    ["0", 4],
    ["0", 1],
    ["0", 2],
    ["1", 1],
    ["0", 1],
  ]);
  expect(outputs.join("").replaceAll("\n", "")).not.toMatch(/[\p{Cc}\p{Bidi_Control}]/u);
  expect(await store.jobs({ prefix: "x" })).toEqual([]);
});

test("a job is paused, backfilled, repeated and resumed", async () => {
  const ticks: string[] = [];
  await using _job = await store.schedule("yearly", "0 0 1 1 *", ({ tick }) => {
    if (ticks.push(tick.toISOString().slice(0, 4)) === 2) throw new Error("no paper", { cause: new Error("tray 2") });
  });
  expect(await jobs("pause yearly")).toBe('0 Job "yearly" is paused.');
  expect(await jobs("run yearly --failed")).toContain('1 quorate: job "yearly" has no failed tick');
  expect((await jobs("backfill yearly --from 2020-01-01T00:00Z --to 2023-01-01T00:00Z")).split("\n")).toEqual([
    expect.stringMatching(/^1 Job "yearly" for 2020-01-01T00:00:00Z succeeded/),
    expect.stringMatching(/^Job "yearly" for 2021-01-01T00:00:00Z failed .*: no paper: tray 2$/),
    "The backfill has stopped. Continue it with --from 2021-01-01T00:00:00Z",
  ]);
  expect(await jobs("--prefix yearly")).toMatch(/ paused +1\n.*\nyearly: paused \d+ s ago$/s);
  expect(await jobs("run yearly --wait")).toContain("did not repeat the failed tick 2021-01-01T00:00:00Z");
  expect(await jobs("run yearly --failed --wait")).toMatch(/^0 Job "yearly" for 2021-01-01T00:00:00Z succeeded .*\.$/);
  expect([await jobs("resume yearly"), ticks]).toEqual([
    '0 Job "yearly" is resumed.',
    ["2020", "2021", expect.any(String), "2021"],
  ]);
});

test("locks, unlock and get escape control characters in JSON, as jobs does", async () => {
  const { token } = await store.lock("printer", { value: CONTROLS });
  await store.put("banner", CONTROLS);
  for (const words of ["locks printer", `unlock printer --token ${token}`, "get banner"])
    expect(await quorate(`${words} --json --data ${directory}`)).toContain(String.raw`"value":"\u001b[2J\u009b\u202e\n"`);
});

test.concurrent.each([
  ["pause typo", '1 quorate: there is no job "typo"'],
  ["backfill typo --from 2020-01-01T00:00Z", '1 quorate: there is no job "typo"'],
  ["backfill report --from yesterday", '2 quorate: --from is "yesterday"'],
  ["run typo", '1 quorate: there is no job "typo"'],
  ["history typo", '1 quorate: there is no job "typo"'],
  ["remove typo", '1 quorate: there is no job "typo"'],
  ["report", '2 quorate: jobs has no subcommand "report"'],
  ["run report --tick 2030-01-01T03:00", '2 quorate: --tick is "2030-01-01T03:00": write a date and time with its zone'],
  ["run report --tick 2030-02-30T03:00Z", '2 quorate: --tick is "2030-02-30T03:00Z"'],
])("jobs %s fails", async (words, message) => {
  expect(await jobs(words)).toContain(message);
});
