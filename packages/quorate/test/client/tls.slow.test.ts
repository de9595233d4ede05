/** `connect` over TLS: trusted CAs, client certificates, and the errors for mismatched settings. */

import { once } from "node:events";
import { type AddressInfo, createConnection, createServer } from "node:net";
import { type Authority, type Certificate, CertificateFolder, freePorts, replaceFile } from "@quorate/test-support";
import { type ConnectTlsOptions, connect } from "quorate";
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { clientCredentials, Endpoint, normalizeAddress } from "../../src/client/index.js";
import type { ServerOptions } from "../../src/server/index.js";
import { openSingle, type Single } from "../server/single.js";

const folder = new CertificateFolder();
const open = new Set<Single>();
let ours: Authority;
let server: Certificate;
let client: Certificate;

beforeAll(() => {
  ours = folder.authority("ours");
  server = ours.issue("server");
  client = ours.issue("client");
});
afterEach(async () => {
  await Promise.all([...open].map((single) => single.close()));
  open.clear();
});
afterAll(() => folder.remove());

/** Starts a server, and resolves with its address. With `asks`, the server requests client certificates. */
async function start({ certFile, keyFile }: Certificate, asks = false, more: Partial<ServerOptions> = {}): Promise<string> {
  const trusted = asks ? { trustedCaFile: ours.certFile } : {};
  const single = await openSingle(true, { clientTls: { certFile, keyFile, ...trusted }, ...more }, { warn: () => undefined });
  open.add(single);
  return `127.0.0.1:${single.port}`;
}

/**
 * Resolves with the error of a write, or null if it succeeded. Unlike a store, this does not retry after the first connection.
 */
async function failure(address: string, tls?: ConnectTlsOptions): Promise<string | null> {
  const first = new Endpoint(normalizeAddress(address, tls !== undefined), {
    credentials: clientCredentials(tls),
    connectTimeoutMs: 60_000,
  });
  await using store = connect({ endpoints: address, tls });
  try {
    await first.connect();
    await store.put("a", "1", { timeoutMs: 60_000 });
    return null;
  } catch (error) {
    return (error as Error).message;
  } finally {
    first.close();
  }
}

describe("connect", () => {
  test("reads, writes and watches over TLS, by host name and by IP address", async () => {
    const address = await start(server, true);
    await using store = connect({ endpoints: [address, `https://${address.replace("127.0.0.1", "localhost")}`], tls: client });
    const changes = store.watch("a");
    await store.put("a", "1");
    expect((await changes.next()).value).toMatchObject({ type: "put", value: "1" });
    await changes.return?.(undefined);
    await store.lock("l", async ({ token }) => expect(token).toBeGreaterThan(0));
  });

  test("does not trust a server with an invalid certificate", async () => {
    const trustsOurs = { trustedCaFile: ours.certFile };
    const address = await start(server);
    expect(await failure(address, trustsOurs)).toBeNull();
    expect(await failure(`https://${address}`)).toMatch(
      /its certificate is not signed by a trusted CA: pass its CA certificate \(tls\.trustedCaFile/,
    );
    expect(await failure(address, { trustedCaFile: folder.authority("theirs").certFile })).toMatch(
      /is not signed by a trusted CA/,
    );
    const elsewhere = await start(ours.issue("elsewhere", { names: "DNS:b.example" }));
    expect(await failure(elsewhere, trustsOurs)).toMatch(/its certificate is valid for DNS:b\.example, not for 127\.0\.0\.1/);
    expect(await failure(await start(ours.issue("late", { isExpired: true })), trustsOurs)).toMatch(
      /its certificate has expired/,
    );
  });

  test("says what to do when one side speaks TLS and the other does not", async () => {
    expect(await failure(`http://${await start(server)}`)).toMatch(/^this server requires TLS: use an https:\/\/ address/);
    const plain = await openSingle(true, {}, { warn: () => undefined });
    open.add(plain);
    expect(await failure(`https://127.0.0.1:${plain.port}`)).toMatch(/it does not speak TLS: use http:\/\/ in its address/);
  });

  test("reports a missing client certificate, and uses replaced files for new connections", async () => {
    const address = await start(server, true);
    expect(await failure(address, { trustedCaFile: ours.certFile })).toMatch(/^this server requires a client certificate/);
    const stranger = folder.authority("strangers").issue("stranger");
    const shown = { ...stranger, trustedCaFile: ours.certFile };
    await using store = connect({ endpoints: address, tls: shown });
    await expect(store.put("a", "1")).rejects.toMatchObject({ code: "refused", outcome: "not-executed" });
    replaceFile(shown.certFile, client.certFile);
    replaceFile(shown.keyFile, client.keyFile);
    await [...open][0]?.close();
    open.clear();
    const port = Number(address.split(":")[1]);
    await start(server, true, { listenClient: `127.0.0.1:${port}` });
    await store.put("a", "2");
    expect(await store.get("a")).toBe("2");
  });

  test("fails over from a server that refuses its certificate, and gives up only if all of them do", async () => {
    const theirs = { ...server, trustedCaFile: folder.authority("others").certFile };
    const [first, second] = [await start(server, true, { clientTls: theirs }), await start(server, true, { clientTls: theirs })];
    await using store = connect({ endpoints: [first, await start(server, true), second], tls: client });
    for (let count = 1; count <= 30; count += 1) expect(await store.increment("count")).toBe(count);

    await using refused = connect({ endpoints: [first, second], tls: client });
    const why = expect.stringContaining("was rejected because its certificate is not signed by a trusted CA");
    // The timeout exceeds that of the test.
    for (const call of [refused.put("a", "1", { timeoutMs: 600_000 }), refused.get("a", { timeoutMs: 600_000 })].map((each) =>
      each.catch((error: unknown) => error),
    ))
      expect(await call).toMatchObject({ code: "refused", outcome: "not-executed", message: why });

    // A server that is down might accept the certificate.
    await using waiting = connect({ endpoints: [first, `127.0.0.1:${(await freePorts(1))[0]}`], tls: client });
    await expect(waiting.put("a", "1", { timeoutMs: 500 })).rejects.not.toMatchObject({ code: "refused" });
  });

  test("backs off after its certificate is refused, until the files are replaced", async () => {
    const port = Number((await start(server, true)).split(":")[1]);
    let connections = 0;
    const relay = createServer((near) => {
      connections += 1;
      const far = createConnection(port, "127.0.0.1").on("error", () => near.destroy());
      near
        .on("error", () => far.destroy())
        .pipe(far)
        .pipe(near);
    });
    await once(relay.listen(0, "127.0.0.1"), "listening");
    // The backoff ends only when the test moves this clock.
    const clock = vi.spyOn(performance, "now").mockReturnValue(performance.now());
    onTestFinished(() => {
      clock.mockRestore();
      relay.close();
    });
    const tls = { ...folder.authority("retired").issue("outdated"), trustedCaFile: ours.certFile };
    await using store = connect({ endpoints: `127.0.0.1:${(relay.address() as AddressInfo).port}`, tls });
    const connectionsAfterCalls = async (): Promise<number> => {
      for (let call = 0; call < 10; call += 1)
        await expect(store.get("a")).rejects.toMatchObject({ code: "refused", message: expect.stringContaining("trusted CA") });
      return connections;
    };
    // Each dial takes a second connection to read the reason.
    expect(await connectionsAfterCalls()).toBe(6);
    clock.mockReturnValue(performance.now() + 400);
    expect(await connectionsAfterCalls()).toBe(8);
    replaceFile(tls.certFile, client.certFile);
    replaceFile(tls.keyFile, client.keyFile);
    expect(await store.get("a")).toBeUndefined();
  });
});
