// The side under test, on any runtime. For each request on standard input, it prints a verdict: null, or the reason for a refusal.
// If the request is to judge a caller, it first prints the port to call.
import dns from "node:dns";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { createInterface } from "node:readline";
import { dial } from "../../../packages/quorate/dist/client/transport/http2/dial.js";
import { ReportClient } from "../../../packages/quorate/dist/server/console/report-client.js";
import { TlsAcceptor, TlsCredentials, tlsErrorText } from "../../../packages/raft/dist/internal.js";
import { PeerTls } from "../../../packages/raft/dist/platform/tls/peer-tls.js";

/** @typedef {import("@quorate/test-support").Certificate & { clientCaFile?: string }} Files */
/** @typedef {{ files: Files, host: string, port: number }} Target */
/** @typedef {{ credentials: TlsCredentials, acceptor: TlsAcceptor }} Port */

const LOOPBACK = "127.0.0.1";
const { lookup } = dns;
// Every name resolves to loopback, without a query.
Object.assign(dns, {
  lookup: (/** @type {string} */ _host, /** @type {unknown[]} */ ...rest) => void Reflect.apply(lookup, dns, [LOOPBACK, ...rest]),
});

const print = (/** @type {unknown} */ value) => console.log(JSON.stringify(value));
/** The judge's own certificate need not be from the CA that it trusts. */
const memberOf = (/** @type {Files} */ { clientCaFile, ...files }) =>
  new PeerTls({ ...files, policy: { allowsUnfitCertificate: true } }, undefined, clientCaFile);

/** All callers use one port, because an agent keeps its sessions by address. */
const server = createServer().listen(0, LOOPBACK);
await once(server, "listening");
/** @type {Port} */
let lastPort;

/** @param {Port} port @returns {Promise<string | null>} */
async function judgeCaller(port) {
  lastPort = port;
  print(/** @type {import("node:net").AddressInfo} */ (server.address()).port);
  const [socket] = /** @type {[import("node:net").Socket]} */ (await once(server, "connection"));
  return new Promise((resolve) =>
    port.acceptor.accept(
      socket.on("error", () => undefined),
      {
        secured(inner, objection) {
          inner.resume().end("HTTP/1.1 204 No Content\r\nconnection: close\r\n\r\n");
          resolve(objection);
        },
        plain: () => resolve("plaintext"),
        failed: resolve,
      },
    ),
  );
}

/** Waits for data, because in TLS 1.3 a server's alert can follow the handshake. @param {import("node:net").Socket} socket */
function judgeServer(socket) {
  return once(socket, "data")
    .then(
      () => null,
      (/** @type {Error} */ error) => tlsErrorText(error) ?? String(error),
    )
    .finally(() => socket.destroy());
}

/** @satisfies {Record<string, (request: Target) => Promise<string | null>>} */
const ACTIONS = {
  start: ({ files }) =>
    Promise.resolve()
      .then(() => new PeerTls(files))
      .then(() => null, String),
  client({ files }) {
    const credentials = new TlsCredentials(files);
    return judgeCaller({ credentials, acceptor: new TlsAcceptor({ credentials, asksForCertificate: true }) });
  },
  peer: ({ files }) => judgeCaller(memberOf(files)),
  /** Judges another caller of the last port, with the files as they are now. */
  async again() {
    await lastPort.credentials.reloadIfChanged();
    return judgeCaller(lastPort);
  },
  clientDials: ({ files, host, port }) => judgeServer(dial({ host, port, isSecure: true }, new TlsCredentials(files), 0, 30_000)),
  async memberDials({ files, host, port }) {
    const socket = connect(port, LOOPBACK);
    await once(socket, "connect");
    return judgeServer(memberOf(files).dial(socket, host));
  },
  async consoleDials({ files, host, port }) {
    const client = new ReportClient({ peerTls: files });
    const outcome = await client.fetch(`https://${host}:${port}`, 1, "token");
    client.close();
    return outcome === "its console is not enabled" ? null : JSON.stringify(outcome);
  },
};

for await (const line of createInterface({ input: process.stdin })) {
  const request = /** @type {Target & { action: keyof typeof ACTIONS }} */ (JSON.parse(line));
  print(await ACTIONS[request.action](request));
}
process.exit(0);
