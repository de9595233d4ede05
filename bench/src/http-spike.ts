/**
 * A spike of customers on examples/seats, with and without a low `maxPendingProposals`. Each customer has a connection of its own,
 * and retries until it has a definite response or its patience ends.
 */
import { Agent, request } from "node:http";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { freePorts, Processes, pause, until } from "@quorate/test-support";

const SERVER = fileURLToPath(new URL("../../examples/dist/seats/server.js", import.meta.url));
const ARRIVAL_MS = 2000;
const PATIENCE_MS = 10_000;
const LIMITED = { MAX_PENDING: "100" };
const CASES = [
  { name: "Default limit", settings: {}, backoffMs: 0 },
  { name: "Limit of 100", settings: LIMITED, backoffMs: 0 },
  { name: "Limit of 100, clients back off for about 1 s", settings: LIMITED, backoffMs: 1000 },
];

const { values } = parseArgs({
  options: { customers: { type: "string", default: "12000" }, rounds: { type: "string", default: "3" } },
});

/** Returns the status, or 0 if the connection failed. */
function call(agent: Agent | false, port: number | undefined, method: string, path: string): Promise<number> {
  return new Promise((resolve) => {
    request({ host: "127.0.0.1", port, agent, method, path }, (response) =>
      response.resume().on("close", () => resolve(response.statusCode ?? 0)),
    )
      .on("error", () => resolve(0))
      .end();
  });
}

async function spike(ports: readonly number[], backoffMs: number): Promise<readonly number[]> {
  const agents = Array.from({ length: Number(values.customers) }, () => new Agent({ keepAlive: true }));
  // The connections are open beforehand, as behind a proxy. Otherwise the kernel's accept queue would limit the load.
  for (let first = 0; first < agents.length; first += 300)
    await Promise.all(agents.slice(first, first + 300).map((agent, index) => call(agent, ports[index % 3], "GET", "/ready")));
  const waits: number[] = [];
  let refusals = 0;
  const start = performance.now();
  const visit = async (agent: Agent, index: number): Promise<void> => {
    const arrivalMs = (index / agents.length) * ARRIVAL_MS;
    const waited = (): number => performance.now() - start - arrivalMs;
    await pause(arrivalMs);
    const giveUp = setTimeout(() => agent.destroy(), PATIENCE_MS);
    while (waited() < PATIENCE_MS) {
      const status = await call(agent, ports[index % 3], "POST", `/waitlist?customer=c${index}`);
      if (status === 200 && waited() < PATIENCE_MS) {
        waits.push(waited());
        break;
      }
      if (status === 503) refusals += 1;
      if (backoffMs > 0) await pause(backoffMs * (0.5 + Math.random()));
    }
    clearTimeout(giveUp);
    agent.destroy();
  };
  await Promise.all(agents.map(visit));
  return [waits.length, refusals, Math.round(waits.sort((a, b) => a - b)[waits.length >> 1] ?? 0)];
}

console.log("| Case | Customers served | Refusals | Median wait (ms) |\n|---|---|---|---|");
for (let round = 0; round < Number(values.rounds); round += 1) {
  for (const { name, settings, backoffMs } of CASES) {
    const processes = new Processes();
    try {
      const ports = await freePorts(6);
      const httpPorts = ports.splice(3);
      const environment = { DATA: processes.folderOnDisk(), PEER_PORTS: ports.join(), HTTP_PORTS: httpPorts.join(), ...settings };
      for (const id of ["a", "b", "c"]) processes.node(id, SERVER, [id, "2"], environment);
      for (const port of httpPorts)
        await until(
          async () => (await call(false, port, "POST", "/waitlist?customer=first")) === 200,
          () => "the waitlist to open",
        );
      console.log(`| ${[name, ...(await spike(httpPorts, backoffMs))].join(" | ")} |`);
    } finally {
      await processes.endAll();
    }
  }
}
