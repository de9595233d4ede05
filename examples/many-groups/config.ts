/**
 * The hosts a to e bootstrap the cluster on one machine, and any later letter joins it.
 *
 *   DATA                   the parent of each host's data directory (./data/shops)
 *   PEER_PORT, HTTP_PORT   the ports of host a (7400 and 7500). Each following letter uses the next ones
 *   HOSTS                  the hosts that bootstrap the cluster (abcde)
 *   RELEASE                1, held or 2: see shop.ts
 */
import { join } from "node:path";

const { DATA = join("data", "shops"), PEER_PORT = 7400, HTTP_PORT = 7500, HOSTS = "abcde" } = process.env;
export const INITIAL_HOSTS = Array.from(HOSTS);

export const [id = "a"] = process.argv.slice(2);
if (!/^[a-z]$/.test(id)) throw new Error(`the host's name is ${id}: it must be one letter from a to z`);

const offsetOf = (name: string): number => name.charCodeAt(0) - "a".charCodeAt(0);
const addressOf = (name: string): string => `127.0.0.1:${Number(PEER_PORT) + offsetOf(name)}`;
export const httpOf = (name: string) => ({ host: "127.0.0.1", port: Number(HTTP_PORT) + offsetOf(name) });

export const hostOptions = {
  id,
  address: addressOf(id),
  directory: join(DATA, id),
  cluster: INITIAL_HOSTS.map((name) => ({ name, address: addressOf(name) })),
  join: !INITIAL_HOSTS.includes(id),
};
