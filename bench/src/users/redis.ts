/** Three independent Redis servers that sync every write, as Redlock needs to survive restarts. */
import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import { freePorts, Processes } from "@quorate/test-support";

export interface RedisServers {
  readonly ports: readonly number[];
  readonly pids: readonly number[];
  close(): Promise<void>;
}

export async function openRedis(directory: string): Promise<RedisServers> {
  const processes = new Processes();
  const ports = await freePorts(3);
  const servers = ports.map((port) =>
    processes.start("redis", "redis-server", [
      ...["--bind", "127.0.0.1", "--port", String(port), "--dir", mkdtempSync(join(directory, "redis-"))],
      ...["--appendonly", "yes", "--appendfsync", "always", "--save", ""],
    ]),
  );
  await Promise.all(servers.map((server) => server.waitForLine((line) => line.includes("Ready to accept"), "that it is ready")));
  return { ports, pids: servers.map(({ pid }) => pid), close: () => processes.endAll() };
}
