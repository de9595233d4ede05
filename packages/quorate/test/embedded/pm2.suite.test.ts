/** Four workers that share a directory under PM2. `npm run suite -- pm2` installs PM2 and runs this file. */
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { Processes } from "@quorate/test-support";
import { afterAll, expect, test } from "vitest";
import { Journal, WORKER_APP } from "./journal.js";

const PM2 = process.env["PM2_PROGRAM"];
if (PM2 === undefined) console.log("PM2 is installed by npm run suite -- pm2");

const processes = new Processes();
afterAll(() => processes.endAll());

test.skipIf(PM2 === undefined)("four workers survive a reload and kill -9 of the owner", async () => {
  const [folder, home] = [processes.folder(), processes.folder()];
  // These settings and the file "touch" keep PM2 from contacting its vendor.
  const offline = { PM2_DISCRETE_MODE: "true", PM2_DISABLE_VERSION_CHECK: "true", PM2_NO_INTERACTION: "true" };
  writeFileSync(join(home, "touch"), "");
  const env = { PATH: process.env["PATH"], HOME: home, PM2_HOME: home, ...offline };
  const pm2 = async (...args: string[]): Promise<string> =>
    (await promisify(execFile)(process.execPath, [PM2 ?? "", ...args], { env })).stdout;

  const journal = new Journal(join(folder, "journal"));
  const app = {
    name: "app",
    script: WORKER_APP,
    exec_mode: "cluster",
    instances: 4,
    wait_ready: true,
    listen_timeout: 30_000,
    kill_timeout: 15_000,
    env: { DIRECTORY: join(folder, "data"), JOURNAL: journal.path, THREAD: "1" },
  };
  const configuration = join(folder, "app.json");
  writeFileSync(configuration, JSON.stringify({ apps: [app] }));
  try {
    await pm2("start", configuration);
    await journal.untilProgress(await journal.untilStarted(4));

    await pm2("reload", "app");
    const reloaded = (await journal.untilStarted(8)).slice(4);
    await journal.untilProgress(reloaded);
    expect(reloaded).toContain(journal.owner);

    const killed = await journal.stopOwner("SIGKILL");
    const survivors = (await journal.untilStarted(9)).slice(4).filter((pid) => pid !== killed);
    await journal.untilProgress(survivors);

    // Each worker was restarted by the reload, and one of them after the kill.
    const list = JSON.parse(await pm2("jlist")) as {
      readonly pid: number;
      readonly pm2_env: { readonly restart_time: number };
    }[];
    expect(new Set(list.map(({ pid }) => pid))).toEqual(new Set(survivors));
    expect(list.map(({ pm2_env }) => pm2_env.restart_time).sort((a, b) => a - b)).toEqual([1, 1, 1, 2]);
  } finally {
    await pm2("kill");
  }
  journal.check();
});
