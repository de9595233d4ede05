/** Derives the context of a gRPC call from the headers of a gateway request. */
import { type CallContext, type Metadata, metadataValue } from "../../transport/context.js";
import { type GrpcError, parseGrpcTimeout } from "../../transport/grpc/status.js";
import { malformed } from "./json-reader.js";

const METADATA_PREFIX = "grpc-metadata-";
const CREDENTIALS = ["authorization", "token"];

/** Returns an error if the Grpc-Timeout header is malformed. */
export function callContext(path: string, { caller, metadata: headers }: CallContext): CallContext | GrpcError {
  const timeout = metadataValue(headers, "grpc-timeout");
  const timeoutMs = timeout === undefined ? null : parseGrpcTimeout(timeout);
  if (timeout !== undefined && timeoutMs === null)
    return malformed(
      `Grpc-Timeout is ${JSON.stringify(timeout.slice(0, 20))}: it must be at most eight digits and one of H, M, S, m, u, n, such as 5S`,
    );
  // As in etcd, a certificate does not identify a user here. Browsers present certificates without being asked by the page.
  return { path, caller: { ...caller, certificateName: null }, metadata: metadataOf(headers), timeoutMs };
}

function metadataOf(headers: Metadata): Metadata {
  const metadata = Object.create(null) as Record<string, Metadata[string]>;
  for (const [name, value] of Object.entries(headers)) {
    if (name.startsWith(METADATA_PREFIX)) metadata[name.slice(METADATA_PREFIX.length)] = value;
  }
  for (const name of CREDENTIALS) if (headers[name] !== undefined) metadata[name] = headers[name];
  return metadata;
}
