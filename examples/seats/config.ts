/**
 * The service's configuration. The defaults run the members a, b and c on one machine.
 *
 *   DATA            the parent of each member's data directory (./data). For member a, run quorate with --data data/a
 *   CLUSTER         the initial members, as in a=10.0.0.1:7400,b=10.0.0.2:7400,c=10.0.0.3:7400
 *   CLUSTER_TOKEN   the token of a restored or recovered cluster
 *   JOIN            1 on a member that is added later, and on all members after a restore
 *   ADDRESS         this member's peer address, if CLUSTER does not list it
 *   SECRET          authenticates the members to each other. Required beyond loopback: openssl rand -hex 32
 *   HOST, PORT      where to serve HTTP
 *   MAX_PENDING     how many commands may wait on this member. Leave it unset: a low limit serves fewer customers in a spike
 *
 * PEER_PORTS and HTTP_PORTS each replace the three default ports.
 */
import { join } from "node:path";

const { DATA = "data", CLUSTER, CLUSTER_TOKEN, JOIN, ADDRESS, SECRET, HOST = "127.0.0.1", PORT, MAX_PENDING } = process.env;
const { PEER_PORTS = "7400,7401,7402", HTTP_PORTS = "7500,7501,7502" } = process.env;
const NAMES = ["a", "b", "c"];

export const [id = "a", release = "1"] = process.argv.slice(2);
export const mailFile = join(DATA, "mail.jsonl");
export const http = { host: HOST, port: Number(PORT ?? HTTP_PORTS.split(",")[NAMES.indexOf(id)] ?? 0) };

function parseMember(text: string): { name: string; address: string } {
  const [name = "", address = ""] = text.split("=");
  return { name, address };
}

const local = NAMES.map((name, index) => ({ name, address: `127.0.0.1:${PEER_PORTS.split(",")[index]}` }));

export const nodeOptions = {
  id,
  directory: join(DATA, id),
  cluster: CLUSTER?.split(",").map(parseMember) ?? local,
  join: JOIN === "1" || JOIN === "true",
  ...(ADDRESS && { address: ADDRESS }),
  ...(CLUSTER_TOKEN && { clusterToken: CLUSTER_TOKEN }),
  ...(SECRET !== undefined && { secret: SECRET }),
  ...(MAX_PENDING && { maxPendingProposals: Number(MAX_PENDING) }),
};
