/**
 * By default, the hosts a to e bootstrap the cluster on one machine, and any later letter joins it.
 *
 *   DATA                   the parent of each host's data directory (./data/shops)
 *   PEER_PORT, HTTP_PORT   the ports of host a (7400 and 7500). Each following letter uses the next ones
 *   HOSTS                  the hosts that bootstrap the cluster: letters (abcde), or with PEER_DOMAIN, names separated by commas
 *   RELEASE                1, held or 2: see shop.ts
 *
 * With PEER_DOMAIN, each host has its own machine or pod, at NAME.PEER_DOMAIN, and needs ZONE and SECRET. See hosts.yaml.
 */
import { join } from "node:path";

const {
  DATA = join("data", "shops"),
  PEER_PORT = 7400,
  HTTP_PORT = 7500,
  HOSTS = "abcde",
  PEER_DOMAIN,
  ZONE,
  SECRET,
} = process.env;
const isLocal = PEER_DOMAIN === undefined;
export const INITIAL_HOSTS = HOSTS.split(isLocal ? "" : ",");

export const [id = "a"] = process.argv.slice(2);
if (isLocal && !/^[a-z]$/.test(id)) throw new Error(`the host's name is ${id}: it must be one letter from a to z`);
if (!isLocal && !ZONE) throw new Error("ZONE is not set: set it to this host's failure domain");

const offsetOf = (name: string): number => (isLocal ? name.charCodeAt(0) - "a".charCodeAt(0) : 0);
const addressOf = (name: string): string =>
  `${isLocal ? "127.0.0.1" : `${name}.${PEER_DOMAIN}`}:${Number(PEER_PORT) + offsetOf(name)}`;
export const httpOf = (name: string) => ({ host: isLocal ? "127.0.0.1" : "0.0.0.0", port: Number(HTTP_PORT) + offsetOf(name) });

export const hostOptions = {
  id,
  address: addressOf(id),
  directory: join(DATA, id),
  cluster: INITIAL_HOSTS.map((name) => ({ name, address: addressOf(name) })),
  join: !INITIAL_HOSTS.includes(id),
  placement: { replicas: 3, zone: ZONE },
  // A pod can start before its own name resolves.
  ...(!isLocal && { listenAddress: `0.0.0.0:${PEER_PORT}`, secret: SECRET }),
};
