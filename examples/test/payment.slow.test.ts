/** Runs the payment example with concurrent payers, and with a payer that is paused between its check and its payment. */
import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { type Child, freePorts, Processes, until } from "@quorate/test-support";
import { startCluster, type TestCluster } from "quorate/testing";
import { afterAll, beforeAll, expect, test } from "vitest";

const program = (name: string): string => fileURLToPath(new URL(`../dist/payment/${name}.js`, import.meta.url));

const processes = new Processes();
let cluster: TestCluster;
let environment: Readonly<Record<string, string>>;
beforeAll(async () => {
  cluster = await startCluster();
  environment = { BANK: `127.0.0.1:${(await freePorts(1))[0]}`, ENDPOINTS: cluster.endpoints.join() };
  const bank = processes.node("bank", program("bank"), [], environment);
  await bank.waitForLine((line) => line === "the bank is open", "that it is open");
});
afterAll(async () => {
  await processes.endAll();
  await cluster.close();
});

const pay = (order: string, more: Readonly<Record<string, string>> = {}): Child =>
  processes.node(`pay ${order}`, program("pay"), [order], { ...environment, ...more });

test("three processes that pay the same order pay it only once", async () => {
  const payers = [pay("1"), pay("1"), pay("1")];
  expect((await Promise.all(payers.map(({ ended }) => ended))).map(({ code }) => code)).toEqual([0, 0, 0]);
  expect(payers.filter(({ lines }) => lines.includes("paid"))).toHaveLength(1);
  expect(payers.filter(({ lines }) => lines.includes("was paid already"))).toHaveLength(2);
});

/**
 * Preloaded into pay.js, so that the process pauses itself just before it pays. A signal from the test could arrive too late. It
 * also keeps no connection to the bank open, because the bank would close it during a long pause.
 */
const STOP_BEFORE_PAYING = `
const send = fetch;
globalThis.fetch = (url, options) => {
  if (options.method === "POST") process.kill(process.pid, "SIGSTOP");
  return send(url, { ...options, headers: { connection: "close" } });
};
`;

const isStopped = ({ pid }: Child): boolean =>
  spawnSync("ps", ["-o", "state=", "-p", String(pid)], { encoding: "utf8" }).stdout.includes("T");

test("the bank rejects a process that was paused until another one had paid", async () => {
  const slow = pay("2", { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(STOP_BEFORE_PAYING)}` });
  await slow.waitForLine((line) => line.startsWith("pays"), "that it pays");
  await until(
    () => isStopped(slow),
    () => "the slow one to stop itself",
  );
  const quick = pay("2");
  expect(await quick.ended).toMatchObject({ code: 0 });
  expect(quick.lines.at(-1)).toBe("paid");
  slow.kill("SIGCONT");
  expect(await slow.ended).toMatchObject({ code: 1 });
  expect(slow.lines.at(-1)).toMatch(/^failed: the bank refuses: token \d+ is older than \d+$/);
});
