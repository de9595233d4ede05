/**
 * `npm run bench -- leases`: what many leases cost that their clients keep alive, in a cluster of three, etcd's and Quorate's one after the
 * other. Each client renews its leases three times in their time to live, as etcd's do; the CPU time of all three servers counts, less what
 * they use without leases.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { type ClientHttp2Session, type ClientHttp2Stream, connect } from "node:http2";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { BenchFailure } from "./failure.js";
import { openServers, type ServerCluster, type ServerKind } from "./grpc/servers.js";
import { fieldsOf, frame, numberField } from "./grpc/wire.js";
import { runBench } from "./one-table.js";
import { cpuSecondsOf } from "./process-cpu.js";

const LEASES_A_CLIENT = 100;
const RENEWALS_A_LIFE = 3;
const QUIET_MS = 4000;

interface Numbers {
  readonly leases: number;
  readonly ttl: number;
  readonly seconds: number;
}

/** Fields 1 and 2 of a message, as varints. */
function numbers(...values: readonly number[]): Buffer {
  const bytes: number[] = [];
  for (const [index, value] of values.entries()) {
    bytes.push((index + 1) * 8);
    let rest = value;
    for (; rest >= 0x80; rest = Math.floor(rest / 128)) bytes.push((rest & 0x7f) | 0x80);
    bytes.push(rest);
  }
  return frame(Buffer.from(bytes));
}

/** One client: a connection, its leases, and the stream that renews them. */
class Client {
  readonly #session: ClientHttp2Session;
  readonly #ids: readonly number[];
  #stream: ClientHttp2Stream | null = null;
  #timer: NodeJS.Timeout | undefined;
  renewed = 0;
  lost = 0;

  constructor(port: number, ids: readonly number[]) {
    this.#session = connect(`http://127.0.0.1:${port}`);
    this.#ids = ids;
  }

  async grant(ttl: number): Promise<void> {
    await Promise.all(this.#ids.map((id) => this.#grant(id, ttl)));
  }

  /** Begins at a moment of its own, as clients do. */
  renew(everyMs: number): void {
    this.#stream = this.#open("LeaseKeepAlive");
    let rest = Buffer.alloc(0);
    this.#stream.on("data", (chunk: Buffer) => {
      rest = Buffer.concat([rest, chunk]);
      while (rest.length >= 5) {
        const end = 5 + rest.readUInt32BE(1);
        if (rest.length < end) return;
        if (numberField(fieldsOf(rest.subarray(5, end)), 3) > 0n) this.renewed += 1;
        else this.lost += 1;
        rest = rest.subarray(end);
      }
    });
    const all = Buffer.concat(this.#ids.map((id) => numbers(id)));
    const send = (): void => void this.#stream?.write(all);
    this.#timer = setTimeout(() => {
      send();
      this.#timer = setInterval(send, everyMs);
    }, Math.random() * everyMs);
  }

  close(): void {
    clearInterval(this.#timer);
    this.#session.destroy();
  }

  #open(method: string): ClientHttp2Stream {
    return this.#session.request({
      ":method": "POST",
      ":path": `/etcdserverpb.Lease/${method}`,
      "content-type": "application/grpc",
      te: "trailers",
    });
  }

  #grant(id: number, ttl: number): Promise<void> {
    return new Promise((granted, failed) => {
      const stream = this.#open("LeaseGrant");
      let status: unknown;
      const read = (headers: Record<string, unknown>): void => {
        status = headers["grpc-status"] ?? status;
      };
      stream.on("response", read);
      stream.on("trailers", read);
      stream.on("data", () => undefined);
      stream.once("close", () =>
        status === "0" ? granted() : failed(new BenchFailure(`a lease was refused: ${String(status)}`)),
      );
      stream.end(numbers(ttl, id));
    });
  }
}

/** CPU time of all members in a part of a second of one core. */
async function load(cluster: ServerCluster, seconds: number): Promise<number> {
  const { pids } = await cluster.leader();
  const used = (): number => pids.reduce((sum, pid) => sum + cpuSecondsOf(pid), 0);
  const [before, begun] = [used(), performance.now()];
  await pause(seconds * 1000);
  return ((used() - before) * 1000) / (performance.now() - begun);
}

async function measure(kind: ServerKind, { leases, ttl, seconds }: Numbers, parent: string): Promise<string> {
  const directory = mkdtempSync(join(parent, "leases-"));
  const cluster = await openServers(kind, directory);
  const clients: Client[] = [];
  try {
    await pause(QUIET_MS);
    const idle = await load(cluster, seconds);
    for (let first = 1; first <= leases; first += LEASES_A_CLIENT) {
      const ids = Array.from({ length: Math.min(LEASES_A_CLIENT, leases + 1 - first) }, (_, index) => first + index);
      const client = new Client(cluster.ports[clients.length % cluster.ports.length] ?? 0, ids);
      clients.push(client);
      await client.grant(ttl);
    }
    const everyMs = (ttl * 1000) / RENEWALS_A_LIFE;
    for (const client of clients) client.renew(everyMs);
    await pause(everyMs);
    const sum = (of: "renewed" | "lost"): number => clients.reduce((total, client) => total + client[of], 0);
    const before = sum("renewed");
    const busy = await load(cluster, seconds);
    const rate = (sum("renewed") - before) / seconds;
    if (sum("lost") > 0) throw new BenchFailure(`${kind} lost ${sum("lost")} leases`);
    const percent = (part: number): string => `${(part * 100).toFixed(1)} %`;
    return `| ${kind === "etcd" ? "etcd" : "Quorate"} | ${Math.round(rate)} | ${percent(idle)} | ${percent(busy)} | ${percent(busy - idle)} |`;
  } finally {
    for (const client of clients) client.close();
    await cluster.close();
    rmSync(directory, { recursive: true, force: true });
  }
}

await runBench({
  name: "leases",
  about:
    "What leases cost that are kept alive, in clusters of three of etcd and of Quorate: CPU time of all servers, in parts of one core.",
  printsOnly: true,
  numbers: {
    leases: { meaning: "leases", standard: 10_000, low: 1, high: 1_000_000 },
    ttl: { meaning: "their time to live, in seconds", standard: 60, low: 5, high: 3600 },
    seconds: { meaning: "for how long to measure", standard: 20, low: 1, high: 3600 },
  },
  async measure(given, { directory, facts }) {
    const kinds: readonly ServerKind[] = facts.etcd === null ? ["quorate"] : ["etcd", "quorate"];
    const rows: string[] = [];
    for (const kind of kinds) rows.push(await measure(kind, given, directory));
    return [
      `${given.leases} leases with a TTL of ${given.ttl} seconds:`,
      "",
      "| server | renewals/s | CPU without leases | CPU with leases | difference |",
      "| --- | --- | --- | --- | --- |",
      ...rows,
      ...(facts.etcd === null ? ["", "etcd was left out: it is not installed (Debian: etcd-server)."] : []),
    ];
  },
});
