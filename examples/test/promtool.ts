/** Lets Prometheus evaluate the alerting rules for nodes, replicas and hosts, or those for stores and servers. */
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

export const missing = spawnSync("promtool", ["--version"]).status !== 0;
if (missing) console.log("promtool is not installed (Debian: prometheus)");

export type RuleSet = "Raft" | "Store";
export type Series = { series: string; values: string };

/** `expected` has the alerts that `selector` must return at each time. */
export function testRules(
  folder: string,
  selector: string,
  interval: string,
  series: Series[],
  expected: Record<string, string[]>,
  ruleSet: RuleSet = "Raft",
) {
  const rules = fileURLToPath(new URL(`../deploy/${ruleSet.toLowerCase()}-alerts.yaml`, import.meta.url));
  const checks = Object.entries(expected).map(([time, alerts]) => ({
    expr: `group by (alertname) (${selector})`,
    eval_time: time,
    exp_samples: alerts.map((name) => ({ labels: `{alertname="Quorate${ruleSet}${name}"}`, value: 1 })),
  }));
  const file = join(folder, "test.yaml");
  const tests = [{ interval, input_series: series, promql_expr_test: checks }];
  writeFileSync(file, JSON.stringify({ rule_files: [rules], evaluation_interval: interval, tests }));
  return spawnSync("promtool", ["test", "rules", file], { encoding: "utf8" });
}
