/** The sources of `discover`, and `openReplica` on real sockets and disks. */
import { type DnsServerOptions, freePorts, Processes, startDnsServer, until } from "@quorate/test-support";
import { afterAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { openReplica, type Replica, type ReplicaOptions } from "../../src/index.js";
import { createLookup, findOwnAddress } from "../../src/platform/discovery/discover.js";
import { completed } from "../../src/platform/discovery/dns-complete.js";
import type { Discover } from "../../src/runtime/discovery/options.js";
import { appendCommand, NumberList } from "../sim/deployment/number-list.js";

const processes = new Processes();
const dns = await startDnsServer();
afterAll(() => {
  dns.close();
  return processes.endAll();
});

function lookUp(discover: Discover): Promise<readonly string[] | null> {
  const lookup = createLookup(discover);
  return new Promise((resolve, reject) => lookup((error, addresses) => (error === null ? resolve(addresses) : reject(error))));
}

describe("lookups", () => {
  dns.records.set("both.test", { A: ["127.0.0.2", "127.0.0.3"], AAAA: ["0:0:0:0:0:0:0:1"] });
  dns.records.set("six.test", { AAAA: ["0:0:0:0:0:0:0:1"] });
  const service = (...targets: string[]) => ({ SRV: targets.map((target, index) => ({ target, port: 7000 + index })) });
  dns.records.set("_peer._tcp.app.test", service("both.test", "six.test"));
  dns.records.set("_peer._tcp.partial.test", service("both.test", "missing.test"));

  test.each<[string, Discover, string[]]>([
    ["A records, which take precedence", `dns://${dns.address}/both.test:2380`, ["127.0.0.2:2380", "127.0.0.3:2380"]],
    ["AAAA records", `dns://${dns.address}/six.test:2380`, ["[::1]:2380"]],
    ["SRV records", `dns://${dns.address}/_peer._tcp.app.test`, ["127.0.0.2:7000", "127.0.0.3:7000", "[::1]:7001"]],
    ["the system's resolver", "dns:localhost:2380", ["127.0.0.1:2380"]],
    ["a list", ["one:1", "two:2"], ["one:1", "two:2"]],
    ["a comma-separated string", "one:1, two:2", ["one:1", "two:2"]],
    ["a function", () => Promise.resolve(["one:1"]), ["one:1"]],
  ])("from %s", async (_source, discover, addresses) => {
    expect((await lookUp(discover))?.toSorted()).toEqual(addresses);
  });

  test.each<[string, unknown, string]>([
    ["an unknown name", `dns://${dns.address}/missing.test:2380`, "ENOTFOUND"],
    ["an SRV target without an address", `dns://${dns.address}/_peer._tcp.partial.test`, "ENOTFOUND"],
    ["a function that rejects", () => Promise.reject(new Error("the registry is down")), "the registry is down"],
    ["a function that returns nothing", () => undefined, "must be an array"],
    ["an address without a port", () => ["one"], "host:port"],
    ["too many addresses", () => Array.from({ length: 257 }, (_, index) => `host${index}:1`), "the limit is 256"],
  ])("%s is a failure, not an empty or partial result", async (_what, discover, message) => {
    await expect(lookUp(discover as Discover)).rejects.toThrow(message);
  });

  test("a function that hangs fails after five seconds", async () => {
    vi.useFakeTimers();
    onTestFinished(() => void vi.useRealTimers());
    const result = lookUp(() => new Promise(() => undefined));
    vi.advanceTimersByTime(5000);
    await expect(result).rejects.toThrow("no result within 5000 ms");
  });

  test.each<[unknown, string]>([
    ["", 'use "dns:'],
    ["app-peers", 'use "dns:'],
    [[], 'use "dns:'],
    [7, 'use "dns:'],
    ["dns:app-peers", "append the peer port"],
    ["dns:app-peers:99999", 'use "dns:'],
    ["dns://resolver/app:2380", "give its IP address"],
    [["one:1", "two"], "host:port"],
  ])("%j is rejected at once", (discover, message) => {
    expect(() => createLookup(discover as Discover)).toThrow(message);
  });
});

describe("a DNS server that omits records without saying so", () => {
  const numbers = [1, 2, 3, 4, 5, 6];

  async function startServer(options: DnsServerOptions): Promise<string> {
    const server = await startDnsServer(options);
    onTestFinished(() => server.close());
    server.records.set("four.test", { A: numbers.map((each) => `127.0.0.${each}`) });
    server.records.set("six.test", { AAAA: numbers.map((each) => `fd00:0:0:0:0:0:0:${each}`) });
    server.records.set("node.test", { A: ["127.0.1.1"] });
    server.records.set("_peer._tcp.test", { SRV: numbers.map((port) => ({ target: "node.test", port })) });
    return server.address;
  }

  test.each<[string, DnsServerOptions]>([
    ["over TCP", { udpLimits: [3, 4] }],
    ["with EDNS if TCP fails", { udpLimits: [3, 100], tcp: "closes" }],
    ["with EDNS if TCP hangs", { udpLimits: [3, 100], tcp: "hangs" }],
  ])("gives all records %s", async (_how, options) => {
    const server = await startServer(options);
    const found = await Promise.all(
      ["four.test:1", "six.test:1", "_peer._tcp.test"].map((name) => lookUp(`dns://${server}/${name}`)),
    );
    expect(found).toEqual([
      numbers.map((each) => `127.0.0.${each}:1`),
      numbers.map((each) => `[fd00::${each}]:1`),
      numbers.map((each) => `127.0.1.1:${each}`),
    ]);
  });

  test("a short name is completed from the search domain that the resolver used", async () => {
    const server = await startServer({});
    expect(await completed(["127.0.0.2"], [server], ["missing.test", "node.test", "four.test"], "A")).toHaveLength(6);
    expect(await completed(["127.0.0.9"], [server], ["four.test"], "A")).toEqual(["127.0.0.9"]);
  });

  test("the resolver's result is used if the server cannot be queried", async () => {
    const [closedPort] = await freePorts(1);
    expect(await completed(["127.0.0.2"], [`127.0.0.1:${closedPort}`], ["four.test"], "A")).toEqual(["127.0.0.2"]);
  });
});

describe("openReplica", () => {
  const secret = "a secret that only this test knows";
  const loopback = async (count: number) => (await freePorts(count)).map((port) => `127.0.0.1:${port}`);

  async function open(options: Partial<ReplicaOptions<NumberList>> & { discover: Discover }): Promise<Replica<NumberList>> {
    const defaults = { directory: processes.folder(), segmentBytes: 65_536, electionTimeoutMs: 300, heartbeatIntervalMs: 50 };
    const replica = await openReplica(
      { ...defaults, stateMachine: () => new NumberList(), ...options },
      { log: () => undefined },
    );
    onTestFinished(() => replica.close({ leave: false }));
    return replica;
  }

  test("needs no authentication on loopback", async () => {
    const replica = await open({ discover: await loopback(1), expect: 1 });
    await replica.ready;
    expect(replica.status().ready).toBe(true);
  });

  test("replicas share one address list, each takes a free address, and the data outlives the first replica", async () => {
    const discover = await loopback(2);
    const options = { discover, secret, expect: 2 };
    const [first, second] = await Promise.all([open(options), open(options)]);
    const [one, other] = await Promise.all([first.ready, second.ready]);
    expect(new Set([first.status().address, second.status().address])).toEqual(new Set(discover));
    await one.propose(appendCommand(7));
    await first.close();
    expect(await other.read((list) => [...list.numbers])).toEqual([7]);
  });

  test.each([
    ["another secret", { secret: "a secret that some other cluster uses" }],
    ["no secret", { insecure: true }],
  ])("a replica with %s gets no response, and is not admitted", async (_what, credentials) => {
    const [own = "", foreign = ""] = await loopback(2);
    const node = await (await open({ discover: [own], secret, expect: 1 })).ready;
    const stranger = await open({ discover: [own, foreign], address: foreign, expect: 1, ...credentials });
    await until(
      () => /which may hold data.*secret/.test(stranger.status().reason ?? ""),
      () => `the refusal, not: ${stranger.status().reason}`,
    );
    expect(node.status().members).toHaveLength(1);
  });

  test("closing a replica that is still searching releases its directory and port, and rejects its promises", async () => {
    const options = { discover: await loopback(1), directory: processes.folder(), secret };
    const replica = await open(options);
    await until(
      () => replica.status().address !== null,
      () => "an address",
    );
    expect(await findOwnAddress(options.discover)).toBeNull();
    await Promise.all([replica.close(), replica.close()]);
    await expect(replica.ready).rejects.toThrow("the replica was closed");
    expect(await findOwnAddress(options.discover)).toBe(options.discover[0]);
    await (await open({ ...options, expect: 1 })).ready;
  });
});
