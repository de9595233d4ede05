/**
 * Overwrites one key with 1 MB values on three real servers that have 400 MB of data memory each. No server may exit, and writes
 * must keep succeeding. MEGABYTES sets the total (`npm run suite -- growth --megabytes 10000`).
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type Child, CLI, freePorts, Processes, pause, until } from "@quorate/test-support";
import { afterEach, expect, test } from "vitest";
import { canLimit, dataBytesIn, limitedTo, reservedBytes } from "./data-limit.js";
import { connect } from "./etcd.js";

const MEGABYTES = Number(process.env["MEGABYTES"] ?? 0);
const MEMORY_BYTES = 400_000_000;
const VALUE = Buffer.alloc(1_000_000, 7);
const WRITERS = 6;
const NAMES = ["a", "b", "c"];

let processes = new Processes();
afterEach(async () => {
  await processes.endAll();
  processes = new Processes();
});

function dataBytes({ pid }: Child): number {
  return dataBytesIn(readFileSync(`/proc/${pid}/status`, "utf8"));
}

test.skipIf(MEGABYTES === 0 || !canLimit)(
  "three servers with little memory survive sustained writes",
  { timeout: 10_800_000 },
  async () => {
    const ports = await freePorts(2 * NAMES.length);
    const folder = processes.folderOnDisk();
    const cluster = NAMES.map((name, index) => `${name}=127.0.0.1:${ports[index]}`).join(",");
    const endpoints = NAMES.map((_, index) => `127.0.0.1:${ports[NAMES.length + index]}`);
    const children = NAMES.map((name, index) => {
      const own = ["--name", name, "--cluster", cluster, "--data", join(folder, name), "--client-listen", endpoints[index] ?? ""];
      return processes.start(name, "prlimit", limitedTo(MEMORY_BYTES, CLI, "serve", ...own));
    });
    const checkAlive = (): void => {
      for (const { name, end, errors } of children) if (end !== null) throw new Error(`${name} ended: ${errors.slice(0, 2000)}`);
    };
    const clients = endpoints.map((endpoint) => connect([endpoint], 20_000));
    let written = 0;
    let max = 0;
    const errors = new Map<string, number>();
    const write = async (writer: number): Promise<void> => {
      while (written < MEGABYTES) {
        try {
          await clients[writer % clients.length]?.put("key").value(VALUE);
          written += 1;
        } catch (error) {
          // A busy machine may take long, or have an election; what counts is that it goes on.
          const text = error instanceof Error ? error.message : String(error);
          errors.set(text, (errors.get(text) ?? 0) + 1);
          await pause(100);
        }
      }
    };
    const writers = Promise.all(Array.from({ length: WRITERS }, (_, writer) => write(writer)));
    while (written < MEGABYTES) {
      const before = written;
      await until(
        () => {
          checkAlive();
          max = Math.max(max, ...children.map(dataBytes));
          return written > before || written >= MEGABYTES;
        },
        () => `another write after ${before} MB; errors: ${JSON.stringify([...errors])}`,
        180_000,
        100,
      );
    }
    await writers;
    checkAlive();
    for (const client of clients) {
      expect((await client.get("key").buffer())?.length).toBe(VALUE.length);
      client.close();
    }
    expect([...errors.keys()].filter((text) => text.includes("database space exceeded"))).toEqual([]);
    const peak = Math.round((max - reservedBytes()) / 1e6);
    console.log(`${written} MB written; a server took ${peak} MB of data memory at most; errors: ${JSON.stringify([...errors])}`);
  },
);
