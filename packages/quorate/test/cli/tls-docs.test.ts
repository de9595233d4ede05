/** Runs the certificate commands of the TLS guide as printed, and checks that `serve` accepts the resulting files. */
import { execFileSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { TlsCredentials } from "@quorate/raft/internal";
import { CertificateFolder, hasOpenssl } from "@quorate/test-support";
import { afterAll, expect, test } from "vitest";
import { run } from "../../src/cli/program.js";
import type { ServeSettings } from "../../src/cli/serve/options.js";
import { NO_ACTIONS } from "./no-actions.js";

const folder = new CertificateFolder();
afterAll(() => folder.remove());

const page = readFileSync(new URL("../../../../docs/guides/tls.md", import.meta.url), "utf8");
const [, section = ""] = /\n## Setting up TLS\n(.*?)\n## /s.exec(page) ?? [];
const [authority = "", certificates = "", serve = "", clients = ""] = [...section.matchAll(/```sh\n(.*?)```/gs)].map(
  ([, code = ""]) => code,
);
const wordsOf = (command: string): string[] => command.replaceAll("\\\n", " ").trim().split(/\s+/).slice(1);

test.skipIf(!hasOpenssl())("the guide's certificates are issued for the nodes and the client that it names", () => {
  execFileSync("sh", ["-e"], { input: authority + certificates, cwd: folder.path, stdio: ["pipe", "ignore", "ignore"] });
  const file = (name: string): string => join(folder.path, name);
  for (const [index, name] of ["a", "b", "c"].entries()) {
    const files = { certFile: file(`${name}-peer.crt`), keyFile: file(`${name}-peer.key`), trustedCaFile: file("peer-ca.crt") };
    const forClients = { certFile: file(`${name}.crt`), keyFile: file(`${name}.key`) };
    expect(() => new TlsCredentials({ ...forClients, trustedCaFile: file("ca.crt") }, { isMember: true })).not.toThrow();
    expect(() => new TlsCredentials({ ...files, ...forClients }, { isMember: true })).toThrow("is not signed by a CA");
    expect(() => new TlsCredentials(files, { isMember: true })).not.toThrow();
    const certificate = new X509Certificate(readFileSync(files.certFile));
    expect(certificate.checkIP(`10.0.0.${index + 1}`)).toBe(`10.0.0.${index + 1}`);
    expect([certificate.ca, certificate.verify(new X509Certificate(readFileSync(files.trustedCaFile)).publicKey)]).toEqual([
      false,
      true,
    ]);
  }
  expect(() => new TlsCredentials({ certFile: file("client.crt"), keyFile: file("client.key") }, { isMember: true })).toThrow(
    "not valid for both",
  );
});

test("the guide's node and client commands are valid", async () => {
  const served: ServeSettings[] = [];
  const asked: unknown[] = [];
  const actions = {
    ...NO_ACTIONS,
    serve: async (settings: ServeSettings) => {
      served.push(settings);
      return 0;
    },
    kv: async (settings: unknown) => {
      asked.push(settings);
      return 0;
    },
  };
  const [put = ""] = clients.split("\n");
  for (const command of [serve, put]) expect(await run(wordsOf(command), actions, { out: () => {}, error: () => {} })).toBe(0);
  const own = { certFile: "a.crt", keyFile: "a.key", trustedCaFile: "ca.crt" };
  const peerTls = { certFile: "a-peer.crt", keyFile: "a-peer.key", trustedCaFile: "peer-ca.crt" };
  expect(served).toMatchObject([{ clientTls: own, peerTls, advertiseClient: "https://10.0.0.1:2379" }]);
  expect(asked).toMatchObject([{ endpoints: ["https://10.0.0.1:2379"], tls: { certFile: "client.crt" } }]);
});
