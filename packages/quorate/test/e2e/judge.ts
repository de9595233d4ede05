/** Checks a whole history against the servers' final state, and with the linearizability checker. */
import { type Operation as Checked, checkHistory, versionedRegister } from "@quorate/raft/check";
import { connect } from "./etcd.js";
import type { History, Operation } from "./history.js";
import { chainOf, complaints, inParallel } from "./verdict.js";

/** Converts an operation to the checker's format. */
function forChecker(operation: Operation): Checked {
  const common = { process: operation.client, key: operation.key, call: operation.invokedAt, return: operation.returnedAt };
  if (operation.kind === "read") return { ...common, f: "read", input: null, output: operation.result };
  const output = operation.revision;
  if (operation.kind === "write") return { ...common, f: "write", input: operation.value, output };
  return { ...common, f: "cas", input: { value: operation.value, expected: operation.expected?.revision ?? 0 }, output };
}

/** Returns one line per violation. Queries every endpoint, so that each server's own state is checked. */
export async function judge(history: History, servers: { readonly endpoints: readonly string[] }): Promise<string[]> {
  const wrong: string[] = [];
  const clients = servers.endpoints.map((endpoint) => connect([endpoint], 20_000));
  await inParallel(history.keys, 4, async (key) => {
    const etcd = clients[history.keys.indexOf(key) % clients.length];
    if (etcd !== undefined) wrong.push(...complaints(key, history.of(key), await chainOf(etcd, key)));
  });
  for (const client of clients) client.close();
  for (const key of history.keys) {
    const { verdict } = checkHistory(history.of(key).map(forChecker), versionedRegister);
    if (verdict !== "linearizable") wrong.push(`the history of ${key} is judged: ${verdict}`);
  }
  return wrong;
}
