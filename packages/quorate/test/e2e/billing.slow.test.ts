/** A deploy bills nobody twice: three real replicas are restarted while their job bills each customer in a `once`. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { type Child, freePorts, Processes, present, QUORATE_BUNDLE, until } from "@quorate/test-support";
import { test } from "vitest";

const PROGRAM = fileURLToPath(new URL("billing-process.mjs", import.meta.url));
const RESTARTS = Number(process.env["BILLING_RESTARTS"] ?? 2);
const CUSTOMERS = 100 * RESTARTS;
/** The other workers finish their charges too, so this leaves work for the run after the last restart. */
const CHARGES_PER_RESTART = 70;
/** Each test starts many processes, one after another, which is slow on a busy machine. */
const TIMEOUT_MS = 600_000;

test.concurrent.for([
  ["close alone", false],
  ["job.stop() and then close", true],
] as const)(
  `${RESTARTS} restarts by %s bill each customer exactly once`,
  { timeout: TIMEOUT_MS },
  async ([, stopsJobFirst], { expect, onTestFinished }) => {
    const processes = new Processes();
    onTestFinished(() => processes.endAll());
    const file = join(processes.folder(), "charges");
    writeFileSync(file, "");
    const cluster = (await freePorts(3)).map((port, index) => ({ name: `m${index}`, address: `127.0.0.1:${port}` }));
    const members = cluster.map(({ name }) => ({ name, cluster, directory: processes.folder(), segmentBytes: 1024 * 1024 }));
    const start = async (index: number): Promise<Child> => {
      const settings = { open: members[index], customers: CUSTOMERS, stopsJobFirst };
      const child = processes.node("replica", PROGRAM, [QUORATE_BUNDLE, file, JSON.stringify(settings)]);
      await child.waitForLine((line) => line === "ready", "that it is ready");
      return child;
    };
    const replicas = await Promise.all(members.map((_, index) => start(index)));
    const nextRunner = async (): Promise<Child> => {
      const runner = (): Child | undefined => replicas.find(({ lines }) => lines.includes("running"));
      await until(
        () => runner() !== undefined,
        () => `a replica to run the job: ${replicas.map(({ errors }) => errors).join("\n")}`,
      );
      return present(runner(), "the replica that runs the job");
    };

    replicas[0]?.send("start");
    for (let restart = 0; restart < RESTARTS; restart += 1) {
      const runner = await nextRunner();
      runner.send(String(CHARGES_PER_RESTART));
      expect(await runner.ended, runner.errors).toEqual({ code: 0, signal: null });
      const index = replicas.indexOf(runner);
      replicas[index] = await start(index);
    }
    const last = await nextRunner();
    last.send("Infinity");
    await last.waitForLine((line) => line === "finished", "that it has finished");

    const charges = readFileSync(file, "utf8").trim().split("\n").map(Number);
    expect(charges.sort((a, b) => a - b)).toEqual(Array.from({ length: CUSTOMERS }, (_, customer) => customer));
  },
);
