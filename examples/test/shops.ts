/** The hosts of the objects example, and requests to them. */
import { fileURLToPath } from "node:url";
import { freePorts, ProcessCluster, Processes, until } from "@quorate/test-support";
import { onTestFinished } from "vitest";

const NAMES = Array.from("abcdef");

export async function setUpShops(HOSTS = "abcde") {
  const processes = new Processes();
  onTestFinished(() => processes.endAll());
  // The example gives its hosts consecutive ports.
  const [peerPort = 0] = await freePorts(2 * NAMES.length);
  const httpPort = peerPort + NAMES.length;
  const addressesAt = (index: number) => ({ peer: `127.0.0.1:${peerPort + index}`, client: `127.0.0.1:${httpPort + index}` });
  const cluster = new ProcessCluster(processes, new Map(NAMES.map((name, index) => [name, addressesAt(index)])));
  const env = { HOSTS, DATA: cluster.folder, PEER_PORT: String(peerPort), HTTP_PORT: String(httpPort) };
  const urlOf = (name: string, path: string): string => `http://${cluster.endpoint(name)}${path}`;
  /** Resolves with the status and the body, or with "failed". */
  const call = (name: string, method: string, path: string, key?: string): Promise<string> =>
    fetch(urlOf(name, path), { method, headers: key === undefined ? {} : { "idempotency-key": key } })
      .then(async (response) => `${response.status} ${(await response.text()).trim()}`)
      .catch(() => "failed");
  return {
    processes,
    cluster,
    urlOf,
    call,
    run(program: string, name = "a", RELEASE = "1") {
      const path = fileURLToPath(new URL(`../dist/objects/${program}.js`, import.meta.url));
      return cluster.spawn(name, [process.execPath, path, name], { ...env, RELEASE });
    },
    ready: (name: string) =>
      until(
        async () => (await call(name, "GET", "/ready")) === "200 ready",
        () => `${name} to be ready`,
        60_000,
        100,
      ),
  };
}
