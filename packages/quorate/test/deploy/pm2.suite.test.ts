/** Runs examples/deploy/pm2.yaml under PM2. `npm run suite -- pm2` installs PM2 and runs this file. */
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { freePort, Processes } from "@quorate/test-support";
import { afterAll, expect, test } from "vitest";
import { FOLDER, readExample } from "./files.js";
import { request } from "./platform.js";

const PM2 = process.env["PM2_PROGRAM"];
if (PM2 === undefined) console.log("PM2 is installed by npm run suite -- pm2");

const processes = new Processes();
afterAll(() => processes.endAll());

test.skipIf(PM2 === undefined)("the example's workers are reloaded, and keep their data", async () => {
  const [home, port] = [processes.folder(), await freePort()];
  // These settings and the file "touch" keep PM2 from contacting its vendor.
  const offline = { PM2_DISCRETE_MODE: "true", PM2_DISABLE_VERSION_CHECK: "true", PM2_NO_INTERACTION: "true" };
  writeFileSync(join(home, "touch"), "");
  const env = { PATH: process.env["PATH"], HOME: home, PM2_HOME: home, HOST: "127.0.0.1", ...offline };
  const pm2 = async (...args: string[]): Promise<string> =>
    (await promisify(execFile)(process.execPath, [PM2 ?? "", ...args], { env, cwd: FOLDER })).stdout;
  const file = join(home, "pm2.yaml");
  const localized = readExample("pm2.yaml").replace("8080", String(port)).replace("/var/lib/app", home);
  writeFileSync(file, localized.replace("app.mjs", join(FOLDER, "app.mjs")));
  const address = `127.0.0.1:${port}`;

  try {
    await pm2("start", file);
    expect(await request(address, "/readyz")).toEqual({ status: 200, body: "ok" });
    expect((await request(address, "/visits", "POST")).body).toBe("1");

    await pm2("reload", file);
    expect((await request(address, "/visits", "POST")).body).toBe("2");
    const workers = JSON.parse(await pm2("jlist")) as {
      readonly pid: number;
      readonly pm2_env: { readonly restart_time: number };
    }[];
    expect(workers.map(({ pm2_env }) => pm2_env.restart_time)).toEqual([1, 1, 1, 1]);
    await expect
      .poll(async () => (await request(address, "/leader")).body, { timeout: 30_000 })
      .toMatch(new RegExp(`/(${workers.map(({ pid }) => pid).join("|")})$`));
  } finally {
    await pm2("kill");
  }
});
