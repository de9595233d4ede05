/** A cluster of real Quorate or etcd servers with default timeouts, each in its own network namespace. */
import { ProcessCluster, type Processes, until } from "@quorate/test-support";
import type { Etcd3 } from "etcd3";
import { connect } from "../e2e/etcd.js";
import type { Network } from "./network.js";

const CLIENT_PORT = 2379;
const PEER_PORT = 2380;
/** Only this test can reach the namespaces, and its clients must treat Quorate and etcd alike. */
const VARIABLES = { QUORATE_SECRET: "0123456789abcdef".repeat(4), QUORATE_INSECURE_CLIENTS: "true" };

export type Kind = "quorate" | "etcd";

export class Cluster extends ProcessCluster {
  readonly #clients: readonly Etcd3[];

  constructor(kind: Kind, network: Network, processes: Processes) {
    const addressesAt = (host: string) => ({ peer: `${host}:${PEER_PORT}`, client: `${host}:${CLIENT_PORT}` });
    super(processes, new Map(network.hosts.map((name) => [name, addressesAt(network.addressOf(name))])));
    for (const name of this.names) {
      const command = kind === "quorate" ? this.serveCommand(name) : [...this.etcdCommand(name), "--logger", "zap"];
      this.spawn(name, network.on(name, command), VARIABLES);
    }
    this.#clients = this.endpoints.map((endpoint) => connect([endpoint], 1000));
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
