/** The listeners and the TLS restrictions of `quorate etcd`, on a server in this process. */
import { execFileSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { readFileSync, statSync, writeFileSync } from "node:fs";
import { request as httpRequest } from "node:http";
import { request as httpsRequest, type RequestOptions } from "node:https";
import { join } from "node:path";
import { askClusterId, type PeerTlsOptions } from "@quorate/raft";
import { TlsCredentials } from "@quorate/raft/internal";
import { type Certificate, CertificateFolder, freePorts, hasOpenssl, Processes } from "@quorate/test-support";
import { afterAll, afterEach, beforeEach, describe, expect, it, onTestFinished } from "vitest";
import { dualStackAddress, dualStackListeners } from "../../../src/cli/etcd/dual-stack.js";
import { selfSignedFiles } from "../../../src/cli/etcd/tls.js";
import { openServer } from "../../../src/server/index.js";
import { ensureSelfSigned } from "../../../src/server/tls/generate.js";
import { flags, get, put } from "./members.js";
import { settingsOf } from "./settings-of.js";

let processes: Processes;
let folder: string;
let [port, otherPort, peerPort] = [0, 0, 0];

beforeEach(async () => {
  processes = new Processes();
  folder = processes.folder();
  [port = 0, otherPort = 0, peerPort = 0] = await freePorts(3);
});
afterEach(() => processes.endAll());

/** The warnings of the latest server. */
let warnings: string[] = [];

async function open(values: Parameters<typeof flags>[0], peerScheme = "http") {
  const address = `127.0.0.1:${peerPort}`;
  const common = { "data-dir": folder, "advertise-client-urls": "http://a:1", "listen-peer-urls": `${peerScheme}://${address}` };
  const { options } = await settingsOf(flags({ ...common, ...values }));
  warnings = [];
  const warn = (message: string): void => void warnings.push(message);
  const server = await openServer({ ...options, name: "a", cluster: [{ name: "a", address }] }, { warn });
  onTestFinished(() => server.close());
  await server.ready;
  return server;
}

/** The status and the body of GET /health, or the code of the error. */
function health(options: RequestOptions, send = httpRequest): Promise<string> {
  return new Promise((resolve) => {
    send({ host: "127.0.0.1", path: "/health", agent: false, ...options }, (response) => {
      void response.toArray().then((chunks) => resolve(`${response.statusCode} ${chunks.join("")}`));
    })
      .on("error", (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message))
      .end();
  });
}

describe("listeners", () => {
  it("serves gRPC and HTTP at different addresses, one of them a Unix socket", async () => {
    const socketPath = join(folder, "socket");
    await open({
      "listen-client-urls": `http://localhost:${port}`,
      "listen-client-http-urls": `http://127.0.0.1:${otherPort},unix://${socketPath}`,
    });
    await put({ port }, "k", "v");
    expect(await health({ port })).toMatch(/^404/);
    expect(await health({ port: otherPort })).toMatch(/^200/);
    expect(await health({ socketPath })).toMatch(/^200/);
    await expect(get({ port: otherPort }, "k")).rejects.toThrow();
  });

  it("serves only health checks and metrics at a metrics address", async () => {
    await open({ "listen-client-urls": `http://127.0.0.1:${port}`, "listen-metrics-urls": `http://127.0.0.1:${otherPort}` });
    const requests = [{}, { path: "/metrics" }, { path: "/v3/kv/range", method: "POST" }];
    const results = await Promise.all(requests.map((request) => health({ port: otherPort, ...request })));
    expect(results.map((result) => result.slice(0, 3))).toEqual(["200", "200", "404"]);
    await expect(get({ port: otherPort }, "k")).rejects.toThrow();
  });

  it("responds to OPTIONS for any path, and to HEAD for the monitoring routes", async () => {
    await open({ "listen-client-urls": `http://127.0.0.1:${port}` });
    for (const path of ["/", "*", "/health"]) expect(await health({ port, method: "OPTIONS", path })).toBe("200 ");
    for (const path of ["/metrics", "/readyz"]) expect(await health({ port, method: "HEAD", path })).toBe("200 ");
    expect(await health({ port, method: "HEAD", path: "/v3/kv/put" })).toBe("405 ");
  });

  it("serves concurrent TLS clients on a Unix socket, each according to its own certificate", async () => {
    const certificates = new CertificateFolder();
    onTestFinished(() => certificates.remove());
    const { certFile, keyFile, trustedCaFile } = certificates.authority("ca").issue("member");
    const socketPath = join(folder, "socket");
    const files = { "cert-file": certFile, "key-file": keyFile, "trusted-ca-file": trustedCaFile };
    await open({ "listen-client-urls": `unixs://${socketPath}`, ...files });
    const identity = { cert: readFileSync(certFile), key: readFileSync(keyFile) };
    const expected = Array.from({ length: 20 }, (_, index) => (index % 2 === 0 ? "200" : "ECONNRESET"));
    const results = expected.map((status) =>
      health({ socketPath, ca: readFileSync(trustedCaFile), ...(status === "200" && identity) }, httpsRequest),
    );
    expect((await Promise.all(results)).map((result) => result.split(" ")[0])).toEqual(expected);
  });

  it("accepts IPv6 on 0.0.0.0, unless an IPv6 address has the same port", async () => {
    const urls = "http://0.0.0.0:1,http://0.0.0.0:2,http://[::1]:2,http://127.0.0.1:3";
    const { options } = await settingsOf(flags({ "listen-client-urls": urls, "advertise-client-urls": "http://a:1" }));
    const hosts = ["::", "0.0.0.0", "::1", "127.0.0.1"];
    expect(dualStackListeners(options.clientListeners)).toMatchObject(hosts.map((host) => ({ address: { host } })));
    expect(["0.0.0.0:1", "10.0.0.0:1"].map(dualStackAddress)).toEqual(["[::]:1", "10.0.0.0:1"]);
  });

  it("releases the other addresses and keeps the file if a socket's path is taken", async () => {
    const path = join(folder, "file");
    writeFileSync(path, "kept");
    const url = `http://127.0.0.1:${port}`;
    await expect(open({ "listen-client-urls": url, "listen-metrics-urls": `unix://${path}` })).rejects.toThrow(
      "choose another address with --listen-metrics-urls",
    );
    expect([await health({ port }), readFileSync(path, "utf8")]).toEqual(["ECONNREFUSED", "kept"]);
  });

  it("does not let a Unix socket that is named like an https address open that address to plaintext", async () => {
    const urls = { "listen-client-urls": "unix://localhost:2379,https://localhost:2379", "advertise-client-urls": "http://a:1" };
    const { options } = await settingsOf(flags({ ...urls, "auto-tls": true }));
    expect(options.clientListeners).toMatchObject([
      { address: "localhost:2379", accepts: { tls: false, plaintext: true } },
      { address: { host: "localhost", port: 2379 }, accepts: { tls: true, plaintext: false } },
    ]);
  });

  it("keeps the data directory private if a generated certificate is its first file", () => {
    const directory = join(folder, "new");
    ensureSelfSigned(selfSignedFiles(directory), ["localhost"], 1);
    expect(statSync(directory).mode & 0o777).toBe(0o700);
  });

  it("accepts plaintext only at the addresses that list it, and keeps a generated certificate", async () => {
    const files = selfSignedFiles(folder);
    ensureSelfSigned(files, ["127.0.0.1", "::1", "fd00:1::ffff:1.2.3.4", "localhost"], 30);
    const ca = readFileSync(files.certFile);
    expect(new X509Certificate(ca).subjectAltName).toBe(
      "IP Address:127.0.0.1, IP Address:0:0:0:0:0:0:0:1, IP Address:FD00:1:0:0:0:FFFF:102:304, DNS:localhost",
    );
    ensureSelfSigned(files, ["other"], 1);
    const urls = `https://127.0.0.1:${port},https://127.0.0.1:${otherPort},http://127.0.0.1:${otherPort}`;
    await open({ "listen-client-urls": urls, "auto-tls": true });
    const results = [port, otherPort].flatMap((each) => [health({ port: each, ca }, httpsRequest), health({ port: each })]);
    expect((await Promise.all(results)).map((result) => result.slice(0, 3))).toEqual(["200", "400", "200", "200"]);
  });
});

describe("TLS restrictions", () => {
  const certificates = new CertificateFolder();
  afterAll(() => certificates.remove());
  let issued: Readonly<Record<"node" | "other" | "below", Certificate> & { intermediate: string }> | undefined;
  function issue(): NonNullable<typeof issued> {
    if (issued !== undefined) return issued;
    const authority = certificates.authority("ca");
    const middle = authority.below("middle");
    const below = middle.issue("below");
    issued = {
      node: authority.issue("node"),
      other: authority.issue("other", { names: "DNS:other" }),
      below: { ...below, certFile: certificates.join("chain.crt", below.certFile, middle.certFile) },
      intermediate: middle.certFile,
    };
    return issued;
  }

  const filesFor = (prefix: string) => {
    const { certFile, keyFile, trustedCaFile } = issue().node;
    return { [`${prefix}cert-file`]: certFile, [`${prefix}key-file`]: keyFile, [`${prefix}trusted-ca-file`]: trustedCaFile };
  };
  const openWithTls = (values: Parameters<typeof flags>[0]) =>
    open({ "listen-client-urls": `https://127.0.0.1:${port}`, ...filesFor(""), ...values });
  const healthAs = ({ certFile, keyFile }: Certificate, options: RequestOptions = {}): Promise<string> => {
    const [cert, key, ca] = [certFile, keyFile, issue().node.trustedCaFile].map((file) => readFileSync(file));
    return health({ port, cert, key, ca, ...options }, httpsRequest);
  };

  /** Writes a list that revokes these certificates. */
  function revoke(format: "PEM" | "DER", ...certFiles: readonly string[]): string {
    const [index = "", configuration = "", list = ""] = ["index", "ca.cnf", "crl"].map((name) => join(folder, name));
    const serials = certFiles.map((file) => new X509Certificate(readFileSync(file)).serialNumber);
    writeFileSync(
      index,
      serials.map((serial) => `R\t491231000000Z\t200101000000Z\t${serial}\tunknown\t/CN=${serial}\n`).join(""),
    );
    writeFileSync(configuration, `[ca]\ndefault_ca=own\n[own]\ndatabase=${index}\ndefault_md=sha256\ndefault_crl_days=1\n`);
    const signer = ["-cert", join(certificates.path, "ca.crt"), "-keyfile", join(certificates.path, "ca.key")];
    const input = execFileSync("openssl", ["ca", "-gencrl", "-config", configuration, ...signer], { stdio: "pipe" });
    writeFileSync(list, execFileSync("openssl", ["crl", "-outform", format], { input }));
    return list;
  }

  it.skipIf(!hasOpenssl())(
    "rejects revoked certificates and issuers as the list changes, and everybody while it is damaged",
    async () => {
      const { node, other, below, intermediate } = issue();
      const list = revoke("PEM");
      await openWithTls({ "client-crl-file": list });
      const results = (): Promise<string[]> => Promise.all([node, other, below].map((client) => healthAs(client)));
      const [accepted, refused] = [/^200/, /^ECONNRESET$/].map((text): unknown => expect.stringMatching(text));
      expect(await results()).toEqual([accepted, accepted, accepted]);
      revoke("DER", other.certFile, intermediate);
      expect(await results()).toEqual([accepted, refused, refused]);
      expect(warnings).toContainEqual(expect.stringMatching(/is refused: .*is revoked/));
      writeFileSync(list, readFileSync(list).subarray(0, 100));
      expect(await results()).toEqual([refused, refused, refused]);
      expect(warnings).toContainEqual(expect.stringMatching(/is refused: .*cannot be checked/));
    },
  );

  it("accepts only the allowed hosts and cipher suites", async () => {
    const { node, other } = issue();
    await openWithTls({
      "client-cert-allowed-hostname": "other,10.0.0.1",
      "cipher-suites": "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,TLS_RSA_WITH_AES_128_CBC_SHA,TLS_AES_128_GCM_SHA256",
      "tls-max-version": "TLS1.2",
    });
    expect(await healthAs(other)).toMatch(/^200/);
    expect(await healthAs(node)).toBe("ECONNRESET");
    expect(warnings).toContainEqual(expect.stringMatching(/is refused: .*not for an allowed host/));
    expect(await healthAs(other, { ciphers: "ECDHE-ECDSA-AES128-GCM-SHA256" })).toMatch(/^E/);
    expect(await healthAs(other, { minVersion: "TLSv1.3" })).toMatch(/^E/);
  });

  it("requires TLS 1.3 on request", async () => {
    await openWithTls({ "tls-min-version": "TLS1.3" });
    expect(await healthAs(issue().node)).toMatch(/^200/);
    expect(await healthAs(issue().node, { maxVersion: "TLSv1.2" })).toMatch(/^E/);
  });

  it("serves clients, and warns, if the peer CA has not signed its own peer certificate", async () => {
    const peer = { ...filesFor("peer-"), "peer-trusted-ca-file": certificates.authority("unrelated").certFile };
    const values = { "listen-client-urls": `http://127.0.0.1:${port}`, ...peer };
    await open(values, "https");
    await put({ port }, "k", "v");
    // The transport reports the result of this check every second.
    const urls = { "advertise-client-urls": "http://a:1", "listen-peer-urls": `https://127.0.0.1:${peerPort}` };
    const { options } = await settingsOf(flags({ ...values, ...urls }));
    const credentials = new TlsCredentials(options.peerTls as PeerTlsOptions, { isMember: true });
    expect(await credentials.reloadIfChanged()).toContain("the other members would refuse it");
  });

  it("applies allowed names to peers in both directions, and tells only accepted peers the cluster ID", async () => {
    const { node, other } = issue();
    const values = { "listen-client-urls": `http://127.0.0.1:${port}`, ...filesFor("peer-"), "peer-cert-allowed-cn": "x,node" };
    const server = await open(values, "https");
    const address = `127.0.0.1:${peerPort}`;
    expect(await askClusterId(address, { tls: node })).toBe(server.node.status().clusterId);
    await expect(askClusterId(address, { tls: other })).rejects.toThrow("common name is not allowed");
    await expect(askClusterId(address)).rejects.toThrow("does not use TLS");
    await expect(askClusterId(address, { tls: { ...node, policy: { judge: () => "it is unwanted" } } })).rejects.toThrow(
      "it is unwanted",
    );
  });
});
