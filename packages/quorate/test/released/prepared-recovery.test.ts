/**
 * A recovery that release 0.5.0 prepared takes effect when this build starts. The fixture is the directory of a stopped replica
 * after `quorate recover --in-place --bump-revision 1000000000 --mark-compacted`.
 */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { freePorts, Processes, unpackDirectory } from "@quorate/test-support";
import { openStore } from "quorate";
import { afterAll, expect, test } from "vitest";

const FILES = JSON.parse(readFileSync(new URL("prepared-recovery-0.5.0.json", import.meta.url), "utf8")) as Record<
  string,
  string
>;

const processes = new Processes();
afterAll(() => processes.endAll());

test("the replica starts as the new cluster, with its data and the higher revision", async () => {
  const directory = processes.folder();
  unpackDirectory(FILES, directory);
  const [port] = await freePorts(1);
  await using store = await openStore({
    directory,
    discover: [`127.0.0.1:${port}`],
    voters: 1,
    bootstrap: false,
    insecure: true,
  });
  expect(store.node.status().clusterId).toBe("1cecbc5ae4772498c8b095b537439eab");
  expect(await store.get("key")).toBe("value");
  expect(await store.revision()).toBeGreaterThanOrEqual(1_798_607_612_519_004);
  expect(existsSync(join(directory, "before-recovery/identity"))).toBe(true);
});
