/** Sends each message in an HTTP POST. Messages are one-way, so the response to an RPC is a POST in the other direction. */
import { once } from "node:events";
import { Agent, createServer, request } from "node:http";
import type { Envelope, MemberRecord, Message } from "@quorate/raft/core";
import { decodeMessage, encodeMessage, PROTOCOL_VERSION } from "@quorate/raft/runtime";

/** By default, a message carries up to 1 MiB of entries, or a single entry of up to 2 MiB. */
const MAX_BODY_BYTES = 4 * 1024 * 1024;
const MAX_QUEUED = 64;
const TIMEOUT_MS = 2000;

const pathOf = (from: string, to: string): string => `/raft/v${PROTOCOL_VERSION}/from/${from}/to/${to}`;

/** Listens on the member's address, and resolves with a function that sends. */
export async function openTransport(
  self: MemberRecord,
  peers: readonly MemberRecord[],
  receive: (from: string, message: Message) => void,
): Promise<(envelope: Envelope) => void> {
  const server = createServer((incoming, response) => {
    const sender = peers.find(({ id }) => incoming.url === pathOf(id, self.id));
    if (incoming.method !== "POST" || sender === undefined) return void response.writeHead(404).end();
    // Node.js delivers no more than the declared length.
    if (Number(incoming.headers["content-length"] ?? Infinity) > MAX_BODY_BYTES) return void response.writeHead(413).end();
    const chunks: Buffer[] = [];
    incoming.on("data", (chunk: Buffer) => chunks.push(chunk));
    incoming.on("end", () => {
      const decoded = decodeMessage(Buffer.concat(chunks));
      if (decoded !== null) receive(sender.id, decoded.message);
      response.writeHead(decoded === null ? 400 : 204).end();
    });
  });
  server.maxConnections = 64;
  const { hostname, port } = new URL(`http://${self.address}`);
  await once(server.listen(Number(port), hostname), "listening");

  // One connection per peer keeps messages in order. Raft is safe without that, but slower.
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  const links = new Map(peers.map(({ id, address }) => [id, { url: `http://${address}${pathOf(self.id, id)}`, queued: 0 }]));
  return ({ to, message }) => {
    const link = links.get(to);
    // Any message may be dropped, here or after an error, because the core resends whatever a peer lacks.
    if (link === undefined || link.queued >= MAX_QUEUED) return;
    link.queued += 1;
    request(link.url, { method: "POST", agent, signal: AbortSignal.timeout(TIMEOUT_MS) })
      .on("response", (response) => {
        if (response.statusCode !== 204) console.error(`${link.url} responded with ${response.statusCode}`);
        response.resume();
      })
      .on("error", () => undefined)
      .on("close", () => (link.queued -= 1))
      .end(encodeMessage(0, message));
  };
}
