/**
 * Data that 0.3.0 wrote must open without loss. `third.json` has two directories, each with a snapshot followed by log entries.
 * One is from a self-managing cluster (replica file format 1, snapshot format 3), and one has users (snapshot format 4).
 */
import { readFileSync } from "node:fs";
import { freePorts, Processes, unpackDirectory } from "@quorate/test-support";
import { connect, openServer, openStore } from "quorate";
import { afterAll, expect, test } from "vitest";

type Files = Record<string, string>;
const STORED = JSON.parse(readFileSync(new URL("third.json", import.meta.url), "utf8")) as {
  discovered: Files;
  authenticated: Files;
};

const processes = new Processes();
afterAll(() => processes.endAll());

async function unpack(files: Files): Promise<{ directory: string; address: string }> {
  const directory = processes.folder();
  unpackDirectory(files, directory);
  const [port] = await freePorts(1);
  return { directory, address: `127.0.0.1:${port}` };
}

test("a replica keeps its identity, its revisions and the record of `once`, at a new address", async () => {
  const { directory, address } = await unpack(STORED.discovered);
  await using store = await openStore({ directory, discover: [address], voters: 1, bootstrap: false, insecure: true });
  expect(store.node.status().id).toBe("app-b969b452");
  expect(await store.revision()).toBe(1798272245406034);
  expect([await store.get("counter"), await store.get("late")]).toEqual(["30", "in the log"]);
  expect(await store.once("migration", () => undefined)).toBe(false);
});

test("users keep their passwords and permissions, and authentication stays enabled", async () => {
  const { directory, address } = await unpack(STORED.authenticated);
  await using server = await openServer({ directory, name: "a", cluster: [{ name: "a", address }], listenClient: "127.0.0.1:0" });
  await server.ready;
  await using ann = connect({ endpoints: server.clientAddress, auth: { user: "ann", password: "annpw" } });
  expect(await ann.list("config/")).toHaveLength(25);
  await expect(ann.put("config/1", "changed")).rejects.toMatchObject({ code: "refused" });
  await using anonymous = connect({ endpoints: server.clientAddress });
  await expect(anonymous.get("config/1")).rejects.toMatchObject({ code: "refused" });
});
