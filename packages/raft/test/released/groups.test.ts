/**
 * A directory with many groups that the first release wrote must open without loss. `groups.json` has its files, gzipped and
 * base64-encoded. It holds two groups, a removed third group and a session, and its process was killed.
 */
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type CommittedEntry, openRaftHost, type StateMachine } from "@quorate/raft";
import { freePorts, unpackDirectory } from "@quorate/test-support";
import { afterAll, expect, test } from "vitest";

const FILES = JSON.parse(readFileSync(new URL("groups.json", import.meta.url), "utf8")) as Readonly<Record<string, string>>;

const directory = mkdtempSync(join(tmpdir(), "quorate-released-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

/** The state machine that wrote the fixture. */
class Lines implements StateMachine {
  lines: string[] = [];

  apply(entries: readonly CommittedEntry[]): readonly Uint8Array[] {
    return entries.map(({ data }) => Uint8Array.of(this.lines.push(Buffer.from(data).toString())));
  }

  snapshot(): Iterable<Uint8Array> {
    return [Buffer.from(JSON.stringify(this.lines))];
  }

  restore(chunk: Uint8Array): void {
    this.lines = JSON.parse(Buffer.from(chunk).toString()) as string[];
  }
}

const numbered = (what: string, count: number): string[] => Array.from({ length: count }, (_, index) => `${what} ${index + 1}`);

test("a released version's groups open with their snapshots, logs and session", async () => {
  unpackDirectory(FILES, directory);
  const [port = 0] = await freePorts(1);
  const cluster = [{ name: "a", address: `127.0.0.1:${port}` }];
  await using host = await openRaftHost({ id: "a", cluster, directory, stateMachine: () => new Lines() });
  const orders = await host.createGroup("orders");
  const users = await host.createGroup("users");
  expect(host.status().groups.map(({ name }) => name)).toEqual(["orders", "users"]);
  expect(await orders.read(({ lines }) => lines)).toEqual(numbered("order", 9));
  expect(await users.read(({ lines }) => lines)).toEqual(numbered("user", 12));
  // The client repeats its last command: it was the fifth, and is not executed again.
  const session = await orders.openSession({ resume: { id: 2, nextSequence: 5 } });
  expect((await session.propose(Buffer.from("order 5"))).result).toEqual(Uint8Array.of(5));
  expect(await orders.read(({ lines }) => lines.length)).toBe(9);
  await session.close();
});
