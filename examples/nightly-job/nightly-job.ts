/**
 * A job that is scheduled in three processes, but runs in only one of them each time.
 *
 *   node nightly-job.js a        run a, b and c in three terminals
 *
 * All processes have the same schedule (every second, for this demo), and the first to claim a run executes it. If you kill one
 * process with `kill -9`, the others keep running the job.
 *
 * Data is stored in ./data/<name>, or under DATA if that is set. PORT is the first of three consecutive ports.
 */
import { join } from "node:path";
import { openStore } from "quorate";

const name = process.argv[2] ?? "a";
const port = Number(process.env["PORT"] ?? 7400);
const cluster = ["a", "b", "c"].map((each, index) => ({ name: each, address: `127.0.0.1:${port + index}` }));
const store = await openStore({ name, cluster, directory: join(process.env["DATA"] ?? "data", name) });
console.log(`${name} is open`);

// For a real nightly job, use "0 3 * * *" and pass { timeZone: "Europe/Berlin" }.
await store.schedule("report", "* * * * * *", (run) => {
  console.log(`${name} reports at ${run.tick.toISOString()}`);
  run.markFinished();
});
