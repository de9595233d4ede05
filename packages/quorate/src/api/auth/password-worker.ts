/** The thread that runs bcrypt. It has no imports from this package, so that it starts quickly. */
import { parentPort } from "node:worker_threads";
import { compareSync, hashSync } from "bcryptjs";

/** Hashes the password with this cost, or compares it with this hash. */
export type PasswordJob = { readonly password: string } & ({ readonly cost: number } | { readonly hash: string });

function run(job: PasswordJob): string | boolean {
  if ("cost" in job) return hashSync(job.password, job.cost);
  try {
    return compareSync(job.password, job.hash);
  } catch {
    // The stored hash is malformed, so no password matches it.
    return false;
  }
}

parentPort?.on("message", (job: PasswordJob) => parentPort?.postMessage(run(job)));
