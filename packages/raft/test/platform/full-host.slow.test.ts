/**
 * Three real hosts with a memory limit of 512 MiB are filled with carts. A test cannot create a container, so each process is told that
 * limit, gets the heap that Node.js would choose for it, and reports the most memory that it has used.
 */
import { freePorts, Processes } from "@quorate/test-support";
import { afterAll, expect, test } from "vitest";

const MIB = 2 ** 20;
const LIMIT = 512 * MIB;
const CART_BYTES = 4000;
const PATIENCE_MS = 300_000;

const PROGRAM = `
import { once } from "node:events";
process.constrainedMemory = () => ${LIMIT};
const { defineMachine, openRaftHost } = await import("@quorate/raft");
const notes = defineMachine({ version: 1, initial: [], commands: { add: (state, note) => state.push(note) } });
const [id, directory, cluster] = process.argv.slice(1);
const host = await openRaftHost({ id, directory, cluster: JSON.parse(cluster), objects: { cart: notes, order: notes } });
const add = (kind, name, note = "") =>
  host.objects[kind](name, { timeoutMs: 60_000 }).add(note).catch((error) => error.reason ?? error.code);
const times = (count, call) => Promise.all(Array.from({ length: count }, (_, index) => call(index)));
const outcomes = async (call) => [...new Set(await times(100, call))];
const report = {};
if (id === "a") {
  let [sent, carts] = [0, 0];
  // Each leader notices by itself that its host is full, so the carts go on until all of them refuse.
  await times(64, async () => {
    for (let refused = 0; refused < 50 && sent < ${LIMIT / CART_BYTES}; ) {
      const outcome = await add("cart", "cart " + sent, String(sent++).padEnd(${CART_BYTES}));
      if (outcome === 1) carts += 1;
      refused = outcome === "clusterFull" ? refused + 1 : 0;
    }
  });
  report.carts = carts;
  report.newCarts = await outcomes((index) => add("cart", "new " + index));
  report.oldCarts = await outcomes(async (index) => typeof (await add("cart", "cart " + index)));
  report.orders = await outcomes((index) => add("order", "order " + index));
} else await once(process.stdin, "data");
console.log(JSON.stringify({ ...report, peak: 1024 * process.resourceUsage().maxRSS, warnings: host.status().host.warnings }));
`;

interface Report {
  readonly carts?: number;
  readonly peak: number;
  readonly warnings: readonly string[];
}

const processes = new Processes();
afterAll(() => processes.endAll());

test("full hosts refuse new carts, serve the existing ones, and still create orders", { timeout: PATIENCE_MS }, async () => {
  const folder = processes.folderOnDisk();
  const cluster = (await freePorts(3)).map((port, index) => ({ name: "abc".charAt(index), address: `127.0.0.1:${port}` }));
  const flags = ["--max-old-space-size=256", "--max-semi-space-size=8", "--input-type=module", "-e", PROGRAM];
  const hosts = cluster.map(({ name }) =>
    processes.start(name, process.execPath, [...flags, name, `${folder}/${name}`, JSON.stringify(cluster)]),
  );
  const reports: Report[] = [];
  for (const host of hosts) {
    host.send("report");
    reports.push(JSON.parse(await host.waitForLine((line) => line.startsWith("{"), "its report", PATIENCE_MS)) as Report);
  }
  expect(reports[0]).toMatchObject({ newCarts: ["clusterFull"], oldCarts: ["number"], orders: [1] });
  expect((reports[0]?.carts ?? 0) * CART_BYTES).toSatisfy((bytes: number) => bytes > LIMIT / 4 && bytes < LIMIT / 2.5);
  for (const { peak, warnings } of reports) {
    expect(peak / MIB).toBeLessThan(LIMIT / MIB);
    expect(warnings).toContainEqual(expect.stringContaining("its leaders refuse new ones"));
  }
});
