/** Parses the files in examples/deploy, and derives the commands that each platform would run. */
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { present } from "@quorate/test-support";
import { parse, parseAllDocuments } from "yaml";

export const FOLDER = fileURLToPath(new URL("../../../../examples/deploy", import.meta.url));
export const SECRET = randomBytes(32).toString("hex");

export type Variables = Readonly<Record<string, string>>;

export interface Workload {
  readonly command: readonly string[];
  readonly environment: (ip: string) => Variables;
  /** The DNS names that list a replica before it is ready. */
  readonly names: readonly string[];
  readonly readinessPath: string;
}

export function readExample(name: string): string {
  return readFileSync(join(FOLDER, name), "utf8");
}

function imageCommand(): readonly string[] {
  return JSON.parse(present(/^CMD (.*)$/m.exec(readExample("Dockerfile"))?.[1], "CMD")) as string[];
}

export function systemdWorkload(): Workload {
  const valuesOf = (key: string): string[] =>
    [...readExample("app.service").matchAll(new RegExp(`^${key}=(.*)$`, "gm"))].map(([, value = ""]) => value);
  const variables = Object.fromEntries(valuesOf("Environment").map((pair) => pair.split("="))) as Variables;
  return {
    command: present(valuesOf("ExecStart")[0], "ExecStart").split(" "),
    environment: () => ({ ...variables, QUORATE_SECRET: SECRET }),
    names: [],
    readinessPath: "/readyz",
  };
}

interface ComposeService {
  readonly environment: Variables;
  readonly networks: { readonly default: { readonly aliases: readonly string[] } };
  readonly healthcheck: { readonly test: readonly string[] };
}

export function composeWorkloads(): (Workload & { readonly healthcheck: readonly string[] })[] {
  const { services } = parse(readExample("compose.yaml").replace(/\$\{QUORATE_SECRET:\?.*\}/, SECRET), { merge: true }) as {
    readonly services: Readonly<Record<string, ComposeService>>;
  };
  return Object.values(services).map(({ environment, networks, healthcheck }) => ({
    command: imageCommand(),
    environment: () => environment,
    names: networks.default.aliases,
    readinessPath: "/readyz",
    healthcheck: healthcheck.test.slice(1),
  }));
}

interface Container {
  readonly command?: readonly string[];
  readonly env: readonly {
    readonly name: string;
    readonly value?: string;
    readonly valueFrom?: { readonly fieldRef?: { readonly fieldPath: string }; readonly secretKeyRef?: object };
  }[];
  readonly readinessProbe: { readonly httpGet: { readonly path: string } };
  readonly livenessProbe: { readonly httpGet: { readonly path: string } };
}

export interface Manifest {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: { readonly name: string };
  readonly spec: {
    readonly clusterIP?: string;
    readonly publishNotReadyAddresses?: boolean;
    readonly selector: object;
    readonly template?: {
      readonly metadata: { readonly labels: Variables };
      readonly spec: { readonly containers: readonly Container[] };
    };
  };
}

export function readManifests(file: string): Manifest[] {
  return parseAllDocuments(readExample(`kubernetes/${file}`)).map((document) => document.toJS() as Manifest);
}

export function kubernetesWorkload(file: string): Workload & { readonly livenessPath: string } {
  const manifests = readManifests(file);
  const template = present(manifests[0]?.spec.template, "pod template");
  const container = present(template.spec.containers[0], "container");
  const listsPods = ({ spec }: Manifest): boolean =>
    spec.clusterIP === "None" &&
    spec.publishNotReadyAddresses === true &&
    Object.entries(spec.selector).every(([label, value]) => template.metadata.labels[label] === value);
  return {
    command: container.command ?? imageCommand(),
    environment: (ip) => containerEnvironment(container, ip),
    names: manifests.filter(listsPods).map(({ metadata }) => metadata.name),
    readinessPath: container.readinessProbe.httpGet.path,
    livenessPath: container.livenessProbe.httpGet.path,
  };
}

/** As in Kubernetes, $(NAME) refers only to the variables that come before it. */
function containerEnvironment({ env }: Container, ip: string): Variables {
  const variables: Record<string, string> = {};
  for (const { name, value = "", valueFrom } of env) {
    if (valueFrom?.secretKeyRef !== undefined) variables[name] = `${SECRET}\n`;
    else if (/^status\.(pod|host)IP$/.test(valueFrom?.fieldRef?.fieldPath ?? "")) variables[name] = ip;
    else variables[name] = value.replaceAll(/\$\((\w+)\)/g, (reference, other: string) => variables[other] ?? reference);
  }
  return variables;
}
