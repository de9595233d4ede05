/**
 * Third-party clients over TLS with client certificates, against three real servers that also use peer TLS. The clients are the
 * `etcd3` npm package, etcd's Go client and etcdctl. `npm run suite -- etcdctl` builds go-client and newer versions of etcdctl,
 * and sets GO_CLIENT and ETCDCTL_PROGRAMS.
 */
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { basename } from "node:path";
import { type Certificate, CertificateFolder, Processes } from "@quorate/test-support";
import { Etcd3 } from "etcd3";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Servers } from "../e2e/servers.js";

const installed = spawnSync("etcdctl", ["version"], { env: { ...process.env, ETCDCTL_API: "3" } }).status === 0;
const programs = (process.env["ETCDCTL_PROGRAMS"] ?? "").split(",").filter((program) => program !== "");
if (installed) programs.push("etcdctl");
else console.log("skipped: etcdctl is not installed (Debian: etcd-client)");
/** Empty outside the etcdctl suite, which builds the client, and reports a skip if it cannot. */
const goClients = [process.env["GO_CLIENT"] ?? []].flat();

describe("over TLS", () => {
  const folder = new CertificateFolder();
  let client: Certificate;
  let stranger: Certificate;
  const running = new Processes();
  let servers: Servers;
  beforeAll(async () => {
    const [members, clients] = [folder.authority("members"), folder.authority("clients")];
    const member = members.issue("member");
    client = clients.issue("client", { extendedKeyUsage: "clientAuth", names: "DNS:client.example" });
    stranger = members.issue("stranger");
    const own = ["--cert-file", member.certFile, "--key-file", member.keyFile, "--trusted-ca-file", clients.certFile];
    const peers = ["--peer-cert-file", member.certFile, "--peer-key-file", member.keyFile];
    servers = await Servers.start(running, { words: [...own, ...peers, "--peer-trusted-ca-file", members.certFile] });
    client = { ...client, trustedCaFile: members.certFile };
  });
  afterAll(async () => {
    await running.endAll();
    folder.remove();
  });

  function etcdctl(program: string, shown: Certificate | null, words: readonly string[]): ReturnType<typeof spawnSync> {
    const endpoints = servers.endpoints.map((endpoint) => `https://${endpoint}`).join(",");
    const own = shown === null ? [] : [`--cert=${shown.certFile}`, `--key=${shown.keyFile}`];
    return spawnSync(program, [`--endpoints=${endpoints}`, `--cacert=${client.trustedCaFile}`, ...own, ...words], {
      encoding: "utf8",
      env: { ...process.env, ETCDCTL_API: "3" },
    });
  }

  test.each(programs.map((program) => [basename(program), program] as const))(
    "%s reads, writes, and queries every member",
    (name, program) => {
      expect(etcdctl(program, client, ["put", name, "one"])).toMatchObject({ status: 0, stdout: "OK\n" });
      expect(etcdctl(program, client, ["get", name])).toMatchObject({ status: 0, stdout: `${name}\none\n` });
      expect(String(etcdctl(program, client, ["endpoint", "status"]).stdout).match(/https:/g)).toHaveLength(3);
      expect(etcdctl(program, client, ["endpoint", "health"])).toMatchObject({ status: 0 });
      for (const shown of [null, stranger]) {
        const refused = etcdctl(program, shown, ["--dial-timeout=1s", "--command-timeout=1s", "put", name, "two"]);
        expect(refused.status).not.toBe(0);
        expect(String(refused.stderr)).toContain("context deadline exceeded");
      }
      expect(etcdctl(program, client, ["get", name])).toMatchObject({ stdout: `${name}\none\n` });
    },
  );

  test.each(goClients)("Go's client writes, watches, and finds every member", (goClient) => {
    const endpoints = servers.endpoints.map((endpoint) => `https://${endpoint}`).join(",");
    const use = (certFile: string, keyFile: string): ReturnType<typeof spawnSync> =>
      spawnSync(goClient, [endpoints, client.trustedCaFile, certFile, keyFile, "go"], { encoding: "utf8" });
    expect(use(client.certFile, client.keyFile)).toMatchObject({ status: 0, stdout: "watched one\nasked 3\nread one\n" });
    for (const { certFile, keyFile } of [{ certFile: "", keyFile: "" }, stranger])
      expect(use(certFile, keyFile)).toMatchObject({
        status: 1,
        stderr: expect.stringContaining("context deadline exceeded"),
      });
  });

  test("etcd3 writes and watches, also after the leader was killed", async () => {
    const etcd = new Etcd3({
      // grpc-js sends the host as the TLS server name, which must not be an IP address.
      hosts: servers.endpoints.map((endpoint) => `https://${endpoint.replace("127.0.0.1", "localhost")}`),
      credentials: {
        rootCertificate: readFileSync(client.trustedCaFile),
        certChain: readFileSync(client.certFile),
        privateKey: readFileSync(client.keyFile),
      },
    });
    try {
      const watcher = await etcd.watch().key("watched").create();
      const seen = new Promise((resolve) =>
        watcher.once("put", ({ value }: { readonly value: Buffer }) => resolve(value.toString())),
      );
      await etcd.put("watched").value("one");
      expect(await seen).toBe("one");
      await watcher.cancel();
      const { killed } = await servers.killLeader();
      await expect
        .poll(
          async () =>
            etcd
              .put("after")
              .value("two")
              .then(
                () => true,
                () => false,
              ),
          { timeout: 60_000 },
        )
        .toBe(true);
      await servers.restart(killed);
      expect(await etcd.get("after").string()).toBe("two");
    } finally {
      etcd.close();
    }
  });
});
