/** Implements the `discover` option for Node.js: DNS lookups, lists and functions, and recognizing this machine's own address. */
import { Resolver } from "node:dns/promises";
import { isIP } from "node:net";
import { hostname, networkInterfaces } from "node:os";
import { invalidOption, invalidValue, shown } from "../../runtime/api/given-options.js";
import { checkAddress } from "../../runtime/api/options.js";
import { checkReachable } from "../../runtime/api/reachable-address.js";
import type { Lookup } from "../../runtime/discovery/neighbors.js";
import { MAX_ADDRESSES } from "../../runtime/discovery/neighbors.js";
import { type Discover, MAX_NAME_PREFIX_BYTES } from "../../runtime/discovery/options.js";
import type { ReplicaPorts } from "../../runtime/discovery/replica-host.js";
import { asError } from "../../runtime/task.js";
import { formatAddress, isLocalhost, parseAddress } from "../tcp/address.js";
import { checkListening } from "../tcp/listener.js";
import { resolveName } from "../tcp/names.js";
import { completed, searchedNames } from "./dns-complete.js";

const LOOKUP_TIMEOUT_MS = 5000;
const DNS_OPTIONS = { timeout: 1000, tries: 2 };
const FORMS = '"dns:app-peers:2380", "dns:_peer._tcp.app.example" for SRV records, a list of host:port addresses, or a function';

/** As in gRPC's name syntax, `dns://10.0.0.2:53/name` names the DNS server to ask. */
const DNS_TARGET = /^dns:(?:\/\/(?<server>[^/]*)\/)?(?<name>[\w.-]+)(?::(?<port>\d{1,5}))?$/;

/** Throws a RaftError if `discover` is invalid. */
export function createLookup(discover: Discover): ReplicaPorts["lookup"] {
  const source = sourceOf(discover);
  return (done) => {
    let isOver = false;
    const finish: typeof done = (error, addresses) => {
      clearTimeout(timer);
      if (!isOver) done(error, addresses);
      isOver = true;
    };
    const timer = setTimeout(
      () => finish(new Error(`no result within ${LOOKUP_TIMEOUT_MS} ms`), null),
      LOOKUP_TIMEOUT_MS,
    ).unref();
    Promise.resolve()
      .then(source)
      .then((addresses) => checkAddresses(addresses, "the result"))
      .then(
        (addresses) => finish(null, addresses),
        (error: unknown) => finish(asError(error), null),
      );
  };
}

function sourceOf(discover: Discover): () => PromiseLike<readonly string[]> | readonly string[] {
  if (typeof discover === "function") return discover;
  if (typeof discover === "string" && discover.startsWith("dns:")) return dnsSource(discover);
  const listed: unknown = typeof discover === "string" ? discover.split(",").map((address) => address.trim()) : discover;
  if (!Array.isArray(listed) || listed.length === 0 || (listed.length === 1 && parseAddress(String(listed[0])) === null))
    throw invalidValue("discover", discover, `use ${FORMS}`);
  const addresses = checkAddresses(listed, "discover");
  if (typeof discover === "string" && addresses.length === 1 && isIP(parseAddress(discover)?.host ?? "") === 0)
    throw invalidOption(
      "discover",
      discover,
      `is ${shown(discover)}, which is one address: to use all addresses of that name, write "dns:${discover}"`,
    );
  return () => addresses;
}

function checkAddresses(addresses: unknown, what: string): readonly string[] {
  if (!Array.isArray(addresses)) throw invalidValue(what, addresses, "it must be an array of host:port addresses");
  if (addresses.length > MAX_ADDRESSES)
    throw invalidOption(what, addresses, `has ${addresses.length} addresses, and the limit is ${MAX_ADDRESSES}`);
  const copy = [...(addresses as readonly string[])];
  for (const address of copy) {
    checkAddress(what, address, ": an address");
    checkReachable(what, address, ": an address");
  }
  return copy;
}

function dnsSource(target: string): () => Promise<readonly string[]> {
  const { server = "", name, port } = DNS_TARGET.exec(target)?.groups ?? {};
  if (name === undefined || (port !== undefined && parseAddress(`${name}:${port}`) === null))
    throw invalidValue("discover", target, `use ${FORMS}`);
  if (port === undefined && !name.startsWith("_"))
    throw invalidOption(
      "discover",
      target,
      `is ${shown(target)}, which has no port: append the peer port, as in "${target}:2380"`,
    );
  const resolver = new Resolver(DNS_OPTIONS);
  try {
    if (server !== "") resolver.setServers([server]);
  } catch {
    throw invalidOption(
      "discover",
      server,
      `names the DNS server ${shown(server)}: give its IP address, as in "dns://10.0.0.2:53/${name}"`,
    );
  }
  const withPort = (hosts: readonly string[], port: number): readonly string[] =>
    hosts.map((host) => formatAddress({ host, port }));
  if (port !== undefined)
    return async () =>
      withPort(await (server === "" ? allSystemHosts(resolver, name) : allQueriedHosts(resolver, name)), Number(port));
  return async () => {
    const records = (await resolver.resolveSrv(name)).map((record) => `${record.name}:${record.port}`);
    const targets = await completed(records, resolver.getServers(), [name], "SRV");
    // Target names are kept where peers can resolve them too, because certificates list names rather than IP addresses.
    if (server === "") return targets;
    const resolved = checkAddresses(targets, "the result").flatMap((target) => parseAddress(target) ?? []);
    return (await Promise.all(resolved.map(async ({ host, port }) => withPort(await queriedHosts(resolver, host), port)))).flat();
  };
}

/** Only the system's resolver applies search domains and the hosts file, which short names such as "app-peers" need. */
async function allSystemHosts(resolver: Resolver, name: string): Promise<readonly string[]> {
  const hosts = await systemHosts(name);
  if (isIP(name) !== 0 || isLocalhost(name)) return hosts;
  return completed(hosts, resolver.getServers(), await searchedNames(name), typeOf(hosts));
}

async function allQueriedHosts(resolver: Resolver, name: string): Promise<readonly string[]> {
  const hosts = await queriedHosts(resolver, name);
  return completed(hosts, resolver.getServers(), [name], typeOf(hosts));
}

function typeOf([host = ""]: readonly string[]): "A" | "AAAA" {
  return isIP(host) === 6 ? "AAAA" : "A";
}

/**
 * Both functions use IPv6 only if there is no IPv4 address. A dual-stack replica listens on one of its addresses, and the other
 * one would look like an unreachable replica.
 */
async function systemHosts(name: string): Promise<readonly string[]> {
  const found = await resolveName(name);
  const family = found.some((each) => each.family === 4) ? 4 : 6;
  return found.filter((each) => each.family === family).map(({ address }) => address);
}

function queriedHosts(resolver: Resolver, name: string): Promise<readonly string[]> {
  return resolver.resolve4(name).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== "ENODATA") throw error;
    return resolver.resolve6(name);
  });
}

/**
 * Finds the first address that belongs to this machine and is free, so that several replicas on one machine can share a list.
 * With `listenAddress`, only an address with that port qualifies.
 */
export async function findOwnAddress(addresses: readonly string[], listenAddress?: string): Promise<string | null> {
  const local = new Set(Object.values(networkInterfaces()).flatMap((each) => each?.map(({ address }) => address) ?? []));
  const listenPort = listenAddress === undefined ? undefined : parseAddress(listenAddress)?.port;
  for (const address of addresses) {
    const target = parseAddress(address);
    if (target === null || (listenPort !== undefined && listenPort !== target.port)) continue;
    const hosts = isIP(target.host) === 0 ? await systemHosts(target.host).catch(() => []) : [target.host];
    if (!hosts.some((host) => local.has(host) || host.startsWith("127."))) continue;
    if ((await new Promise((resolve) => checkListening(target, resolve))) === null) return address;
  }
  return null;
}

/** The first label of the host name, which identifies a container or pod in logs. */
export function defaultReplicaName(): string {
  const [label = ""] = hostname().split(".");
  return label.replaceAll(/[^\w-]/g, "").slice(0, MAX_NAME_PREFIX_BYTES) || "replica";
}

const LOOKUP_ATTEMPTS = 3;
const RETRY_DELAY_MS = 1000;

/** For a decision that cannot be revised. It retries a failed lookup, and reports the last failure. */
export function retryingLookup(lookup: Lookup, onFailure: (error: Error) => void): Lookup {
  return (done) => {
    // Nothing else may be keeping the process alive yet.
    const keepAlive = setInterval(() => undefined, RETRY_DELAY_MS);
    const attempt = (count: number): void =>
      lookup((error, addresses) => {
        if (error !== null && count < LOOKUP_ATTEMPTS) return void setTimeout(attempt, RETRY_DELAY_MS, count + 1);
        clearInterval(keepAlive);
        if (error !== null) onFailure(error);
        done(error, addresses);
      });
    attempt(1);
  };
}
