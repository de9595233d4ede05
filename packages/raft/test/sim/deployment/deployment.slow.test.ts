/** Self-managing clusters under deploys, scaling and faults. DEPLOYMENT_SEEDS and DEPLOYMENT_FIRST_SEED choose the runs. */
import { expect, test } from "vitest";
import { simulateDeployment } from "./simulate-deployment.js";

const FIRST = Number(process.env["DEPLOYMENT_FIRST_SEED"] ?? 1);
const COUNT = Number(process.env["DEPLOYMENT_SEEDS"] ?? 20);

const operations = new Set<string>();

test.each(Array.from({ length: COUNT }, (_, index) => FIRST + index))("seed %i", (seed) => {
  const report = simulateDeployment(seed);
  expect(report.violation, `seed ${seed}: ${report.violation}\n${report.log.slice(-40).join("\n")}\n`).toBeNull();
  expect(report.acknowledgedWrites).toBeGreaterThan(10);
  for (const operation of report.operations) operations.add(operation);
});

test.skipIf(FIRST !== 1 || COUNT < 20)("the runs cover every kind of operation", () => {
  const kinds = ["one at a time", "replacement", "deploy", "scale up", "scale down", "lose a disk", "restart all", "majority"];
  kinds.push("clone volumes", "copy one disk", "delete a directory", "rename a directory");
  expect(kinds.filter((kind) => ![...operations].some((operation) => operation.includes(kind)))).toEqual([]);
});

test("a seed always gives the same run", () => {
  expect(simulateDeployment(FIRST)).toEqual(simulateDeployment(FIRST));
});
