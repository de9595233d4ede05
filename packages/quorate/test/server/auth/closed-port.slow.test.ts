/** A client port beyond loopback serves only health checks and metrics until it is protected. stale-member.test.ts has the races. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { CertificateFolder, CLI, hasNamespaces, Processes, PUBLIC_HOSTS, QUORATE_BUNDLE } from "@quorate/test-support";
import { afterEach, beforeEach, describe, expect, onTestFinished, test } from "vitest";
import { PORT_CLOSED, PORT_CLOSED_REASON } from "../../../src/api/auth/closed-port.js";
import { connect, type StoreOptions } from "../../../src/index.js";
import { Election } from "../../../src/protocol/gen/election_pb.js";
import { KV } from "../../../src/protocol/gen/kv_pb.js";
import { Lease } from "../../../src/protocol/gen/lease_pb.js";
import { Watch } from "../../../src/protocol/gen/watch_pb.js";
import { quorate } from "../../embedded/commands.js";
import { bytes } from "../../store/harness.js";
import { post } from "../gateway/client.js";
import { openSingle } from "../single.js";
import { Caller, FAST, NO_USER } from "./caller.js";
import { type Namespace, openNamespace } from "./namespace.js";

const [PUBLIC_IP] = PUBLIC_HOSTS;
const CLOSED = PORT_CLOSED.message;
const key = bytes("key");
const PROGRAM = `
import(process.argv[1]).then(async (quorate) => {
  const member = await quorate[process.argv[2]](JSON.parse(process.argv[3]));
  await member.ready;
  await member.put?.("key", "in process");
  console.log(JSON.stringify(member.readiness()));
  process.stdin.resume();
});
`;

let processes: Processes;
let namespace: Namespace;

/** Resolves with its readiness once it has a leader. */
async function open(call: "openServer" | "openStore", more: Partial<StoreOptions>) {
  const directory = processes.folder();
  const common = { name: "a", cluster: "a=127.0.0.1:2380", directory, advertiseClient: "https://a.test:2379", auth: FAST };
  const options = JSON.stringify({ ...common, electionTimeoutMs: 200, segmentBytes: 1024 * 1024, ...more });
  const child = namespace.node(call, ["-e", PROGRAM, QUORATE_BUNDLE, call, options]);
  const readiness: unknown = JSON.parse(await child.waitForLine(() => true, "its readiness"));
  return { child, directory, readiness };
}

async function enableAuthentication(directory: string): Promise<void> {
  expect(await quorate(`user add root:secret --data ${directory}`)).toBe("0 User root created");
  expect(await quorate(`auth enable --data ${directory} --timeout-ms 30000`)).toBe("0 Authentication Enabled");
}

async function readyz(port: number): Promise<string> {
  const response = await post(port, "/readyz", "", {}, "GET").catch(() => null);
  return response?.text ?? "no response";
}

describe.runIf(hasNamespaces())("in a network namespace", () => {
  beforeEach(async () => {
    processes = new Processes();
    namespace = await openNamespace(processes);
  });
  afterEach(() => processes.endAll());

  test("every method and route is refused with the remedy, except health checks and metrics", async () => {
    const console = { actions: true };
    const twin = await openSingle(true, { console });
    await twin.close();
    await open("openServer", { listenClient: "0.0.0.0:2379", console });
    // A caller on loopback may be a proxy.
    const port = await namespace.relay("127.0.0.1", 2379);
    const served: string[] = [];
    for (const endpoint of twin.server.endpoints) {
      if (endpoint.kind === "http") {
        const { status, text } = await post(port, endpoint.path, endpoint.method === "GET" ? "" : {}, {}, endpoint.method);
        if (status !== 403 || !text.includes("--insecure-clients")) served.push(endpoint.path);
      } else {
        const stream = new Caller(port).open(endpoint.descriptor, 500);
        stream.send({});
        stream.finish();
        if ((await stream.ended) !== CLOSED) served.push(endpoint.path);
      }
    }
    const monitoring = /^\/(metrics$|health$|livez|readyz|grpc\.health\.v1\.Health\/)/;
    expect(served).toEqual(twin.server.endpoints.map(({ path }) => path).filter((path) => monitoring.test(path)));
    for (const path of ["/metrics", "/health", "/livez"]) expect((await post(port, path, "", {}, "GET")).status).toBe(200);
  });

  test.each(["openServer", "openStore"] as const)("%s is closed while authentication is disabled", async (call) => {
    const { child, directory, readiness } = await open(call, { listenClient: `${PUBLIC_IP}:2379` });
    const port = await namespace.relay(PUBLIC_IP, 2379);
    expect(readiness).toEqual({ ready: false, reason: PORT_CLOSED_REASON });
    await enableAuthentication(directory);
    expect(await readyz(port)).toBe("ok\n");
    expect(await new Caller(port).outcome(KV.method.range, { key })).toBe(NO_USER);

    const root = await new Caller(port).logIn("root", "secret");
    const { ID } = await root.call(Lease.method.leaseGrant, { TTL: 600n });
    await root.call(Election.method.campaign, { name: key, lease: ID });
    const watch = root.open(Watch.method.watch);
    watch.send({ requestUnion: { case: "createRequest", value: { key } } });
    const renewal = root.open(Lease.method.leaseKeepAlive);
    renewal.send({ ID });
    const observer = root.open(Election.method.observe);
    observer.send({ name: key });
    observer.finish();
    const streams = [watch, renewal, observer];
    for (const stream of streams) await stream.response(0);
    const headers = { authorization: root.token ?? "" };
    const overHttp = await fetch(`http://127.0.0.1:${port}/v3/watch`, {
      method: "POST",
      headers,
      body: '{"create_request":{"key":"YQ=="}}',
    });

    expect(await quorate(`auth disable --endpoints 127.0.0.1:${port} --user root:secret`)).toBe("0 Authentication Disabled");
    for (const stream of streams) expect(await stream.ended).toBe(CLOSED);
    expect(await overHttp.text()).toContain("--insecure-clients");
    expect(await root.outcome(KV.method.range, { key })).toBe(CLOSED);
    expect(await readyz(port)).toContain(`[-]client_access failed: ${PORT_CLOSED_REASON}`);
    expect(await quorate(`put key value --data ${directory}`)).toBe("0 OK");
    // One warning at startup, and one when the port has closed again.
    await expect.poll(() => child.errors.split(PORT_CLOSED_REASON).length - 1).toBe(2);
  });

  test.each([{ thread: true }, { shared: true }])(
    "a store with %o opens and works while its port is closed",
    async (placement) => {
      const { directory, readiness } = await open("openStore", { ...placement, listenClient: `${PUBLIC_IP}:2379` });
      expect(readiness).toEqual({ ready: false, reason: PORT_CLOSED_REASON });
      expect(await quorate(`get key --data ${directory}`)).toBe("0 key\nin process");
    },
  );

  test("three servers refuse clients at once, and all open when one is set up through its directory", async () => {
    const folder = processes.folder();
    const cluster = "a=127.0.0.1:1380,b=127.0.0.1:2380,c=127.0.0.1:3380";
    const ports: number[] = [];
    const serve = (name: string, port: number) =>
      namespace.node(name, [
        CLI,
        "serve",
        `--name=${name}`,
        `--cluster=${cluster}`,
        `--data=${join(folder, name)}`,
        `--client-listen=${PUBLIC_IP}:${port}`,
      ]);
    for (const [index, name] of ["a", "b", "c"].entries()) {
      serve(name, 1379 + 1000 * index);
      ports.push(await namespace.relay(PUBLIC_IP, 1379 + 1000 * index));
    }
    for (const port of ports) await expect.poll(() => readyz(port)).toMatch(/linearizable_read ok.*--insecure-clients/s);

    const endpoints = ports.map((port) => `127.0.0.1:${port}`);
    await using anonymous = connect({ endpoints });
    await using root = connect({ endpoints, auth: { user: "root", password: "secret" } });
    const refusal = { outcome: "not-executed", retry: "never", message: expect.stringContaining(PORT_CLOSED_REASON) };
    // Retries would outlast the test.
    const patient = { timeoutMs: 600_000 };
    for (const store of [anonymous, root]) {
      await expect(store.put("key", "value", patient)).rejects.toMatchObject(refusal);
      await expect(store.get("key", patient)).rejects.toMatchObject(refusal);
      await expect(store.watch("key")[Symbol.asyncIterator]().next()).rejects.toThrow(PORT_CLOSED_REASON);
    }
    for (const command of [`member list --endpoints ${endpoints[0]}`, `backup ${endpoints[0]} ${join(folder, "backup")}`])
      expect(await quorate(command)).toMatch(/^1 .*--insecure-clients/s);

    await enableAuthentication(join(folder, "b"));
    for (const port of ports) await expect.poll(() => readyz(port)).toBe("ok\n");
    await expect.poll(() => root.put("key", "value").then(() => "written", String)).toBe("written");
  });

  test("each listen address is judged by itself", async () => {
    const folder = new CertificateFolder();
    onTestFinished(() => folder.remove());
    const ca = folder.authority("ca");
    const { certFile, keyFile } = ca.issue("server", { extendedKeyUsage: "serverAuth" });
    const client = ca.issue("client", { extendedKeyUsage: "clientAuth" });
    const credentials = { ca: readFileSync(ca.certFile), cert: readFileSync(client.certFile), key: readFileSync(client.keyFile) };
    const mutual = { certFile, keyFile, trustedCaFile: ca.certFile };
    const plain = { tls: false, plaintext: true };
    const cases = [
      [PUBLIC_IP, { insecureClients: true }, undefined, "ok"],
      [PUBLIC_IP, { insecureClients: false }, undefined, CLOSED],
      ["localhost", {}, undefined, "ok"],
      ["127.1", {}, undefined, "ok"],
      ["0", {}, undefined, CLOSED],
      ["::", {}, undefined, CLOSED],
      [PUBLIC_IP, { clientTls: mutual }, undefined, "ok"],
      [PUBLIC_IP, { clientTls: { certFile, keyFile } }, undefined, CLOSED],
      [PUBLIC_IP, { clientTls: { ...mutual, optional: true } }, { tls: true, plaintext: false }, CLOSED],
      [PUBLIC_IP, { clientTls: mutual }, { tls: true, plaintext: true }, CLOSED],
      [PUBLIC_IP, { clientTls: mutual }, plain, CLOSED],
    ] as const;
    for (const [index, [host, options, accepts, expected]] of cases.entries()) {
      const [port, localPort] = [3000 + index, 4000 + index];
      const clientListeners = [
        { address: { host, port }, ...(accepts !== undefined && { accepts }) },
        { address: { host: "127.0.0.1", port: localPort }, accepts: plain },
        { address: join(processes.folder(), "socket") },
        { address: { host: PUBLIC_IP, port: 5000 + index }, accepts: plain, serves: "monitoring" } as const,
      ];
      const { child, readiness } = await open("openServer", {
        ...options,
        clientListeners,
        cluster: `a=127.0.0.1:${6000 + index}`,
      });
      const tls =
        "clientTls" in options && accepts !== plain ? { ...credentials, checkServerIdentity: () => undefined } : undefined;
      const caller = new Caller(await namespace.relay(host === PUBLIC_IP ? host : "127.0.0.1", port), undefined, tls);
      expect(await caller.outcome(KV.method.put, { key }), `case ${index}`).toBe(expected);
      expect(readiness).toMatchObject({ ready: expected === "ok" });
      expect(await new Caller(await namespace.relay("127.0.0.1", localPort)).outcome(KV.method.put, { key })).toBe("ok");
      child.kill("SIGKILL");
    }
  });

  test("quorate etcd, and a server with QUORATE_INSECURE_CLIENTS, serve anyone under any host name", async () => {
    const url = `http://${PUBLIC_IP}:2379`;
    namespace.node("etcd", [
      CLI,
      "etcd",
      `--data-dir=${processes.folder()}`,
      `--listen-client-urls=${url},http://127.0.0.1:2379`,
      `--advertise-client-urls=${url}`,
    ]);
    const flags = ["--name=a", "--cluster=a=127.0.0.1:3380", `--data=${processes.folder()}`, `--client-listen=${PUBLIC_IP}:3379`];
    namespace.node("serve", [CLI, "serve", ...flags], { QUORATE_INSECURE_CLIENTS: "true" });
    for (const [host, inner] of [
      [PUBLIC_IP, 2379],
      ["127.0.0.1", 2379],
      [PUBLIC_IP, 3379],
    ] as const) {
      const port = await namespace.relay(host, inner);
      await expect.poll(() => readyz(port)).toBe("ok\n");
      expect((await post(port, "/v3/kv/put", { key: "YQ==" }, { host: "any.example" })).status).toBe(200);
    }
  });
});
