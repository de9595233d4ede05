/** A network namespace in which servers can listen beyond loopback, and relays through which a test reaches them. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { join } from "node:path";
import { type Child, inNamespace, type Processes } from "@quorate/test-support";
import { onTestFinished } from "vitest";

/** For each line of its input, it relays a Unix socket to a TCP address. */
const RELAYS = `
const { connect, createServer } = require("node:net");
require("node:readline").createInterface({ input: process.stdin }).on("line", (line) => {
  const { path, ...target } = JSON.parse(line);
  createServer((outer) => {
    const inner = connect(target).on("error", () => outer.destroy());
    outer.on("error", () => inner.destroy()).pipe(inner).pipe(outer);
  }).listen(path, () => console.log(path));
});
console.log("ready");
`;

export interface Namespace {
  /** Runs Node.js in the namespace. */
  node(name: string, args: readonly string[], environment?: Readonly<Record<string, string>>): Child;
  /** Resolves with a port of 127.0.0.1 that leads to this address in the namespace. */
  relay(host: string, port: number): Promise<number>;
}

export async function openNamespace(processes: Processes): Promise<Namespace> {
  const [program = "", ...words] = inNamespace([process.execPath, "-e", RELAYS]);
  const holder = processes.start("namespace", program, words);
  await holder.waitForLine((line) => line === "ready", "that it is ready");
  const enter = [`--target=${holder.pid}`, "--user", "--net", "--preserve-credentials", process.execPath];
  return {
    node: (name, args, environment) => processes.start(name, "nsenter", [...enter, ...args], environment),
    async relay(host, port) {
      const path = join(processes.folder(), "relay");
      holder.send(JSON.stringify({ path, host, port }));
      await holder.waitForLine((line) => line === path, "that it relays");
      const server = createServer((outer) => {
        const inner = connect(path).on("error", () => outer.destroy());
        outer.on("error", () => inner.destroy());
        outer.pipe(inner).pipe(outer);
      });
      onTestFinished(() => void server.close());
      await once(server.listen(0, "127.0.0.1"), "listening");
      return (server.address() as AddressInfo).port;
    },
  };
}
