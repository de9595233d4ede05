/** A three-member cluster of Quorate or etcd processes that can be restarted one member at a time. */
import { type Processes, pause, present, until } from "@quorate/test-support";
import { connect, StoreError } from "quorate";
import { Servers } from "../e2e/servers.js";
import { Cluster as EtcdCluster } from "../migration/cluster.js";
import type { Restart } from "./faults.js";

interface Member {
  readonly endpoint: string;
  start(): void;
  stop(signal: Restart["signal"]): Promise<unknown>;
  isRunning(): boolean;
}

export class Cluster {
  readonly #members: readonly Member[];
  #restarts: Promise<unknown> = Promise.resolve();

  private constructor(members: readonly Member[]) {
    this.#members = members;
  }

  /** Starts Quorate, or etcd if its program is given. */
  static async start(processes: Processes, etcd: string | undefined): Promise<Cluster> {
    const members = await (etcd === undefined ? quorateMembers(processes) : etcdMembers(processes, etcd));
    for (const member of members) member.start();
    await Promise.all(members.map(untilServing));
    return new Cluster(members);
  }

  get endpoints(): readonly string[] {
    return this.#members.map(({ endpoint }) => endpoint);
  }

  /** The endpoints of members whose process has exited. */
  get down(): readonly string[] {
    return this.#members.filter((member) => !member.isRunning()).map(({ endpoint }) => endpoint);
  }

  /** Restarts are queued, because concurrent seeds share the cluster and may pick the same member. */
  restart(index: number, signal: Restart["signal"], downtimeMs: number): Promise<void> {
    const member = present(this.#members[index % this.#members.length], "member");
    const restarted = this.#restarts.then(async () => {
      if (!member.isRunning()) throw new Error(`the member at ${member.endpoint} exited by itself`);
      void member.stop(signal);
      await until(
        () => !member.isRunning(),
        () => `the member at ${member.endpoint} to exit on ${signal}`,
      );
      await pause(downtimeMs);
      member.start();
      await untilServing(member);
    });
    this.#restarts = restarted.catch(() => undefined);
    return restarted;
  }
}

async function untilServing({ endpoint }: Member): Promise<void> {
  let failure = "";
  const isServing = async (): Promise<boolean> => {
    // A new client for each attempt has no reconnect backoff to wait out.
    await using store = connect({ endpoints: endpoint });
    try {
      return (await store.revision({ timeoutMs: 1000 })) > 0;
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      failure = error.message;
      return false;
    }
  };
  await until(isServing, () => `the member at ${endpoint} to serve reads: ${failure}`);
}

async function quorateMembers(processes: Processes): Promise<Member[]> {
  const servers = await Servers.make(processes, { words: ["--segment-bytes", String(8 * 1024 * 1024)] });
  return servers.names.map((name) => ({
    endpoint: servers.endpoint(name),
    start: () => servers.start(name),
    stop: (signal) => (signal === "SIGKILL" ? servers.kill(name) : servers.stop(name)),
    isRunning: () => servers.isRunning(name),
  }));
}

async function etcdMembers(processes: Processes, program: string): Promise<Member[]> {
  const cluster = await EtcdCluster.plan(processes, 3);
  return cluster.members.map((member) => ({
    endpoint: new URL(member.clientUrl).host,
    start: () => cluster.launch([program], member),
    stop: (signal) => cluster.kill(member, signal),
    isRunning: () => cluster.children.get(member)?.running === true,
  }));
}
