/** The output of `quorate status`: a table of the reachable endpoints, and a line for each unreachable one. */
import { alignColumns, printableJson } from "../output/table.js";

export interface EndpointStatus {
  readonly endpoint: string;
  /** Null if the member is not in the member list. */
  readonly name: string | null;
  readonly memberId: bigint;
  /** 0 if the server reports none. */
  readonly clusterId: bigint;
  /** The version of etcd's API. */
  readonly version: string;
  /** Null for etcd, and for Quorate 0.6.0 and older. */
  readonly quorateVersion: string | null;
  readonly dbSizeBytes: number;
  readonly isLeader: boolean;
  readonly isLearner: boolean;
  readonly term: number;
  readonly raftIndex: number;
  readonly appliedIndex: number;
  readonly errors: readonly string[];
}

export interface Unreachable {
  readonly endpoint: string;
  readonly why: string;
}

export type StatusResponse = EndpointStatus | Unreachable;

const HEADINGS = ["ENDPOINT", "NAME", "MEMBER ID", "VERSION", "DB SIZE", "LEADER", "TERM", "INDEX", "APPLIED", "QUORATE"];
const RIGHT_ALIGNED = new Set(["DB SIZE", "TERM", "INDEX", "APPLIED"]);

export function isUnreachable(response: StatusResponse): response is Unreachable {
  return "why" in response;
}

/** Says what is wrong if the endpoints belong to several clusters, and returns null otherwise. */
export function describeClusters(responses: readonly StatusResponse[]): string | null {
  const clusters = new Map<bigint, string[]>();
  for (const response of responses)
    if (!isUnreachable(response) && response.clusterId !== 0n)
      clusters.getOrInsert(response.clusterId, []).push(response.endpoint);
  if (clusters.size < 2) return null;
  const each = Array.from(clusters, ([id, endpoints]) => `cluster ${id.toString(16)} at ${endpoints.join(", ")}`);
  return `the endpoints belong to ${clusters.size} different clusters (${each.join("; ")}): stop the members of the wrong cluster, or remove their endpoints`;
}

export function renderStatus(responses: readonly StatusResponse[]): string[] {
  const reached = responses.filter((response): response is EndpointStatus => !isUnreachable(response));
  const clusters = describeClusters(responses);
  return [
    ...(reached.length === 0 ? [] : alignColumns(HEADINGS, reached.map(cellsOf), RIGHT_ALIGNED)),
    ...reached.flatMap(({ endpoint, errors }) => errors.map((error) => `${endpoint} says: ${error}`)),
    ...responses.filter(isUnreachable).map(({ endpoint, why }) => `unreachable: ${endpoint}: ${why}`),
    ...(clusters === null ? [] : [`error: ${clusters}`]),
  ];
}

/** Formats the statuses as one JSON object, with IDs in hexadecimal and sizes in bytes. */
export function statusJson(responses: readonly StatusResponse[]): string {
  const endpoints = responses.map((response) => {
    if (isUnreachable(response)) return { endpoint: response.endpoint, reachable: false, error: response.why };
    const { endpoint, memberId, clusterId, ...rest } = response;
    return { endpoint, reachable: true, memberId: memberId.toString(16), clusterId: clusterId.toString(16), ...rest };
  });
  return printableJson({ endpoints, error: describeClusters(responses) ?? undefined });
}

function cellsOf(status: EndpointStatus): string[] {
  return [
    status.endpoint,
    status.name ?? "-",
    status.memberId.toString(16),
    status.version,
    formatBytes(status.dbSizeBytes),
    status.isLeader ? "yes" : status.isLearner ? "learner" : "no",
    String(status.term),
    String(status.raftIndex),
    String(status.appliedIndex),
    status.quorateVersion ?? "-",
  ];
}

/** Formats a size in decimal units, with at most three digits before the decimal point. */
export function formatBytes(bytes: number): string {
  let value = bytes;
  for (const unit of ["B", "kB", "MB", "GB"]) {
    if (value < 999.95) return unit === "B" ? `${value} B` : `${value.toFixed(1)} ${unit}`;
    value /= 1000;
  }
  return `${value.toFixed(1)} TB`;
}
