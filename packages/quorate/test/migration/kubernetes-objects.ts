/** The objects with which the Kubernetes test fills an API server. */
import { randomBytes } from "node:crypto";
import type { ApiServer } from "./api-server.js";

export const OBJECTS_PER_KIND = 50;
const NAMESPACE = "migrated";
const DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

const WIDGET_DEFINITION = {
  metadata: { name: "widgets.example.com" },
  spec: {
    group: "example.com",
    scope: "Namespaced",
    names: { kind: "Widget", plural: "widgets" },
    versions: [
      {
        name: "v1",
        served: true,
        storage: true,
        schema: { openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true } },
      },
    ],
  },
};

interface Kind {
  readonly api: string;
  readonly plural: string;
  readonly fields: (name: string, number: number) => object;
}

const KINDS: readonly Kind[] = [
  { api: "/api/v1", plural: "configmaps", fields: (_name, number) => ({ data: { text: "größe ✓".repeat(number ** 2 * 10) } }) },
  { api: "/api/v1", plural: "secrets", fields: () => ({ data: { key: randomBytes(256).toString("base64") } }) },
  { api: "/api/v1", plural: "services", fields: (name) => ({ spec: { selector: { name }, ports: [{ port: 80 }] } }) },
  { api: "/api/v1", plural: "serviceaccounts", fields: () => ({}) },
  // The API server attaches events to etcd leases.
  {
    api: "/api/v1",
    plural: "events",
    fields: (name) => ({ involvedObject: { kind: "Service", namespace: NAMESPACE, name }, reason: "Created" }),
  },
  {
    api: "/apis/apps/v1",
    plural: "deployments",
    fields: (name) => ({
      spec: {
        selector: { matchLabels: { name } },
        template: { metadata: { labels: { name } }, spec: { containers: [{ name, image: "app" }] } },
      },
    }),
  },
  {
    api: "/apis/example.com/v1",
    plural: "widgets",
    fields: (_name, size) => ({ apiVersion: "example.com/v1", kind: "Widget", spec: { size } }),
  },
];

/** The lists that are compared. They include what the API server creates at startup, but not its events, which come at any time. */
export const COLLECTIONS: readonly string[] = [
  ...KINDS.map(({ api, plural }) =>
    plural === "events" ? `${api}/namespaces/${NAMESPACE}/events?fieldSelector=reason=Created` : `${api}/${plural}`,
  ),
  "/api/v1/namespaces",
  "/apis/rbac.authorization.k8s.io/v1/clusterroles",
  DEFINITIONS,
];

/** Some objects are updated, and one of each kind is deleted, so that the store has history. */
export async function createObjects(server: ApiServer): Promise<void> {
  await server.succeed("POST", "/api/v1/namespaces", { metadata: { name: NAMESPACE } });
  await server.succeed("POST", DEFINITIONS, WIDGET_DEFINITION);
  const create = async ({ api, plural, fields }: Kind): Promise<void> => {
    const path = `${api}/namespaces/${NAMESPACE}/${plural}`;
    for (let number = 0; number <= OBJECTS_PER_KIND; number += 1) {
      const name = `object-${number}`;
      await server.succeed("POST", path, { metadata: { name }, ...fields(name, number) });
      if (number % 5 === 0) await server.succeed("PATCH", `${path}/${name}`, { metadata: { labels: { updated: "yes" } } });
    }
    await server.succeed("DELETE", `${path}/object-1`);
  };
  await Promise.all(KINDS.map(create));
}
