/**
 * A plaintext cluster beyond loopback is upgraded, and then gets a secret, as
 * docs/guides/security.md describes. `npm run suite -- upgrade` runs this file in a network namespace, and sets OLD_PROGRAM.
 */
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { CLI, ProcessCluster, Processes, PUBLIC_HOSTS, until } from "@quorate/test-support";
import { afterEach, expect, onTestFinished, test } from "vitest";
import { connect } from "../../src/index.js";

const OLD = process.env["OLD_PROGRAM"] ?? "";
const isSkipped = OLD === "" || process.env["IN_NAMESPACE"] !== "1";
const INSECURE = { QUORATE_INSECURE_PEERS: "true", QUORATE_INSECURE_CLIENTS: "true" };
const SECRET = { QUORATE_SECRET: "0123456789abcdef".repeat(4), QUORATE_INSECURE_CLIENTS: "true" };

const processes = new Processes();
afterEach(() => processes.endAll());

function publicCluster(): ProcessCluster {
  const members = ["a", "b", "c"].map(
    (name, index) => [name, { peer: `${PUBLIC_HOSTS[index]}:2380`, client: `${PUBLIC_HOSTS[index]}:2379` }] as const,
  );
  return new ProcessCluster(processes, new Map(members));
}

test.skipIf(isSkipped)("servers upgrade with the same variables, and then get a secret", { timeout: 600_000 }, async () => {
  const cluster = publicCluster();
  const store = connect({ endpoints: cluster.endpoints });
  onTestFinished(() => store.close());
  let writes = 0;
  const write = async (): Promise<void> => {
    writes += 1;
    expect(await store.increment("writes", 1, { timeoutMs: 60_000 })).toBe(writes);
  };
  const isReady = (name: string): Promise<boolean> =>
    fetch(`http://${cluster.endpoint(name)}/readyz`).then(
      ({ ok }) => ok,
      () => false,
    );
  const untilReady = (name: string): Promise<void> =>
    until(
      () => isReady(name),
      () => `${name} to be ready:\n${cluster.describe()}`,
    );
  const start = (name: string, program: string, variables = {}) =>
    cluster.spawn(name, cluster.serveCommand(name, program), variables);

  for (const name of cluster.names) start(name, OLD, INSECURE);
  await write();
  for (const name of cluster.names) {
    await cluster.stop(name);
    await write();
    start(name, CLI, INSECURE);
    await untilReady(name);
  }

  await cluster.stop("a");
  start("a", CLI, SECRET);
  await write();
  await cluster.stop("b");
  start("b", CLI, SECRET);
  await Promise.all([untilReady("a"), untilReady("b")]);
  await write();
  expect(await isReady("c")).toBe(false);
  await cluster.stop("c");
  start("c", CLI, SECRET);
  await untilReady("c");
  await write();
});

test.skipIf(isSkipped).each(["openRaftNode", "openRaftHost", "openStore"])(
  "the processes of %s upgrade and roll back",
  async (open) => {
    const cluster = publicCluster();
    const script = `
    const [, program, open, options] = process.argv;
    const { createRequire } = await import("node:module");
    const library = await import(createRequire(program).resolve(open === "openStore" ? "quorate" : "@quorate/raft"));
    const more = open === "openStore" ? { insecureClients: true } : { stateMachine: library.defineMachine({ version: 1, initial: {}, commands: { nothing() {} } }) };
    const member = await library[open]({ ...JSON.parse(options), ...more, insecure: true });
    process.on("SIGTERM", () => member.close().then(() => process.exit(0)));
    setInterval(() => member.readiness().ready && console.log("ready"), 50);`;
    const start = (name: string, program: string): Promise<string> => {
      const options = JSON.stringify({ name, cluster: cluster.peerList, directory: join(cluster.folder, name) });
      const command = [process.execPath, "--input-type=module", "--eval", script, pathToFileURL(program).href, open, options];
      return cluster.spawn(name, command).waitForLine((line) => line === "ready", "that it is ready");
    };
    await Promise.all(cluster.names.map((name) => start(name, OLD)));
    async function roll(program: string, names: readonly string[]): Promise<void> {
      for (const name of names) {
        expect(await cluster.stop(name)).toBe(0);
        await start(name, program);
      }
    }
    // Only the nodes store a versioned machine, which can be rolled back until the last member has been upgraded.
    const canaries = open === "openRaftNode" ? cluster.names.slice(0, -1) : cluster.names;
    for (const program of [CLI, OLD]) await roll(program, canaries);
    await roll(CLI, cluster.names);
  },
);
