/**
 * The HTTP routes of the client port: health checks, /version and /metrics in etcd 3.6's formats, and the membership API of
 * `quorate member`.
 */
import { API_VERSION, type Backend, type HttpEndpoint } from "../../api/index.js";
import { type HttpHandler, jsonResponse } from "../../transport/http/route.js";
import type { ServerMetrics } from "../metrics/server-metrics.js";
import { type ClosedReason, type DiscoveryHealth, healthPages } from "./health.js";
import { CHANGE_PATH, MEMBERS_PATH } from "./members/paths.js";

const VERSIONS = jsonResponse(200, { etcdserver: API_VERSION, etcdcluster: API_VERSION, storage: API_VERSION });

export function httpRoutes(
  backendNow: () => Backend,
  metrics: ServerMetrics | null,
  discovery: DiscoveryHealth | null = null,
  closedReason: ClosedReason | null = null,
): HttpEndpoint[] {
  // Loaded on first use, because its validation library would slow down every start.
  const members = () => import("./members/endpoint.js");
  return [
    monitoringRoute("/version", () => VERSIONS),
    ...healthPages(backendNow, metrics, discovery, closedReason).map(([path, handle]) => monitoringRoute(path, handle)),
    ...(metrics === null ? [] : [monitoringRoute("/metrics", metrics.page)]),
    membersRoute("GET", MEMBERS_PATH, async () => (await members()).listMembers(backendNow())),
    membersRoute("POST", CHANGE_PATH, async (request, context) =>
      (await members()).changeMembers(backendNow(), request, context),
    ),
  ];
}

function monitoringRoute(path: string, handle: HttpHandler): HttpEndpoint {
  return { kind: "http", method: "GET", path, handle, servesHead: true, servesWhileStarting: true };
}

function membersRoute(method: HttpEndpoint["method"], path: string, handle: HttpHandler): HttpEndpoint {
  return { kind: "http", method, path, handle, wrongMethodText: (given) => `${path} takes ${method}, not ${given}` };
}
