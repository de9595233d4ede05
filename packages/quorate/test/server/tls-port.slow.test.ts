/** The client port with and without TLS. A client with the wrong protocol or an invalid certificate gets a helpful error. */

import { readFileSync } from "node:fs";
import { request as httpRequest, type IncomingMessage } from "node:http";
import { connect } from "node:http2";
import { request as httpsRequest } from "node:https";
import { connect as connectPlain } from "node:net";
import { type ConnectionOptions, connect as connectTls } from "node:tls";
import { TlsCredentials } from "@quorate/raft/internal";
import { type Authority, type Certificate, CertificateFolder, replaceFile, until } from "@quorate/test-support";
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { clientCredentials } from "../../src/client/index.js";
import { httpRequest as httpRequestOfCli } from "../../src/embedded/http-request.js";
import { GrpcServer, type ServerOptions } from "../../src/server/index.js";
import { guardOf } from "../../src/server/tls/guard.js";
import { ClientPort } from "../../src/transport/port/client-port.js";
import { openSingle, type Single } from "./single.js";

const folder = new CertificateFolder();
const open = new Set<Single>();
const warnings: string[] = [];
let ours: Authority;
let server: Certificate;
let client: Certificate;
/** TLS files without a client CA, so clients need no certificate. */
let forAll: Pick<Certificate, "certFile" | "keyFile">;

beforeAll(() => {
  ours = folder.authority("ours");
  server = ours.issue("server", { extendedKeyUsage: "serverAuth" });
  client = ours.issue("client", { extendedKeyUsage: "clientAuth" });
  forAll = { certFile: server.certFile, keyFile: server.keyFile };
});
afterEach(async () => {
  await Promise.all([...open].map((single) => single.close()));
  open.clear();
  warnings.splice(0);
});
afterAll(() => folder.remove());

async function start(options: Partial<ServerOptions>): Promise<number> {
  const single = await openSingle(true, options, { warn: (message) => warnings.push(message) });
  open.add(single);
  return single.port;
}

interface Page {
  readonly status: number | undefined;
  readonly text: string;
}

/** `shown`: the client's certificate. */
function page(scheme: "http" | "https", port: number, path: string, shown?: Certificate): Promise<Page> {
  const credentials = {
    ca: readFileSync(ours.certFile),
    ...(shown !== undefined && { cert: readFileSync(shown.certFile), key: readFileSync(shown.keyFile) }),
  };
  return new Promise((resolve, reject) => {
    const answered = (response: IncomingMessage): void => {
      let text = "";
      response.setEncoding("utf8").on("data", (chunk: string) => {
        text += chunk;
      });
      response.on("end", () => resolve({ status: response.statusCode, text }));
    };
    const url = `${scheme}://127.0.0.1:${port}${path}`;
    const asked =
      scheme === "http"
        ? httpRequest(url, { agent: false }, answered)
        : httpsRequest(url, { agent: false, ...credentials }, answered);
    asked.on("error", reject);
    asked.end();
  });
}

interface Ended {
  readonly status: unknown;
  readonly message: string;
}

/** A Range for a key, as gRPC. */
function range(url: string, shown?: Certificate): Promise<Ended> {
  const credentials = {
    ca: readFileSync(ours.certFile),
    ...(shown !== undefined && { cert: readFileSync(shown.certFile), key: readFileSync(shown.keyFile) }),
  };
  return new Promise((resolve, reject) => {
    const session = connect(url, credentials);
    session.on("error", reject);
    const stream = session.request({
      ":method": "POST",
      ":path": "/etcdserverpb.KV/Range",
      "content-type": "application/grpc",
      te: "trailers",
    });
    let end: Ended = { status: undefined, message: "" };
    const onHeaders = (headers: Readonly<Record<string, unknown>>): void => {
      const { "grpc-status": status, "grpc-message": message } = headers;
      if (status !== undefined) end = { status, message: typeof message === "string" ? decodeURIComponent(message) : "" };
    };
    stream.on("response", onHeaders).on("trailers", onHeaders).on("error", reject);
    stream.on("close", () => {
      session.close();
      resolve(end);
    });
    stream.resume();
    stream.end(Buffer.from([0, 0, 0, 0, 3, 0x0a, 1, 0x61]));
  });
}

describe("a port with TLS", () => {
  test("serves gRPC and HTTP, and advertises an https URL", async () => {
    const port = await start({ clientTls: forAll });
    expect(await range(`https://localhost:${port}`)).toEqual({ status: "0", message: "" });
    expect(await page("https", port, "/health")).toEqual({ status: 200, text: '{"health":"true","reason":""}' });
    await until(
      async () => (await page("https", port, "/quorate/v1/members")).text.includes(`"clientUrls":["https://127.0.0.1:${port}"]`),
      () => "the URL to be published",
    );
    expect(warnings).toEqual([]);
  });

  test("tells a client without TLS to use it", async () => {
    const port = await start({ clientTls: forAll });
    expect(await range(`http://127.0.0.1:${port}`)).toMatchObject({
      status: "9",
      message: expect.stringMatching(/^this server requires TLS: use an https:\/\/ address/),
    });
    expect(await page("http", port, "/health")).toMatchObject({
      status: 400,
      text: expect.stringMatching(/^this server requires TLS/),
    });
    expect(warnings).toEqual(["a client at 127.0.0.1 is refused: it does not use TLS"]);
  });

  test("warns about a certificate that does not cover the advertised host", async () => {
    const advertiseClient = "https://etcd.example:2379";
    await start({ clientTls: forAll, advertiseClient });
    await until(
      async () => warnings.length > 0,
      () => "a warning",
    );
    expect(warnings).toEqual([
      expect.stringMatching(
        /^the certificate file is ".*server\.crt", whose certificate is valid for .*, not for etcd\.example: /,
      ),
    ]);
    await expect(start({ clientTls: forAll, advertiseClient: "http://127.0.0.1:2379" })).rejects.toThrow(
      'advertiseClient is "http://127.0.0.1:2379", and clients without TLS are refused there: write https:// in place of http://',
    );
  });

  test("serves plaintext clients if TLS is optional", async () => {
    const port = await start({ clientTls: { ...forAll, optional: true } });
    expect(await range(`http://127.0.0.1:${port}`)).toEqual({ status: "0", message: "" });
    expect(await range(`https://127.0.0.1:${port}`)).toEqual({ status: "0", message: "" });
  });

  test("rejects TLS versions before 1.2", async () => {
    const port = await start({ clientTls: forAll });
    const error = await new Promise((resolve) => {
      connectTls({ port, host: "127.0.0.1", minVersion: "TLSv1.1", maxVersion: "TLSv1.1", ciphers: "DEFAULT@SECLEVEL=0" }).on(
        "error",
        resolve,
      );
    });
    expect(error).toMatchObject({ code: "ERR_SSL_TLSV1_ALERT_PROTOCOL_VERSION" });
  });
});

describe("a port that requires client certificates", () => {
  test("serves only clients with a certificate from its CA", async () => {
    const port = await start({ clientTls: { ...server, trustedCaFile: ours.certFile } });
    const url = `https://127.0.0.1:${port}`;
    expect(await range(url, client)).toEqual({ status: "0", message: "" });
    expect(await page("https", port, "/health", client)).toMatchObject({ status: 200 });
    const strangers: readonly (readonly [Certificate | undefined, string])[] = [
      [undefined, "provide one (quorate and etcdctl: --cert client.crt --key client.key)"],
      [
        folder.authority("theirs").issue("stranger"),
        "this client was rejected because its certificate is not signed by a trusted CA",
      ],
      [ours.issue("late", { isExpired: true }), "this client was rejected because its certificate has expired"],
      [server, "this client was rejected because its certificate has the wrong key usage"],
    ];
    for (const [stranger, why] of strangers) {
      // Any response, even an error, would keep etcd's clients from trying another member.
      await expect(range(url, stranger)).rejects.toMatchObject({ code: expect.stringMatching(/^ERR_HTTP2_/) });
      await expect(page("https", port, "/metrics", stranger)).rejects.toMatchObject({ code: "ECONNRESET" });
      const credentials = clientCredentials({ ...stranger, trustedCaFile: ours.certFile });
      const message = `this server requires a client certificate signed by its trusted CA: ${why}`;
      await expect(httpRequestOfCli(url, "/metrics", null, { timeoutMs: 30_000, credentials })).rejects.toThrow(message);
    }
    expect(warnings).toEqual([
      "a client at 127.0.0.1 is refused: it presented no certificate",
      "a client at 127.0.0.1 is refused: its certificate is not signed by a trusted CA",
      "a client at 127.0.0.1 is refused: its certificate has expired, and must be replaced",
      expect.stringContaining("its certificate has the wrong key usage"),
    ]);
  });

  test.each(["TLSv1.2", "TLSv1.3"] as const)(
    "does not resume %s sessions, which would bypass the certificate check",
    async (version) => {
      const port = await start({ clientTls: { ...server, trustedCaFile: ours.certFile } });
      const visit = (options: ConnectionOptions): Promise<{ readonly session: Buffer | undefined; readonly isReused: boolean }> =>
        new Promise((resolve, reject) => {
          const socket = connectTls({
            port,
            host: "127.0.0.1",
            ca: readFileSync(ours.certFile),
            maxVersion: version,
            ...options,
          });
          let session: Buffer | undefined;
          let isReused = true;
          socket.on("session", (given) => {
            session = given;
          });
          socket.once("secureConnect", () => {
            isReused = socket.isSessionReused();
          });
          socket.resume();
          socket.once("close", () => resolve({ session, isReused }));
          socket.once("error", reject);
          socket.write("GET /health HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n");
        });
      const { session } = await visit({ cert: readFileSync(client.certFile), key: readFileSync(client.keyFile) });
      expect(await visit({ session })).toMatchObject({ isReused: false });
      expect(warnings).toEqual(["a client at 127.0.0.1 is refused: it presented no certificate"]);
    },
  );

  test("reloads replaced files", async () => {
    const shown = ours.issue("renewed");
    const port = await start({ clientTls: shown });
    const next = ours.issue("next", { names: "DNS:localhost,IP:127.0.0.1,DNS:renewed.example" });
    replaceFile(shown.keyFile, next.keyFile);
    replaceFile(shown.certFile, next.certFile);
    const names = (): Promise<string | undefined> =>
      new Promise((resolve) => {
        const socket = connectTls({ port, host: "127.0.0.1", ca: readFileSync(ours.certFile) }, () => {
          resolve(socket.getPeerX509Certificate()?.subjectAltName);
          socket.destroy();
        });
      });
    await until(
      async () => (await names())?.includes("renewed.example") === true,
      () => "the new certificate",
    );
  });
});

test("a rejected client is disconnected, so it cannot hold a connection slot", async () => {
  const guard = guardOf(forAll, new Map(), (message) => warnings.push(message), { refusedForMs: 100 });
  const port = new ClientPort({ grpc: new GrpcServer({ routes: new Map() }), http: (_, response) => response.end(), guard });
  const number = await port.listen("127.0.0.1", 0);
  const session = connect(`http://127.0.0.1:${number}`);
  session.on("error", () => undefined);
  await new Promise((resolve) => session.once("close", resolve));
  expect(warnings).toEqual(["a client at 127.0.0.1 is refused: it does not use TLS"]);
  guard.stop();
  await port.stop(0);
});

test("a connection that does not finish the handshake times out, however much it sends", async () => {
  const guard = guardOf(forAll, new Map(), (message) => warnings.push(message));
  const grpc = new GrpcServer({ routes: new Map() });
  const port = new ClientPort({ grpc, http: (_, response) => response.end(), guard, firstBytesTimeoutMs: 300 });
  const caller = connectPlain(await port.listen("127.0.0.1", 0), "127.0.0.1");
  // The head of a message that says it has 508 bytes.
  caller.write(Buffer.from([22, 3, 1, 2, 0, 1, 0, 1, 252]));
  const timer = setInterval(() => caller.write(Buffer.from([1])), 50);
  caller.on("error", () => undefined).resume();
  await new Promise((resolve) => caller.once("close", resolve));
  clearInterval(timer);
  await until(
    () => warnings.length > 0,
    () => "a warning",
  );
  expect(warnings).toEqual(["a client at 127.0.0.1 was not served: the connection was closed during the TLS handshake"]);
  guard.stop();
  await port.stop(0);
});

describe("a port without TLS", () => {
  test("logs a warning when a client tries TLS", async () => {
    const port = await start({});
    await expect(range(`https://127.0.0.1:${port}`)).rejects.toMatchObject({
      message: expect.stringMatching(/wrong version number/),
    });
    expect(warnings).toEqual([
      expect.stringMatching(/^a client at 127\.0\.0\.1 uses TLS, but this port does not: give the client an http:\/\/ address/),
    ]);
  });
});

describe("unusable TLS files", () => {
  test("are reported under the server's option names", async () => {
    await expect(start({ clientTls: { ...server, keyFile: client.keyFile } })).rejects.toMatchObject({
      code: "invalidArgument",
      message: expect.stringMatching(/^clientTls\.keyFile is ".*client\.key", which is not the key of/),
    });
    await expect(start({ peerTls: server })).rejects.toMatchObject({
      message: expect.stringMatching(/^peerTls\.certFile is ".*server\.crt", whose certificate is not valid for both/),
    });
  });
});

test("a server whose client port is taken stops watching its certificate", async () => {
  const listenClient = `127.0.0.1:${await start({})}`;
  const stopWatching = vi.fn<() => void>();
  const watch = vi.spyOn(TlsCredentials.prototype, "watch").mockReturnValue(stopWatching);
  onTestFinished(() => watch.mockRestore());
  await expect(start({ clientTls: server, listenClient })).rejects.toThrow("the address is already in use");
  expect(stopWatching).toHaveBeenCalledOnce();
});
