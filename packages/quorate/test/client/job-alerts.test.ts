/** Prometheus evaluates the example's alerting rules. */
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { Processes } from "@quorate/test-support";
import { afterAll, expect, test } from "vitest";

const RULES = fileURLToPath(new URL("../../../../examples/deploy/job-alerts.yaml", import.meta.url));
const missing = spawnSync("promtool", ["--version"]).status !== 0;
if (missing) console.log("promtool is not installed (Debian: prometheus)");

const processes = new Processes();
afterAll(() => processes.endAll());

/** One sample a minute. `due` is in seconds. */
const target = (job: string, instance: string, due: string, up: string) =>
  Object.entries({ due_timestamp_seconds: due, processes: up }).map(([name, values]) => ({
    series: `quorate_job_${name}{job="${job}",instance="${instance}",job_name="report"}`,
    values,
  }));
const onTime = (job: string, instance = "a") => target(job, instance, "86400x200", "1x200");
const goesDown = target("shop", "b", "86400x10 stale", "1x10 stale");
const LATE = '{alertname="QuorateJobDidNotSucceed",job="shop"}';
const MISSING = '{alertname="QuorateJobMetricsMissing",job="shop"}';

test.skipIf(missing).each([
  ["all jobs are on time", [...onTime("shop"), ...onTime("blog")], { "190m": [] }],
  [
    "a job is late, and then succeeds",
    target("shop", "a", "600x100 86400x100", "1x200"),
    { "60m": [], "90m": [LATE], "110m": [] },
  ],
  ["one of two processes is down", [...goesDown, ...onTime("shop")], { "190m": [] }],
  ["the only application is down", goesDown, { "15m": [], "190m": [MISSING] }],
  ["one of two applications is down", [...goesDown, ...onTime("blog")], { "15m": [], "190m": [MISSING] }],
  ["no application has ever reported", [], { "15m": ['{alertname="QuorateJobMetricsMissing"}'] }],
])("the right alerts fire if %s", (_, series, expected: Record<string, string[]>) => {
  const checks = Object.entries(expected).map(([time, alerts]) => ({
    expr: 'group by (alertname, job) (ALERTS{alertstate="firing"})',
    eval_time: time,
    exp_samples: alerts.map((labels) => ({ labels, value: 1 })),
  }));
  const file = join(processes.folder(), "test.yaml");
  const tests = [{ interval: "1m", input_series: series, promql_expr_test: checks }];
  writeFileSync(file, JSON.stringify({ rule_files: [RULES], tests }));
  const { status, stdout, stderr } = spawnSync("promtool", ["test", "rules", file], { encoding: "utf8" });
  expect(status, stdout + stderr).toBe(0);
});
