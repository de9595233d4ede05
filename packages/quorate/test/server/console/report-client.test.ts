/** The console and the client's HTTP requests treat a member's host name as every other connection does. */
import dns from "node:dns";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import type { TLSSocket } from "node:tls";
import { TlsCredentials } from "@quorate/raft/internal";
import { CertificateFolder } from "@quorate/test-support";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { httpRequest } from "../../../src/embedded/http-request.js";
import { ReportClient } from "../../../src/server/console/report-client.js";

const folder = new CertificateFolder();
const files = folder.authority("ca").issue("server", { names: "DNS:*.members.test" });
const serverNames = new Set<unknown>();
const server = createServer({ cert: readFileSync(files.certFile), key: readFileSync(files.keyFile) }, ({ socket }, response) => {
  serverNames.add((socket as TLSSocket).servername);
  response.writeHead(404).end();
});
beforeAll(() => once(server.listen(0, "127.0.0.1"), "listening"));
afterAll(() => {
  server.close();
  folder.remove();
});

/** Sends two requests of each kind at once. Returns their outcomes, and the names that were looked up. */
async function requestFrom(host: string) {
  const real = dns.lookup;
  const lookup = vi.spyOn(dns, "lookup").mockImplementation((_host, ...rest) => Reflect.apply(real, dns, ["127.0.0.1", ...rest]));
  const client = new ReportClient({ clientTls: files });
  onTestFinished(() => {
    client.close();
    lookup.mockRestore();
  });
  const url = `https://${host}:${(server.address() as AddressInfo).port}`;
  const settings = { timeoutMs: 30_000, credentials: new TlsCredentials(files) };
  const get = () => httpRequest(url, "/", null, settings).then(({ status }) => status, String);
  const outcomes = await Promise.all([client.fetch(url, 1, null), client.fetch(url, 1, null), get(), get()]);
  return { outcomes: [...new Set(outcomes)], lookups: lookup.mock.calls.map(([name]) => name) };
}

test("concurrent requests share one lookup, which keeps a trailing dot that the server name does not have", async () => {
  expect(await requestFrom("a.members.test.")).toEqual({
    outcomes: ["its console is not enabled", 404],
    lookups: ["a.members.test."],
  });
  expect([...serverNames]).toEqual(["a.members.test"]);
});

test("a certificate for another name is refused", async () => {
  const refusal = expect.stringContaining("not for a.others.test:");
  expect((await requestFrom("a.others.test.")).outcomes).toEqual([refusal, refusal]);
});
