/** A kube-apiserver on loopback, and a minimal client for it. */
import { generateKeyPairSync, randomUUID } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { request } from "node:https";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { type Child, freePort, type Processes, until } from "@quorate/test-support";

export interface KubeObject {
  readonly metadata: { readonly name: string; readonly uid: string; readonly resourceVersion: string };
}

export interface KubeList {
  readonly metadata: { readonly resourceVersion: string };
  readonly items: readonly KubeObject[];
}

export interface KubeWatch {
  /** The name of the object in each event so far. */
  readonly names: readonly string[];
  isOpen(): boolean;
  close(): void;
}

export class ApiServer {
  readonly #token = randomUUID();
  readonly #folder: string;
  readonly #port: number;
  readonly #launch: () => Child;
  #child: Child | null = null;

  private constructor(processes: Processes, program: string, port: number, storeFlags: readonly string[]) {
    this.#folder = processes.folder();
    this.#port = port;
    const [key, tokens] = [join(this.#folder, "accounts.key"), join(this.#folder, "tokens.csv")];
    writeFileSync(key, generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ type: "pkcs1", format: "pem" }));
    writeFileSync(tokens, `${this.#token},admin,admin,system:masters\n`);
    this.#launch = () =>
      processes.start("kube-apiserver", program, [
        ...storeFlags,
        "--bind-address=127.0.0.1",
        "--advertise-address=127.0.0.1",
        "--endpoint-reconciler-type=none",
        "--authorization-mode=RBAC",
        `--secure-port=${port}`,
        `--cert-dir=${this.#folder}`,
        `--token-auth-file=${tokens}`,
        "--service-cluster-ip-range=10.96.0.0/24",
        "--service-account-issuer=https://kubernetes.invalid",
        `--service-account-key-file=${key}`,
        `--service-account-signing-key-file=${key}`,
      ]);
  }

  static async plan(processes: Processes, program: string, storeFlags: readonly string[]): Promise<ApiServer> {
    return new ApiServer(processes, program, await freePort(), storeFlags);
  }

  async start(): Promise<void> {
    const child = this.#launch();
    this.#child = child;
    const isReady = async (): Promise<boolean> => {
      if (!child.running) throw new Error(`kube-apiserver exited: ${child.errors.slice(-4000)}`);
      return (await this.call("GET", "/readyz").catch(() => null))?.status === 200;
    };
    await until(isReady, () => `kube-apiserver to be ready: ${child.errors.slice(-4000)}`, 240_000, 250);
  }

  async stop(): Promise<void> {
    this.#child?.kill("SIGKILL");
    await this.#child?.ended;
  }

  async call(method: string, path: string, body?: object): Promise<{ readonly status: number; readonly body: string }> {
    const response = await this.#send(method, path, body);
    return { status: response.statusCode ?? 0, body: await text(response) };
  }

  /** Retries while the server is not ready for this kind of object, as with a new custom resource. */
  async succeed(method: string, path: string, body?: object): Promise<string> {
    let last = { status: 0, body: "" };
    const isAnswered = async (): Promise<boolean> => {
      last = await this.call(method, path, body);
      return ![404, 429, 503].includes(last.status);
    };
    await until(isAnswered, () => `${method} ${path}: ${last.body}`, 60_000, 250);
    if (last.status >= 300) throw new Error(`${method} ${path}: ${last.body}`);
    return last.body;
  }

  async list(path: string): Promise<KubeList> {
    return JSON.parse(await this.succeed("GET", path)) as KubeList;
  }

  async watch(path: string, resourceVersion: string): Promise<KubeWatch> {
    const response = await this.#send("GET", `${path}?watch=true&resourceVersion=${resourceVersion}`);
    const names: string[] = [];
    const lines = createInterface({ input: response });
    // A broken connection shows in `isOpen`.
    lines.on("error", () => undefined);
    lines.on("line", (line) => names.push((JSON.parse(line) as { readonly object: KubeObject }).object.metadata.name ?? ""));
    return { names, isOpen: () => !response.destroyed, close: () => void response.destroy() };
  }

  async #send(method: string, path: string, body?: object): Promise<IncomingMessage> {
    const ca = readFileSync(join(this.#folder, "apiserver.crt"));
    const type = method === "PATCH" ? "application/merge-patch+json" : "application/json";
    const headers = { authorization: `Bearer ${this.#token}`, "content-type": type };
    const sent = request({ host: "127.0.0.1", port: this.#port, method, path, ca, headers }).end(JSON.stringify(body));
    const [response] = (await once(sent, "response")) as [IncomingMessage];
    return response;
  }
}
