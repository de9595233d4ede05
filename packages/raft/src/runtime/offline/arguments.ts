/** Checks the arguments of the offline tools, before they touch any file. */
import { checkOptionNames } from "../api/given-options.js";
import { checkFactory } from "../api/machine-factory.js";
import {
  BOOLEAN,
  FUNCTION,
  listOf,
  type OptionRule,
  type OptionRules,
  objectOf,
  readOption,
  readOptions,
  recordLike,
  STRING,
  wholeFrom,
} from "../api/option-rules.js";
import { checkAddress, checkName } from "../api/options.js";
import type { StateMachine } from "../api/state-machine.js";
import type { RecoveryRequest } from "./recover.js";
import type { StateRewrite } from "./rewrite.js";
import type { NewCluster } from "./source-state.js";

/** An empty path would mean the working directory. */
const PATH: OptionRule = { values: "a path", accepts: (value) => typeof value === "string" && value !== "" };

export const STREAM: OptionRule = {
  values: "an async iterable, such as the result of node.backup()",
  accepts: (value) => typeof (value as Partial<AsyncIterable<unknown>> | null)?.[Symbol.asyncIterator] === "function",
};
export const PROGRESS = { onProgress: FUNCTION };
const NEW_CLUSTER = { name: STRING, address: STRING, token: STRING, leases: BOOLEAN, electionTimeoutMs: wholeFrom(0) };
const REWRITE = objectOf("rewrite", { stateMachine: FUNCTION, change: FUNCTION });
export const INITIAL_MEMBER = objectOf("member", {
  name: STRING,
  cluster: listOf(recordLike("{ name, address }")),
  token: STRING,
});

export function checkPaths(paths: Readonly<Record<string, unknown>>): void {
  for (const [name, path] of Object.entries(paths)) readOption(name, PATH, path);
}

export function readNewCluster<Given extends NewCluster>(call: string, given: Given, more: OptionRules = {}): Given {
  const rules = { ...NEW_CLUSTER, ...more };
  checkOptionNames(call, given, Object.keys(rules), "{ name, address, token }");
  const cluster = readOptions(call, rules, given);
  checkName("name", cluster.name);
  checkAddress("address", cluster.address);
  readOption("token", STRING, cluster.token);
  return cluster;
}

export function readRecoveryRequest(call: string, given: RecoveryRequest): RecoveryRequest {
  const request = readNewCluster(call, given, { dropAfter: wholeFrom(0) });
  return { ...request, dropAfter: request.dropAfter ?? null };
}

export function checkRewrite(rewrite: StateRewrite<StateMachine> | undefined): void {
  if (rewrite !== undefined) checkFactory(readOption("rewrite", REWRITE, rewrite).stateMachine);
}
