/** `npm run bench -- libraries`: synced commits per second of the library, compared with hashicorp/raft and Dragonboat in one run. */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { buildPackages } from "./built-programs.js";
import { openCluster } from "./embedded/cluster.js";
import type { MachineName } from "./embedded/messages.js";
import { buildGoMember, type LoadedCluster, openGoCluster, PEERS, type Workload } from "./libraries/go-cluster.js";
import { count } from "./markdown.js";
import { runBench, type Where } from "./one-table.js";
import { median } from "./statistics.js";

const IN_FLIGHT = [1, 64, 1024];
const COLUMNS = [...IN_FLIGHT.map((inFlight) => `${count(inFlight)} in flight`), "1,024, freshly started"];
const READS_IN_FLIGHT = 64;
const PAYLOAD_BYTES = 256;
/**
 * Node.js optimizes code that has run often, which takes three processes on two cores about 20 s under full load. Every cluster
 * therefore first gets many commands, and then many small batches. The first step is also reported, because users meet it too.
 */
const FRESH = { inFlight: 1024, measureMs: 3000 };
const PREPARATION = [FRESH, { inFlight: 1024, measureMs: 5000 }, { inFlight: 8, measureMs: 12_000 }];
const WARM_UP_MS = 500;

interface Library {
  readonly title: string;
  readonly isPeer: boolean;
  readonly open: (directory: string) => Promise<LoadedCluster>;
  /** The measurements for each of the `COLUMNS`. */
  readonly rates: number[][];
  /** Null if reads are not measured. */
  readonly readRates: number[] | null;
}

interface Table {
  readonly heading: string;
  readonly libraries: readonly Library[];
}

function tablesFor({ execArgv }: Where, roundTrips: readonly number[]): readonly Table[] {
  const program = buildGoMember();
  const library = new URL("../../@quorate/raft/dist/index.js", buildPackages()).href;
  return roundTrips.flatMap((roundTripMs) => {
    const ours = (title: string, machine: MachineName): Library => ({
      title,
      isPeer: false,
      open: (directory) => openCluster(directory, { execArgv, library, machine, roundTripMs }),
      rates: COLUMNS.map(() => []),
      readRates: machine === "counter" ? null : [],
    });
    const peers = (workload: Workload): Library[] =>
      PEERS.map(({ title, name }) => ({
        title,
        isPeer: true,
        open: (directory) => openGoCluster(program, name, workload, directory, roundTripMs),
        rates: COLUMNS.map(() => []),
        readRates: null,
      }));
    const link = roundTripMs === 0 ? "loopback" : `${roundTripMs} ms round trip`;
    return [
      { heading: `Commits per second, ${link}`, libraries: [...peers("counter"), ours("Quorate", "counter")] },
      {
        heading: `Transfers per second, ${link}`,
        libraries: [
          ...peers("wallets"),
          ours("Quorate with a hand-written `StateMachine`", "wallets"),
          ours("Quorate with a versioned machine", "versioned wallets"),
        ],
      },
    ];
  });
}

/** Only one cluster runs at a time, so that its background work, such as compaction, cannot slow down another. */
async function measureOnce({ title, open, rates, readRates }: Library, directory: string, measureMs: number): Promise<void> {
  const cluster = await open(directory);
  try {
    for (const step of PREPARATION) {
      const load = await cluster.load(step.inFlight, { payloadBytes: PAYLOAD_BYTES, warmUpMs: 0, measureMs: step.measureMs });
      if (step === FRESH) rates.at(-1)?.push(load.commitsPerSecond);
    }
    for (const [index, inFlight] of IN_FLIGHT.entries()) {
      const { commitsPerSecond } = await cluster.load(inFlight, { payloadBytes: PAYLOAD_BYTES, warmUpMs: WARM_UP_MS, measureMs });
      rates[index]?.push(commitsPerSecond);
      process.stderr.write(`${title}, ${inFlight} in flight: ${count(commitsPerSecond)}/s\n`);
    }
    if (readRates === null) return;
    const reads = await cluster.load(READS_IN_FLIGHT, {
      reads: true,
      payloadBytes: PAYLOAD_BYTES,
      warmUpMs: WARM_UP_MS,
      measureMs,
    });
    readRates.push(reads.commitsPerSecond);
  } finally {
    await cluster.close();
    rmSync(directory, { recursive: true, force: true });
  }
}

function tableOf({ heading, libraries }: Table): string[] {
  const rateOf = ({ rates }: Library, index: number): number => median(rates[index] ?? []);
  const peers = libraries.filter(({ isPeer }) => isPeer);
  const cell = (library: Library, index: number): string => {
    const rate = rateOf(library, index);
    const ratio = rate / Math.max(...peers.map((peer) => rateOf(peer, index)));
    return library.isPeer ? count(rate) : `${count(rate)} (${ratio.toFixed(ratio < 1 ? 2 : 1)}×)`;
  };
  const head = [heading, ...COLUMNS];
  const rows = libraries.map((library) => [library.title, ...COLUMNS.map((_, index) => cell(library, index))]);
  if (libraries.some(({ readRates }) => readRates !== null)) {
    head.push(`Reads, ${READS_IN_FLIGHT} in flight`);
    for (const [index, { readRates }] of libraries.entries())
      rows[index]?.push(readRates === null ? "" : count(median(readRates)));
  }
  return [head, head.map(() => "---"), ...rows].map((cells) => `| ${cells.join(" | ")} |`);
}

await runBench({
  name: "libraries",
  about: "Counts the synced commits of three processes of each library. It needs Go. Factors are relative to the faster peer.",
  numbers: {
    rounds: { meaning: "rounds in which the libraries take turns; the median is shown", standard: 3, low: 1, high: 100 },
    seconds: { meaning: "the length of each measurement", standard: 5, low: 1, high: 60 },
    "round-trip": { meaning: "the delayed round trip in ms, or 0 to measure only on loopback", standard: 30, low: 0, high: 300 },
  },
  hasProfiles: true,
  async measure({ rounds, seconds, "round-trip": delayedMs }, where) {
    const tables = tablesFor(where, delayedMs === 0 ? [0] : [0, delayedMs]);
    for (let round = 0; round < rounds; round += 1)
      for (const library of tables.flatMap(({ libraries }) => libraries))
        await measureOnce(library, join(where.directory, "cluster"), seconds * 1000);
    return tables.flatMap((table) => ["", ...tableOf(table)]).slice(1);
  },
});
