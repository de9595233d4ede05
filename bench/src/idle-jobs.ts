/** `npm run bench -- idle-jobs`: what scheduled jobs cost while none is due. */
import { setTimeout } from "node:timers/promises";
import { openStore } from "quorate";
import { count } from "./markdown.js";
import { runBench } from "./one-table.js";

const LEAP_DAY = "0 0 29 2 *";
/** Lets the jobs start their watches, and the garbage collector clean up after that. */
const SETTLE_MS = 15_000;

await runBench({
  name: "idle-jobs",
  about: "The CPU time of a single-member store in which jobs are scheduled, but none is due.",
  printsOnly: true,
  numbers: {
    jobs: { meaning: "scheduled jobs", standard: 2000, low: 0, high: 4000 },
    seconds: { meaning: "length of the measurement", standard: 30, low: 1, high: 3600 },
  },
  async measure({ jobs, seconds }, { directory }) {
    await using store = await openStore({ directory });
    for (let job = 0; job < jobs; job += 1) await store.schedule(`job-${job}`, LEAP_DAY, () => undefined);
    await setTimeout(SETTLE_MS);
    const [before, start] = [process.cpuUsage(), performance.now()];
    await setTimeout(seconds * 1000);
    const { user, system } = process.cpuUsage(before);
    const percent = (user + system) / 10 / (performance.now() - start);
    return ["| Idle jobs | CPU, as a share of one core |", "| --- | --- |", `| ${count(jobs)} | ${percent.toFixed(1)}% |`];
  },
});
