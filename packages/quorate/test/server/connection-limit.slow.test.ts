/** The limit on client connections: its default, and what still works when it is reached. */
import { readFileSync } from "node:fs";
import { get as httpGet } from "node:http";
import { connect as connectHttp2 } from "node:http2";
import { get as httpsGet } from "node:https";
import { connect } from "node:net";
import { CertificateFolder, until } from "@quorate/test-support";
import { afterAll, afterEach, expect, test } from "vitest";
import { planMemory } from "../../src/server/memory/plan.js";
import { chooseConnectionLimit, descriptorLimit, RESERVED_CONNECTIONS } from "../../src/transport/port/connection-limit.js";
import { openSingle } from "./single.js";

const certificates = new CertificateFolder();
const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});
afterAll(() => certificates.remove());

async function start(scheme: "http" | "https", maxConnections?: number) {
  const authority = scheme === "https" ? certificates.authority("clients") : null;
  const issued = authority?.issue("server", { extendedKeyUsage: "serverAuth" });
  const trust = authority === null ? {} : { ca: readFileSync(authority.certFile) };
  const warnings: string[] = [];
  const options = {
    ...(maxConnections !== undefined && { maxConnections }),
    ...(issued !== undefined && { clientTls: { certFile: issued.certFile, keyFile: issued.keyFile } }),
  };
  const single = await openSingle(true, options, { warn: (text) => warnings.push(text) });
  cleanups.push(single.close);
  const url = `${scheme}://127.0.0.1:${single.port}`;
  /** Resolves with a function that closes the connection, or with null if the server has closed it. */
  const grpc = (): Promise<(() => void) | null> =>
    new Promise((resolve) => {
      const session = connectHttp2(url, trust);
      cleanups.push(() => session.destroy());
      session.on("error", () => {});
      session.once("close", () => resolve(null));
      session.once("remoteSettings", () => resolve(() => session.destroy()));
    });
  const page = (path: string): Promise<{ status: number | undefined; connection: string | undefined; text: string }> =>
    new Promise((resolve, reject) => {
      const settings = { ...trust, agent: false, headers: { connection: "keep-alive" } };
      (scheme === "http" ? httpGet : httpsGet)(`${url}${path}`, settings, (response) => {
        const { statusCode: status, headers } = response;
        response.toArray().then((chunks) => resolve({ status, connection: headers.connection, text: chunks.join("") }), reject);
      }).on("error", reject);
    });
  return { port: single.port, warnings, grpc, page };
}

for (const scheme of ["http", "https"] as const) {
  test(`at the limit, gRPC is rejected and probes work: ${scheme}`, async () => {
    const { port, warnings, grpc, page } = await start(scheme, 2);
    const [first, second] = [await grpc(), await grpc()];
    expect([first, second]).not.toContain(null);
    expect([await grpc(), await grpc(), await grpc()]).toEqual([null, null, null]);
    expect(warnings).toEqual([expect.stringMatching(/^the limit of 2 client connections is reached.* raise --max-connections/)]);
    const { text } = await page("/metrics");
    for (const line of [" 2", "_limit 2", "_rejected_total 3"]) expect(text).toContain(`\nquorate_client_connections${line}\n`);

    // Connections that never send anything fill the reserve, and must neither exceed it nor lock probes out.
    let closed = 0;
    for (let each = 0; each < 2 * RESERVED_CONNECTIONS; each += 1) {
      const socket = connect(port, "127.0.0.1");
      socket.on("error", () => {}).once("close", () => (closed += 1));
      cleanups.push(() => socket.destroy());
    }
    await until(
      () => closed >= RESERVED_CONNECTIONS,
      () => "silent connections to be evicted",
    );
    for (const path of ["/livez", "/readyz", "/health"])
      expect(await page(path)).toMatchObject({ status: 200, connection: "close" });

    first?.();
    await until(
      async () => (await grpc()) !== null,
      () => "the freed connection to be available",
    );
  });
}

test.skipIf((descriptorLimit() ?? 0) < 4096)("by default, more than a thousand connections are served", async () => {
  const { grpc, warnings } = await start("http");
  for (let batch = 0; batch < 11; batch += 1) expect(await Promise.all(Array.from({ length: 100 }, grpc))).not.toContain(null);
  expect(warnings).toEqual([]);
});

test("the default follows the limits on memory and open files", () => {
  const limit = (mebibytes: number, descriptors: number | null): number =>
    chooseConnectionLimit(undefined, planMemory(mebibytes * 2 ** 20).maxConnections, descriptors, () => expect.unreachable());
  expect(limit(256, 1e6)).toBe(1000);
  expect(limit(4096, 1e6)).toBeGreaterThan(10_000);
  expect(limit(4096, null)).toBeGreaterThan(10_000);
  expect(limit(65_536, 1e6)).toBe(65_536);
  expect(limit(4096, 1024)).toBe(832);
  expect(limit(4096, 128)).toBe(32);
});

test("an explicit limit overrides the memory estimate, but never exhausts the file descriptors", async () => {
  const warnings: string[] = [];
  expect(chooseConnectionLimit(5000, 1000, 8192, (text) => warnings.push(text))).toBe(5000);
  expect(chooseConnectionLimit(5000, 1000, 1024, (text) => warnings.push(text))).toBe(832);
  expect(warnings).toEqual([
    expect.stringMatching(/is 5000, but the limit of 1024 open files allows only 832 .* raise it to 5192/),
  ]);
  await expect(start("http", 0)).rejects.toThrow("maxConnections is 0: it must be a whole number from 1");
});
