/**
 * Debian and Ubuntu map a machine's own name to 127.0.1.1 in the hosts file. A node whose address has that name then listens on
 * loopback, while its peers resolve the same name to the machine's real address.
 *
 * The same setup is deliberate when a whole cluster runs on one machine, and such a cluster must not be exposed. The node therefore
 * listens on the machine's other addresses only once it has a peer that is not on loopback, and only if exposure.ts allows that.
 * Otherwise it refuses such a peer.
 */
import { isIP } from "node:net";
import { networkInterfaces } from "node:os";
import { isEveryAddress } from "../../runtime/api/reachable-address.js";
import { isLocalhost, isLoopback, parseAddress } from "./address.js";
import { resolveName } from "./names.js";

/** Whether listening on `host` has bound a loopback address, although the host does not ask for one. */
export function isLoopbackByName(host: string, boundIp: string): boolean {
  return isIP(host) === 0 && !isLocalhost(host) && isLoopback(boundIp);
}

/** A name that does not resolve is not remote, because a typo or a failed lookup must not expose a cluster on one machine. */
export async function locate(address: string, timeoutMs?: number): Promise<"local" | "remote" | "unresolved"> {
  const target = parseAddress(address);
  if (target === null || isEveryAddress(address)) return "local";
  const [found] = await resolveName(target.host, timeoutMs).catch(() => []);
  if (found === undefined) return "unresolved";
  return isLoopback(found.address) ? "local" : "remote";
}

export async function firstRemote(addresses: readonly string[], timeoutMs: number): Promise<string | undefined> {
  const locations = await Promise.all(addresses.map((address) => locate(address, timeoutMs)));
  return addresses[locations.indexOf("remote")];
}

/** Link-local IPv6 addresses are left out, because a name does not resolve to them. */
export function externalAddresses(): readonly string[] {
  const all = Object.values(networkInterfaces()).flatMap((each) => each ?? []);
  return [...new Set(all.filter(({ internal, scopeid }) => !internal && !scopeid).map(({ address }) => address))];
}
