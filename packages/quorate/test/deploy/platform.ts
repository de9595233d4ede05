/**
 * Stands in for a platform: runs workloads as local processes, each on a loopback address of its own. Only addresses, ports, the
 * DNS server and the root of the data directory differ from what the example files say.
 */
import assert from "node:assert/strict";
import { symlinkSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { type Child, CLI, type DnsServer, freePorts, Processes, present, startDnsServer, until } from "@quorate/test-support";
import { FOLDER, type Variables, type Workload } from "./files.js";

export interface Replica {
  readonly workload: Workload;
  readonly ip: string;
  /** The application's HTTP port, or the server's client port, as host:port. */
  readonly address: string;
  readonly disk: string;
  readonly child: Child;
}

/** The status is 0 if the request failed. */
export async function request(address: string, path: string, method = "GET"): Promise<{ status: number; body: string }> {
  try {
    const response = await fetch(`http://${address}${path}`, { method, headers: { connection: "close" } });
    return { status: response.status, body: (await response.text()).trim() };
  } catch (error) {
    return { status: 0, body: String(error) };
  }
}

export class Platform implements AsyncDisposable {
  readonly processes = new Processes();
  readonly #bin = this.processes.folder();
  readonly #folder = this.processes.withBundles(FOLDER);
  readonly #dns: DnsServer;
  readonly #peerPort: number;
  readonly #httpPort: number;
  readonly #running = new Set<Replica>();
  #lastHost = 1;

  static async create(): Promise<Platform> {
    const [peerPort = 0, httpPort = 0] = await freePorts(2);
    return new Platform(await startDnsServer(), peerPort, httpPort);
  }

  private constructor(dns: DnsServer, peerPort: number, httpPort: number) {
    this.#dns = dns;
    this.#peerPort = peerPort;
    this.#httpPort = httpPort;
    symlinkSync(CLI, join(this.#bin, "quorate"));
  }

  /** By default, the replica gets an empty disk and an address that was never used. */
  start(workload: Workload, { disk = this.processes.folder(), ip = `127.0.0.${++this.#lastHost}` } = {}): Replica {
    const given = workload.environment(ip);
    const environment: Variables = {
      ...Object.fromEntries(Object.entries(given).map(([name, value]) => [name, this.localize(value, ip)])),
      QUORATE_DATA: join(disk, present(given["QUORATE_DATA"], "data directory")),
      HOST: ip,
      PATH: [this.#bin, dirname(process.execPath), process.env["PATH"]].join(delimiter),
    };
    const child = this.processes.start(ip, "env", ["-C", this.#folder, ...workload.command], environment);
    const replica = { workload, ip, address: `${ip}:${this.#httpPort}`, disk, child };
    this.#running.add(replica);
    this.#publish();
    return replica;
  }

  localize(text: string, ip: string): string {
    return text
      .replaceAll(/\b(?:0\.0\.0\.0|127\.0\.0\.1)\b/g, ip)
      .replaceAll(/\b10\.0\.0\.(\d)\b/g, (_, host: string) => `127.0.0.${Number(host) + 1}`)
      .replaceAll(/\b2380\b/g, String(this.#peerPort))
      .replaceAll(/\b(?:2379|8080)\b/g, String(this.#httpPort))
      .replace(/^dns:/, `dns://${this.#dns.address}/`);
  }

  /** A terminating replica stays in DNS until it has exited. */
  async stop(replica: Replica): Promise<void> {
    replica.child.kill("SIGTERM");
    const end = await replica.child.ended;
    assert.equal(end.code, 0, `${replica.ip} ended with ${JSON.stringify(end)}: ${replica.child.errors}`);
    this.#running.delete(replica);
    this.#publish();
  }

  #publish(): void {
    const running = [...this.#running];
    this.#dns.records.clear();
    for (const name of new Set(running.flatMap(({ workload }) => workload.names)))
      this.#dns.records.set(name, { A: running.filter(({ workload }) => workload.names.includes(name)).map(({ ip }) => ip) });
  }

  async untilResponds({ address, child }: Replica, path: string): Promise<void> {
    let last = { status: 0, body: "" };
    const responds = async (): Promise<boolean> => {
      if (!child.running) throw new Error(`${address} exited: ${child.errors}`);
      last = await request(address, path);
      return last.status === 200;
    };
    await until(responds, () => `${address}${path}: ${last.body}\n${child.lines.join("\n")}`, undefined, 100);
  }

  async untilReady(...replicas: readonly Replica[]): Promise<void> {
    for (const replica of replicas) await this.untilResponds(replica, replica.workload.readinessPath);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.processes.endAll();
    this.#dns.close();
  }
}
