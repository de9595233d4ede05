/** gRPC metrics, with the names that go-grpc-prometheus and etcd use. */
import type { Registry } from "prom-client";
import { type CallCounts, LATENCY_BOUNDS, STATUS_CODES } from "../../transport/grpc/call-counts.js";
import type { Method } from "../../transport/grpc/router.js";
import type { ServedMethod } from "../../transport/grpc/server.js";
import { counterOf, type Sample } from "./family.js";

type MethodLabel = "grpc_type" | "grpc_service" | "grpc_method";
type MethodLabels = Readonly<Record<MethodLabel, string>>;

const METHOD_LABELS: readonly MethodLabel[] = ["grpc_type", "grpc_service", "grpc_method"];
/** By number, spelled as in Go's gRPC. */
const CODE_NAMES: readonly string[] = [
  "OK",
  "Canceled",
  "Unknown",
  "InvalidArgument",
  "DeadlineExceeded",
  "NotFound",
  "AlreadyExists",
  "PermissionDenied",
  "ResourceExhausted",
  "FailedPrecondition",
  "Aborted",
  "OutOfRange",
  "Unimplemented",
  "Internal",
  "Unavailable",
  "DataLoss",
  "Unauthenticated",
];

type Methods = readonly (readonly [MethodLabels, CallCounts])[];

export function registerGrpcMetrics(registry: Registry, served: ReadonlyMap<string, ServedMethod>): Methods {
  const methods = [...served].map(([path, { method, counts }]) => [labelsOf(path, method), counts] as const);
  const eachMethod = (value: (counts: CallCounts) => number) => (): readonly Sample<MethodLabel>[] =>
    methods.map(([labels, counts]) => [labels, value(counts)]);
  const sum = (value: (counts: CallCounts) => number) => (): readonly Sample[] => [
    [{}, methods.reduce((total, [, counts]) => total + value(counts), 0)],
  ];
  counterOf(
    registry,
    "grpc_server_started_total",
    "Calls that were begun.",
    METHOD_LABELS,
    eachMethod((counts) => counts.started),
  );
  counterOf(
    registry,
    "grpc_server_handled_total",
    "Calls that have ended, by status code.",
    [...METHOD_LABELS, "grpc_code"],
    () =>
      // Codes that have not occurred are listed with 0, so that the first occurrence is an increase.
      methods.flatMap(([labels, { ended }]) =>
        CODE_NAMES.slice(0, STATUS_CODES).map((name, code) => [{ ...labels, grpc_code: name }, ended[code] ?? 0] as const),
      ),
  );
  counterOf(
    registry,
    "grpc_server_msg_received_total",
    "Messages received from clients.",
    METHOD_LABELS,
    eachMethod((counts) => counts.messagesReceived),
  );
  counterOf(
    registry,
    "grpc_server_msg_sent_total",
    "Messages sent to clients.",
    METHOD_LABELS,
    eachMethod((counts) => counts.messagesSent),
  );
  counterOf(
    registry,
    "etcd_network_client_grpc_received_bytes_total",
    "Bytes of messages received from clients.",
    [],
    sum((counts) => counts.bytesReceived),
  );
  counterOf(
    registry,
    "etcd_network_client_grpc_sent_bytes_total",
    "Bytes of messages sent to clients.",
    [],
    sum((counts) => counts.bytesSent),
  );
  return methods;
}

function labelsOf(path: string, method: Method): MethodLabels {
  const [, service = "", name = ""] = path.split("/");
  const streaming = method.kind === "stream" && method.clientStreams === true ? "bidi_stream" : "server_stream";
  return { grpc_type: method.kind === "unary" ? "unary" : streaming, grpc_service: service, grpc_method: name };
}

/**
 * Renders the latency histogram of each method that was called. prom-client's histograms are not used, because they look up
 * labels for each observation, which would slow down every call.
 */
export function latencyText(methods: Methods): string {
  const name = "grpc_server_handling_seconds";
  const lines = [`# HELP ${name} Time from the beginning of a call to its end.`, `# TYPE ${name} histogram`];
  for (const [labels, { latencies, latencySeconds }] of methods) {
    const count = latencies.reduce((total, each) => total + each, 0);
    if (count === 0) continue;
    const shown = Object.entries(labels).map(([label, value]) => `${label}="${value}"`);
    let below = 0;
    for (const [place, bound] of LATENCY_BOUNDS.entries()) {
      below += latencies[place] ?? 0;
      lines.push(`${name}_bucket{${shown.join(",")},le="${bound}"} ${below}`);
    }
    lines.push(`${name}_bucket{${shown.join(",")},le="+Inf"} ${count}`);
    lines.push(`${name}_sum{${shown.join(",")}} ${latencySeconds}`, `${name}_count{${shown.join(",")}} ${count}`);
  }
  return `${lines.join("\n")}\n`;
}
