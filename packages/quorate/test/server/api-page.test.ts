/** The supported and unsupported methods in docs/reference/etcd-compatibility.md must match the server's routes. */

import { readFileSync } from "node:fs";
import { afterAll, beforeAll, expect, test } from "vitest";
import { IN_PROCESS } from "../../src/transport/context.js";
import type { Routes } from "../../src/transport/grpc/router.js";
import { openSingle, type Single } from "./single.js";

/** The services, under the names that the page uses. */
const SERVICES = ["KV", "Cluster", "Maintenance", "Watch", "Lease", "Lock", "Election", "Auth"];

let single: Single;
beforeAll(async () => {
  single = await openSingle(true, {}, { warn: () => undefined });
});
afterAll(() => single.close());

/** The methods that the page lists as supported (column 2) or unsupported (column 3), by service. */
function onPage(column: 2 | 3): ReadonlyMap<string, readonly string[]> {
  const page = readFileSync(new URL("../../../../docs/reference/etcd-compatibility.md", import.meta.url), "utf8");
  const rows = page.split("\n").map((line) => line.split("|").map((cell) => cell.trim()));
  return new Map(rows.map((cells) => [cells[1] ?? "", (cells[column] ?? "").split(", ").filter((name) => name !== "")]));
}

async function isMissing(routes: Routes, path: string): Promise<boolean> {
  const method = routes.get(path);
  if (method?.kind !== "unary") return false;
  const answer = async (): Promise<unknown> =>
    method.handle(new Uint8Array(0), { path, caller: IN_PROCESS, metadata: {}, timeoutMs: 1 });
  return answer().then(
    () => false,
    (error: unknown) => error instanceof Error && error.message.startsWith("quorate does not have"),
  );
}

test.each(SERVICES)("%s", async (service) => {
  const { routes } = single.server;
  const there: string[] = [];
  const missing: string[] = [];
  for (const path of routes.keys()) {
    const [, name = "", method = ""] = /\.([^./]+)\/(\w+)$/.exec(path) ?? [];
    if (name === service) ((await isMissing(routes, path)) ? missing : there).push(method);
  }
  expect(there.toSorted()).toEqual(onPage(2).get(service)?.toSorted());
  expect(missing.toSorted()).toEqual(onPage(3).get(service)?.toSorted());
});
