/** Security options that are present but undefined or contradicted. starts.slow.test.ts covers those of the peer port. */
import { join } from "node:path";
import { CertificateFolder, freePorts } from "@quorate/test-support";
import { afterAll, expect, test } from "vitest";
import { connect, openServer, openStore } from "../../src/index.js";
import { checkServerOptions } from "../../src/server/index.js";

const folder = new CertificateFolder();
afterAll(() => folder.remove());
const authority = folder.authority("ca");
const files = authority.issue("a");
const MEMBER = { name: "a", cluster: "a=127.0.0.1:1", directory: join(folder.path, "data") };

test.each<[string, object]>([
  ["clientTls", { listenClient: "192.0.2.1:2379", clientTls: undefined }],
  ["clientTls", { listenClient: "127.example:2379", clientTls: undefined }],
  ["clientTls", { clientListeners: [{ address: { host: "::", port: 1 } }], advertiseClient: "http://a:1", clientTls: undefined }],
  ["clientTls.trustedCaFile", { clientTls: { ...files, trustedCaFile: undefined } }],
  ["clientTls.policy.judge", { clientTls: { ...files, policy: { judge: undefined } } }],
  ["peerTls.policy", { peerTls: { ...files, policy: undefined } }],
  ["secret", { peerAutoTls: true, secret: undefined }],
])("a server refuses an undefined %s", (option, options) => {
  expect(() => checkServerOptions({ ...MEMBER, ...options })).toThrow(`${option} is present but has no value`);
});

test("an undefined option counts as absent on loopback, and for a closed port", async () => {
  expect(checkServerOptions({ ...MEMBER, clientTls: undefined })).toMatchObject({ host: "127.0.0.1" });
  const unset: object = { clientTls: { ...files, trustedCaFile: undefined }, secret: "s".repeat(32), peerTls: undefined };
  await using store = await openStore({ directory: join(folder.path, "alone"), ...unset });
  expect(store.clientAddress).toBeNull();
  await connect({ endpoints: "localhost:1,[::1]:1", tls: undefined }).close();
});

test.each<[string, string, object | undefined]>([
  ["tls is present but has no value", "127.0.0.1:1,192.0.2.1:1", undefined],
  ["tls.trustedCaFile is present but has no value", "127.0.0.1:1", { trustedCaFile: undefined }],
  ["starts with http://, although TLS options are set", "https://127.0.0.1:1,http://127.0.0.1:2", {}],
])("connect refuses options if %s", (message, endpoints, tls) => {
  expect(() => connect({ endpoints, tls })).toThrow(
    expect.objectContaining({ code: "invalidArgument", message: expect.stringContaining(message) }),
  );
});

test("the getters of a configuration class count as fields of TLS options", async () => {
  class Tls {
    readonly certFile = files.certFile;
    readonly keyFile = files.keyFile;
    readonly #ca: string | undefined;
    constructor(ca?: string) {
      this.#ca = ca;
    }
    get trustedCaFile(): string {
      return this.#ca as string;
    }
  }
  const options = { directory: join(folder.path, "getters"), listenClient: "127.0.0.1:0", thread: true };
  const refusal = "trustedCaFile is present but has no value";
  await expect(openStore({ ...options, clientTls: new Tls() })).rejects.toThrow(refusal);
  expect(() => connect({ endpoints: "127.0.0.1:1", tls: new Tls() })).toThrow(refusal);

  await using store = await openStore({ ...options, clientTls: new Tls(files.trustedCaFile) });
  await using stranger = connect({ endpoints: store.clientAddress ?? "", tls: { trustedCaFile: files.trustedCaFile } });
  await expect(stranger.get("key")).rejects.toMatchObject({ code: "refused" });
});

test("with one CA for both ports, a server refuses a peer whose certificate states no usage", async () => {
  const [a, b] = await freePorts(2);
  const member = (name: string) => ({
    name,
    cluster: `a=127.0.0.1:${a},b=127.0.0.1:${b}`,
    directory: join(folder.path, `shared-${name}`),
    listenClient: "127.0.0.1:0",
  });
  await using server = await openServer({ ...member("a"), clientTls: files, peerTls: files });
  await using app = await openServer({ ...member("b"), peerTls: authority.issue("app", { extendedKeyUsage: null }) });
  await expect.poll(() => app.readiness().reason).toContain("states no extended key usage");
  expect(server.readiness().ready).toBe(false);
});
