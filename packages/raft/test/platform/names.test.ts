/** Host names with a slow or failing resolver. `dns.lookup` is faked, and returns only loopback addresses. */
import dns from "node:dns";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { Worker } from "node:worker_threads";
import { CertificateFolder } from "@quorate/test-support";
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { createLookup } from "../../src/platform/discovery/discover.js";
import { NameResolver } from "../../src/platform/tcp/names.js";
import { serverNameOf } from "../../src/platform/tls/server-identity.js";
import { Endpoint, helloOf } from "./tcp-world.js";

/** A name without addresses fails. */
const zone = new Map<string, { readonly ms: number; readonly addresses?: readonly string[] }>();
const inFlight: string[] = [];

beforeEach(() => {
  zone.clear();
  inFlight.length = 0;
  const real = dns.lookup as (...all: unknown[]) => void;
  const fake = (host: string, ...rest: unknown[]): void => {
    if (host.startsWith("127.")) return real(host, ...rest);
    const done = rest.at(-1) as (error: Error | null, records: unknown) => void;
    const { ms = 0, addresses } = zone.get(host) ?? {};
    inFlight.push(host);
    setTimeout(() => {
      inFlight.splice(inFlight.indexOf(host), 1);
      done(
        addresses === undefined ? new Error("not found") : null,
        addresses?.map((address) => ({ address, family: 4 })),
      );
    }, ms);
  };
  vi.spyOn(dns, "lookup").mockImplementation(fake);
});
afterEach(() => {
  vi.restoreAllMocks();
  vi.useRealTimers();
});

describe("lookups", () => {
  let resolver: NameResolver;
  beforeEach(() => {
    vi.useFakeTimers();
    resolver = new NameResolver();
  });

  /** Returns the address or the error that a caller has after `ms`. */
  async function resultAfter(host: string, ms: number): Promise<string | undefined> {
    let result: string | undefined;
    resolver.resolve(host, 1000).then(
      ([first]) => (result = first?.address),
      (error: Error) => (result = error.message),
    );
    await vi.advanceTimersByTimeAsync(ms);
    return result;
  }

  test("retries share one lookup, and use its late answer until it expires", async () => {
    zone.set("a", { ms: 5000, addresses: ["127.0.0.1"] });
    for (let retry = 0; retry < 4; retry += 1)
      expect(await resultAfter("a", 1000)).toBe("the DNS lookup of a did not finish within 1000 ms");
    expect(inFlight).toEqual(["a"]);
    await vi.advanceTimersByTimeAsync(2000);
    expect(await resultAfter("a", 500)).toBe("127.0.0.1");
    await vi.advanceTimersByTimeAsync(35_000);
    expect(await resultAfter("a", 1000)).toContain("did not finish");
  });

  test.each([1, 5000])("a move or a removal is seen at once, after a lookup of %i ms", async (ms) => {
    for (const addresses of [["127.0.0.2"], undefined]) {
      zone.set("a", { ms, addresses: ["127.0.0.1"] });
      await resultAfter("a", ms);
      zone.set("a", { ms: 1, ...(addresses && { addresses }) });
      expect(await resultAfter("a", 1)).toBe(addresses?.[0] ?? "not found");
    }
  });

  test("failed names take turns in one slot, which other names bypass", async () => {
    for (const host of "abc") {
      await resultAfter(host, 1);
      zone.set(host, { ms: 10_000 });
    }
    zone.set("healthy", { ms: 1, addresses: ["127.0.0.1"] });
    for (const expected of "abca") {
      for (const host of "abc") await resultAfter(host, 0);
      expect(await resultAfter("healthy", 1)).toBe("127.0.0.1");
      expect(inFlight).toEqual([expected]);
      await vi.advanceTimersByTimeAsync(10_000);
      // Every caller has given up, so no lookup may keep the process alive.
      expect(inFlight).toEqual([]);
    }
  });

  test("only 1,024 failures are remembered", async () => {
    const failures = Promise.allSettled(Array.from({ length: 1025 }, (_, index) => resolver.resolve(`n${index}`, 1000)));
    vi.advanceTimersByTime(1);
    await failures;
    for (const host of ["n2", "n1", "n0"]) {
      zone.set(host, { ms: 100 });
      await resultAfter(host, 0);
    }
    expect(inFlight).toEqual(["n2", "n0"]);
  });

  test("discovery uses an answer that came after its timeout", async () => {
    zone.set("localhost", { ms: 5100, addresses: ["127.0.0.1"] });
    const lookup = createLookup("dns:localhost:7000");
    const results: unknown[] = [];
    for (let round = 0; round < 2; round += 1) {
      lookup((_error, addresses) => results.push(addresses));
      await vi.advanceTimersByTimeAsync(6000);
    }
    expect(results).toEqual([null, ["127.0.0.1:7000"]]);
  });
});

describe("links", () => {
  async function start(name: string, options: ConstructorParameters<typeof Endpoint>[1] = {}): Promise<Endpoint> {
    const endpoint = new Endpoint(helloOf(name), options);
    onTestFinished(() => endpoint.close());
    return await endpoint.start();
  }

  // Other systems have only 127.0.0.1.
  test.runIf(process.platform === "linux")("get past a first address that leads to another process", async () => {
    const [a, other] = [await start("a"), await start("c")];
    const port = other.transport.port ?? 0;
    await start("b", { listen: { host: "127.0.0.2", port } });
    zone.set("two.test", { ms: 0, addresses: ["127.0.0.1", "127.0.0.2"] });
    a.transport.setPeers([{ name: "b", address: `two.test:${port}` }]);
    await a.connected("b");
    expect(a.closings[0]?.reason).toContain("it identifies itself as c");
  });

  test.runIf(process.platform === "linux")("get past addresses that drop connection attempts", async () => {
    const [a, b] = [await start("a", { connectTimeoutMs: 100 }), await start("b")];
    const silent = { host: "127.0.0.2", port: b.transport.port ?? 0, backlog: 1 };
    // Linux drops further attempts once the backlog of a listener that never accepts is full.
    const code = `require("node:net").createServer().listen(${JSON.stringify(silent)}, () => {
      require("node:worker_threads").parentPort.postMessage(null);
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
    });`;
    const worker = new Worker(code, { eval: true });
    onTestFinished(async () => {
      await worker.terminate();
    });
    await once(worker, "message");
    for (let count = 0; count < 2; count += 1) {
      const socket = connect(silent);
      onTestFinished(() => void socket.destroy());
      await once(socket, "connect");
    }
    zone.set("firewalled.test", { ms: 0, addresses: [silent.host, "127.0.0.1"] });
    a.transport.setPeers([
      { name: "b", address: `firewalled.test:${silent.port}` },
      { name: "c", address: `${silent.host}:${silent.port}` },
    ]);
    await a.connected("b");
    const failure = () => a.closings.find(({ link }) => link === "c main")?.reason;
    await a.until("a failure", () => failure() !== undefined);
    expect(failure()).toBe("it did not respond within 100 ms");
  });

  test.each(["secret", "certificate"])("send the TLS server name with a %s", async (kind) => {
    const folder = new CertificateFolder();
    const proxy = createServer().listen(0, "127.0.0.1");
    onTestFinished(() => {
      folder.remove();
      proxy.close();
    });
    await once(proxy, "listening");
    const a = await start(
      "a",
      kind === "secret" ? { secret: "0123456789abcdef".repeat(4) } : { tls: folder.authority("ca").issue("a") },
    );
    zone.set("b.raft.test", { ms: 0, addresses: ["127.0.0.1"] });
    a.transport.setPeers([{ name: "b", address: `b.raft.test:${(proxy.address() as AddressInfo).port}` }]);
    const clientHello = await new Promise((resolve) =>
      proxy.on("connection", (socket: Socket) => socket.on("error", resolve).on("data", resolve)),
    );
    expect(String(clientHello)).toContain("b.raft.test");
  });

  test("a server name is never an IP address, and has no trailing dot", () => {
    expect(["127.0.0.1", "::1", "b.test."].map(serverNameOf)).toEqual([{}, {}, { servername: "b.test" }]);
  });
});
