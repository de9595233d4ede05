/** A cluster of real Quorate or etcd servers with default settings, each in its own network namespace. */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { type Child, CLI, etcdArguments, type Processes, until } from "@quorate/test-support";
import type { Etcd3 } from "etcd3";
import { connect } from "../e2e/etcd.js";
import type { Network } from "./network.js";

const CLIENT_PORT = 2379;
const PEER_PORT = 2380;

export type Kind = "quorate" | "etcd";

export class Cluster {
  readonly names: readonly string[];
  readonly #network: Network;
  readonly #children: readonly Child[];
  readonly #clients: readonly Etcd3[];

  constructor(kind: Kind, network: Network, processes: Processes) {
    this.names = network.hosts;
    this.#network = network;
    const folder = processes.folderOnDisk();
    this.#children = this.names.map((name) => {
      mkdirSync(join(folder, name));
      const [command = "", ...words] = network.on(name, this.#commandLine(kind, name, join(folder, name, "data")));
      return processes.start(name, command, words);
    });
    this.#clients = this.endpoints.map((endpoint) => connect([endpoint], 1000));
  }

  get endpoints(): readonly string[] {
    return this.names.map((name) => this.endpoint(name));
  }

  endpoint(name: string): string {
    return `${this.#network.addressOf(name)}:${CLIENT_PORT}`;
  }

  #commandLine(kind: Kind, name: string, data: string): readonly string[] {
    const peer = (other: string): string => `${this.#network.addressOf(other)}:${PEER_PORT}`;
    const client = `http://${this.endpoint(name)}`;
    if (kind === "quorate") {
      const cluster = this.names.map((other) => `${other}=${peer(other)}`).join(",");
      const flags = ["--cluster", cluster, "--data", data, "--client-listen", this.endpoint(name)];
      return [process.execPath, CLI, "serve", "--name", name, ...flags];
    }
    const peerUrls = Object.fromEntries(this.names.map((other) => [other, `http://${peer(other)}`]));
    return ["etcd", ...etcdArguments({ name, directory: data, clientUrl: client, peerUrls }), "--logger", "zap"];
  }

  /** Throws when a server has ended by itself. */
  checkAlive(): void {
    for (const child of this.#children)
      if (!child.running) throw new Error(`${child.name} ended (${JSON.stringify(child.end)}): ${child.errors.slice(-2000)}`);
  }

  /** The one that all servers name. */
  async leader(): Promise<string> {
    let leader: string | undefined;
    await until(
      async () => {
        this.checkAlive();
        const reported = await Promise.all(this.#clients.map(async (client) => await statusOf(client)));
        const [first] = reported;
        if (first == null || reported.some((each) => each?.leader !== first.leader)) return false;
        leader = this.names[reported.findIndex((each) => each?.member === first.leader)];
        return leader !== undefined;
      },
      () => "a leader that all servers know",
      120_000,
      100,
    );
    return leader ?? "";
  }

  close(): void {
    for (const client of this.#clients) client.close();
  }
}

async function statusOf(client: Etcd3): Promise<{ readonly member: string; readonly leader: string } | null> {
  try {
    const { header, leader } = await client.maintenance.status();
    return { member: header.member_id, leader };
  } catch {
    return null;
  }
}
