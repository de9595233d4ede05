/** With `thread`, an application that blocks its event loop loses its own locks, and does not disturb the cluster. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { freePorts, Processes, until } from "@quorate/test-support";
import { openStore } from "quorate";
import { afterAll, expect, test } from "vitest";

const processes = new Processes();
afterAll(() => processes.endAll());

const BLOCKING = `
import { existsSync, writeSync } from "node:fs";
import { openStore } from "quorate";
const store = await openStore({ directory: process.argv[1], name: "a", cluster: process.argv[2], thread: true });
await store.node.transferLeadership({ to: "a", timeoutMs: 60000 });
const lock = await store.lock("job", { ttlMs: 2000 });
process.stdin.once("data", () => {
  writeSync(1, "blocked\\n");
  do Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5000);
  while (!existsSync(process.argv[1] + ".resume"));
  writeSync(1, "resumed, aborted: " + lock.signal.aborted + "\\n");
});
console.log("leads with token " + lock.token);
`;

test("blocking the leader's application for 5 s causes no election", async () => {
  const folder = processes.folder();
  const ports = await freePorts(3);
  const cluster = ["a", "b", "c"].map((name, index) => `${name}=127.0.0.1:${ports[index]}`).join();
  const app = processes.start("a", process.execPath, ["--input-type=module", "-e", BLOCKING, join(folder, "a"), cluster]);
  const open = (name: string): ReturnType<typeof openStore> => openStore({ name, cluster, directory: join(folder, name) });
  const opening = [open("b"), open("c")] as const;
  await using b = await opening[0];
  await using c = await opening[1];
  const token = Number((await app.waitForLine((line) => line.startsWith("leads"), "that it leads")).split(" ").at(-1));
  const leadership = (): unknown[] =>
    [b, c].map(({ node }) => node.status()).map(({ leader, currentTerm }) => [leader?.name, currentTerm]);
  await until(
    () => [b, c].every(({ node }) => node.status().leader?.name === "a"),
    () => "a to lead",
  );
  const before = leadership();

  app.send("block");
  await app.waitForLine((line) => line === "blocked", "that it is blocked");
  await b.put("written", "while the leader's application is blocked");
  expect(app.lines).toEqual([]);
  expect((await c.lock("job")).token).toBeGreaterThan(token);
  writeFileSync(join(folder, "a.resume"), "");
  expect(await app.waitForLine((line) => line.startsWith("resumed"), "that it has resumed")).toBe("resumed, aborted: true");
  expect(leadership()).toEqual(before);
});

test("the node of a member in a thread checks its options before it sends a call", async () => {
  await using store = await openStore({ directory: processes.folder(), thread: true });
  const { membership, transferLeadership, events } = store.node;
  const learner = { name: "b", address: "127.0.0.1:1" };
  for (const wrong of [{ onProgress: 5 }, { signal: "x" }, { expectedIndex: Number.NaN }, { timeoutMs: Number.NaN }])
    await expect(membership.add(learner, { learner: true, ...(wrong as object) })).rejects.toMatchObject({
      code: "invalidArgument",
      option: Object.keys(wrong)[0],
    });
  await expect(transferLeadership({ signal: "x" as never })).rejects.toMatchObject({ code: "invalidArgument" });
  expect(() => events({ excpt: [] } as never)).toThrow("did you mean except?");
  await membership.wait({ signal: new AbortController() as never });
  expect(store.node.status().members).toHaveLength(1);
});
