/** A three-member cluster of Quorate or etcd processes that can be restarted one member at a time. */
import { onLoopback, ProcessCluster, type Processes, pause, present, until } from "@quorate/test-support";
import { connect, StoreError } from "quorate";
import type { Restart } from "./faults.js";

export class Cluster extends ProcessCluster {
  #etcd: string | undefined;
  #restarts: Promise<unknown> = Promise.resolve();

  /** Starts Quorate, or etcd if its program is given. */
  static async start(processes: Processes, etcd: string | undefined): Promise<Cluster> {
    const cluster = new Cluster(processes, await onLoopback(["a", "b", "c"]));
    cluster.#etcd = etcd;
    await Promise.all(cluster.names.map((name) => cluster.#start(name)));
    return cluster;
  }

  /** The endpoints of members whose process has exited. */
  get down(): readonly string[] {
    return this.names.filter((name) => !this.isRunning(name)).map((name) => this.endpoint(name));
  }

  /** Restarts are queued, because concurrent seeds share the cluster and may pick the same member. */
  restart(index: number, signal: Restart["signal"], downtimeMs: number): Promise<void> {
    const name = present(this.names[index % this.names.length], "member");
    const restarted = this.#restarts.then(async () => {
      if (!this.isRunning(name)) throw new Error(`the member at ${this.endpoint(name)} exited by itself`);
      void this.kill(name, signal);
      await until(
        () => !this.isRunning(name),
        () => `the member at ${this.endpoint(name)} to exit on ${signal}`,
      );
      await pause(downtimeMs);
      await this.#start(name);
    });
    this.#restarts = restarted.catch(() => undefined);
    return restarted;
  }

  #start(name: string): Promise<void> {
    const serve = [...this.serveCommand(name), "--segment-bytes", String(8 * 1024 * 1024)];
    this.spawn(name, this.#etcd === undefined ? serve : this.etcdCommand(name, this.#etcd));
    return untilServing(this.endpoint(name));
  }
}

async function untilServing(endpoint: string): Promise<void> {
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
