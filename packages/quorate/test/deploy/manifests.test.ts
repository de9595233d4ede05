/** Validates the Kubernetes and Compose files in examples/deploy with the real programs: `npm run suite -- manifests`. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { request } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { freePorts, Processes, present, until } from "@quorate/test-support";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { bytes, connect } from "../../src/index.js";
import { FOLDER, type Manifest, QUORATE, readManifests, SECRET } from "./files.js";

function installed(program: string | undefined): string | undefined {
  if (program !== undefined && spawnSync(program, ["--version"]).status === 0) return program;
  console.log(`skipped: ${program === undefined ? "run npm run suite -- manifests" : `${program} is not installed`}`);
  return undefined;
}

const APISERVER = installed(process.env["MANIFESTS_APISERVER"]);
const COMPOSE = installed(process.env["MANIFESTS_COMPOSE"]);

const processes = new Processes();
afterAll(() => processes.endAll());

describe.skipIf(APISERVER === undefined)("a kube-apiserver that stores its objects in Quorate", () => {
  let folder = "";
  let ports: number[] = [];

  async function call(method: string, path: string, body?: object) {
    const ca = readFileSync(join(folder, "apiserver.crt"));
    const headers = { authorization: `Bearer ${SECRET}`, "content-type": "application/json" };
    const sent = request({ host: "127.0.0.1", port: ports[2], method, path, ca, headers }).end(JSON.stringify(body));
    const [response] = (await once(sent, "response")) as [IncomingMessage];
    return { status: response.statusCode, warning: response.headers.warning, body: await text(response) };
  }

  function create(manifest: Manifest) {
    const group = manifest.apiVersion === "v1" ? "api" : "apis";
    const path = `/${group}/${manifest.apiVersion}/namespaces/example/${manifest.kind.toLowerCase()}s`;
    return call("POST", `${path}?fieldValidation=Strict`, manifest);
  }

  beforeAll(async () => {
    [folder, ports] = [processes.folder(), await freePorts(3)];
    const [client = "", peer] = ports.map((port) => `127.0.0.1:${port}`);
    const data = join(folder, "data");
    processes.node("quorate", QUORATE, [
      "serve",
      "--name=a",
      `--cluster=a=${peer}`,
      `--client-listen=${client}`,
      `--data=${data}`,
    ]);
    const [key, tokens] = [join(folder, "accounts.key"), join(folder, "tokens.csv")];
    writeFileSync(key, generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ type: "pkcs1", format: "pem" }));
    writeFileSync(tokens, `${SECRET},admin,admin,system:masters\n`);
    const server = processes.start("kube-apiserver", APISERVER ?? "", [
      `--etcd-servers=http://${client}`,
      "--bind-address=127.0.0.1",
      "--advertise-address=127.0.0.1",
      "--endpoint-reconciler-type=none",
      `--secure-port=${ports[2]}`,
      `--cert-dir=${folder}`,
      `--token-auth-file=${tokens}`,
      "--service-cluster-ip-range=10.96.0.0/24",
      "--service-account-issuer=https://kubernetes.invalid",
      `--service-account-key-file=${key}`,
      `--service-account-signing-key-file=${key}`,
    ]);
    const isReady = async (): Promise<boolean> => {
      if (!server.running) throw new Error(`kube-apiserver exited: ${server.errors}`);
      return (await call("GET", "/readyz").catch(() => null))?.status === 200;
    };
    await until(isReady, () => `kube-apiserver to be ready: ${server.errors.slice(-4000)}`, 100_000, 250);
    const labels = { "pod-security.kubernetes.io/warn": "restricted" };
    const { status, body } = await call("POST", "/api/v1/namespaces", { metadata: { name: "example", labels } });
    assert.equal(status, 201, body);
  });

  test.each(["app.yaml", "servers.yaml"])("accepts %s without a warning", async (file) => {
    await using store = connect({ endpoints: [`127.0.0.1:${ports[0]}`], codec: bytes });
    const stored = async (): Promise<number> =>
      (await store.list("/registry/")).filter(({ key }) => key.includes("/example/")).length;
    const before = await stored();
    for (const manifest of readManifests(file)) {
      const { status, warning, body } = await create(manifest);
      expect({ status, warning }, body).toEqual({ status: 201, warning: undefined });
    }
    expect(await stored()).toBe(before + 4);
  });

  test("rejects a misspelled field", async () => {
    const service = present(readManifests("app.yaml")[1], "service");
    const misspelled = JSON.parse(JSON.stringify(service).replace("NotReadyAddresses", "NotReadyAdresses")) as Manifest;
    expect(await create(misspelled)).toMatchObject({ status: 400, body: expect.stringContaining("unknown field") });
  });
});

describe.skipIf(COMPOSE === undefined)("docker compose config", () => {
  function config(secret: string) {
    // The command needs no container engine, so it is given a socket that does not exist.
    const home = processes.folder();
    const env = { HOME: home, DOCKER_HOST: `unix://${home}/none.sock`, QUORATE_SECRET: secret };
    const args = ["--file", join(FOLDER, "compose.yaml"), "config", "--format", "json"];
    return spawnSync(COMPOSE ?? "", args, { env: { ...env, PATH: process.env["PATH"] }, encoding: "utf8" });
  }

  test("accepts the file without a warning", () => {
    const { status, stdout, stderr } = config(SECRET);
    expect({ status, stderr }).toEqual({ status: 0, stderr: "" });
    const replica = { environment: { QUORATE_SECRET: SECRET }, networks: { default: { aliases: ["app-peers"] } } };
    expect(JSON.parse(stdout)).toMatchObject({ services: { "app-1": replica, "app-2": replica, "app-3": replica } });
  });

  test("says how to create a missing secret", () => {
    expect(config("")).toMatchObject({ status: 1, stderr: expect.stringContaining("openssl rand -hex 32") });
  });
});
