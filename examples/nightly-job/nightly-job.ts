/**
 * A node-cron job that is scheduled in three processes, but runs in only one of them each time.
 *
 *   node nightly-job.js a        run a, b and c in three terminals
 *
 * All processes have the same schedule (every second, for this demo), and the first to claim a run executes it. If you kill one
 * process with `kill -9`, the others keep running the job.
 *
 * Data is stored in ./data/<name>, or under DATA if that is set. PORT is the first of three consecutive ports.
 */
import { join } from "node:path";
import { type RunCoordinator, schedule } from "node-cron";
import { openStore, type Store } from "quorate";

/**
 * Lets exactly one process claim each run. node-cron's key contains the job's name and scheduled time, and the store records the
 * last claimed time for each job. If a process dies during a run, that run is not retried.
 */
function runOnce(store: Store): RunCoordinator {
  return {
    shouldRun(key) {
      const [, job, time] = /^(.*):(\d{4}-\d\d-\d\dT.*)$/.exec(key) ?? [];
      if (job === undefined || time === undefined) throw new Error(`"${key}" is no job and time`);
      return store.transact(async (transaction) => {
        const last = await transaction.get(`cron/${job}`);
        if (last !== undefined && last >= time) return false;
        transaction.put(`cron/${job}`, time);
        return true;
      });
    },
  };
}

const name = process.argv[2] ?? "a";
const port = Number(process.env["PORT"] ?? 7400);
const cluster = ["a", "b", "c"].map((each, place) => ({ name: each, address: `127.0.0.1:${port + place}` }));
const store = await openStore({ name, cluster, directory: join(process.env["DATA"] ?? "data", name) });
console.log(`${name} is open`);

schedule("* * * * * *", ({ date }) => console.log(`${name} reports at ${date.toISOString()}`), {
  name: "report",
  distributed: true,
  runCoordinator: runOnce(store),
});
