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
import { CLI, freePorts, Processes, present, until } from "@quorate/test-support";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { bytes, connect } from "../../src/index.js";
import { FOLDER, type Manifest, readManifests, SECRET } from "./files.js";

function installed(program: string | undefined, probe = "--version"): string | undefined {
  if (program !== undefined && spawnSync(program, [probe]).status === 0) return program;
  console.log(`${program === undefined ? "run npm run suite -- manifests" : `${program} is not installed`}`);
  return undefined;
}

const APISERVER = installed(process.env["MANIFESTS_APISERVER"]);
const CONTROLLERS = installed(process.env["MANIFESTS_CONTROLLERS"]);
const canUpdate = CONTROLLERS !== undefined && installed("kubectl", "--help") !== undefined;
const COMPOSE = installed(process.env["MANIFESTS_COMPOSE"]);

interface Pod {
  readonly metadata: { readonly name: string; readonly annotations?: { readonly release?: string } };
}

const processes = new Processes();
afterAll(() => processes.endAll());

describe.skipIf(APISERVER === undefined)("a kube-apiserver that stores its objects in Quorate", () => {
  let folder = "";
  let ports: number[] = [];

  async function call(method: string, path: string, body?: object) {
    const ca = readFileSync(join(folder, "apiserver.crt"));
    const type = method === "PATCH" ? "application/merge-patch+json" : "application/json";
    const headers = { authorization: `Bearer ${SECRET}`, "content-type": type };
    const sent = request({ host: "127.0.0.1", port: ports[2], method, path, ca, headers }).end(JSON.stringify(body));
    const [response] = (await once(sent, "response")) as [IncomingMessage];
    return { status: response.statusCode, warning: response.headers.warning, body: await text(response) };
  }

  function create(manifest: Manifest, namespace = "example") {
    const group = manifest.apiVersion === "v1" ? "api" : "apis";
    const path = `/${group}/${manifest.apiVersion}/namespaces/${namespace}/${manifest.kind.toLowerCase()}s`;
    return call("POST", `${path}?fieldValidation=Strict`, manifest);
  }

  beforeAll(async () => {
    [folder, ports] = [processes.folder(), await freePorts(3)];
    const [client = "", peer] = ports.map((port) => `127.0.0.1:${port}`);
    const data = join(folder, "data");
    processes.node("quorate", CLI, ["serve", "--name=a", `--cluster=a=${peer}`, `--client-listen=${client}`, `--data=${data}`]);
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

  test.each(["app.yaml", "servers.yaml", "../../objects/hosts.yaml"])("accepts %s without a warning", async (file) => {
    await using store = connect({ endpoints: [`127.0.0.1:${ports[0]}`], codec: bytes });
    // The server's own controllers may record events in the namespace at any time, for example about a new service's address.
    const isObject = (key: string): boolean => key.includes("/example/") && !key.startsWith("/registry/events/");
    const stored = async (): Promise<string[]> => (await store.list("/registry/")).map(({ key }) => key).filter(isObject);
    const before = await stored();
    for (const manifest of readManifests(file)) {
      const { status, warning, body } = await create(manifest);
      expect({ status, warning }, body).toEqual({ status: 201, warning: undefined });
    }
    const after = await stored();
    expect(after, after.join()).toHaveLength(before.length + 4);
  });

  /** Runs the controllers for StatefulSets and disruption budgets, and returns the path of a kubeconfig. */
  function startControllers(): string {
    const cluster = { server: `https://127.0.0.1:${ports[2]}`, "certificate-authority": join(folder, "apiserver.crt") };
    const config = {
      clusters: [{ name: "test", cluster }],
      users: [{ name: "test", user: { token: SECRET } }],
      contexts: [{ name: "test", context: { cluster: "test", user: "test" } }],
      "current-context": "test",
    };
    const path = join(folder, "kubeconfig");
    writeFileSync(path, JSON.stringify(config));
    processes.start("kube-controller-manager", CONTROLLERS ?? "", [
      `--kubeconfig=${path}`,
      "--controllers=statefulset,disruption,serviceaccount",
      "--leader-elect=false",
      "--secure-port=0",
    ]);
    return path;
  }

  test.skipIf(!canUpdate)("an update of the servers never stops one while another is unready", { timeout: 180_000 }, async () => {
    const kubeconfig = startControllers();
    for (const manifest of readManifests("servers.yaml")) await create(manifest, "default");
    const PODS = "/api/v1/namespaces/default/pods";
    const pods = async (): Promise<Pod[]> => (JSON.parse((await call("GET", PODS)).body) as { items: Pod[] }).items;
    const updated = async (): Promise<string[]> =>
      (await pods()).filter(({ metadata }) => metadata.annotations?.release === "2").map(({ metadata }) => metadata.name);
    // No kubelet runs, so the test reports the status.
    const report = (name: string, ready: "True" | "False") =>
      call("PATCH", `${PODS}/${name}/status`, { status: { phase: "Running", conditions: [{ type: "Ready", status: ready }] } });

    await expect.poll(pods, { timeout: 60_000 }).toHaveLength(3);
    await report("quorate-0", "True");
    await report("quorate-1", "False");
    await report("quorate-2", "True");
    const template = { metadata: { annotations: { release: "2" } } };
    await call("PATCH", "/apis/apps/v1/namespaces/default/statefulsets/quorate", { spec: { template } });
    const environment = { KUBECONFIG: kubeconfig, HOME: folder };
    const script = processes.start("update", "sh", [join(FOLDER, "kubernetes/update-servers.sh")], environment);
    const refusals = (): number => script.lines.filter((line) => line.startsWith("waiting")).length;

    // The unready pod goes first. The others stay until its replacement is ready, however often the script asks.
    await expect.poll(updated, { timeout: 60_000 }).toEqual(["quorate-1"]);
    await expect.poll(refusals, { timeout: 60_000 }).toBeGreaterThanOrEqual(2);
    expect(script.lines.filter((line) => line.startsWith("evicted"))).toEqual(["evicted pod/quorate-1"]);
    expect(await updated()).toEqual(["quorate-1"]);

    for (const count of [2, 3]) {
      for (const name of await updated()) await report(name, "True");
      await expect.poll(updated, { timeout: 60_000 }).toHaveLength(count);
    }
    for (const name of await updated()) await report(name, "True");
    expect(await script.ended).toMatchObject({ code: 0 });
    expect(script.errors).toBe("");

    // A fix reaches servers that are all unready.
    for (const name of await updated()) await report(name, "False");
    const fixed = { metadata: { annotations: { release: "3" } } };
    await call("PATCH", "/apis/apps/v1/namespaces/default/statefulsets/quorate", { spec: { template: fixed } });
    processes.start("fix", "sh", [join(FOLDER, "kubernetes/update-servers.sh")], environment);
    await expect.poll(updated, { timeout: 60_000 }).toEqual([]);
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
