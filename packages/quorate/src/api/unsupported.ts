/**
 * The parts of etcd's API that this server does not implement (see docs/reference/etcd-compatibility.md). A client that uses one
 * gets an explanation, and the operator gets a warning the first time.
 */

import { Maintenance } from "../protocol/gen/maintenance_pb.js";
import { pathOf } from "../protocol/rpc.js";
import { GrpcCode, GrpcError } from "../transport/grpc/status.js";
import { type HttpResponse, jsonResponse } from "../transport/http/route.js";
import type { RpcEndpoint } from "./pipeline/pipeline.js";

const VERSION_2 = /^\/v2\//;

export class UnsupportedApi {
  readonly #warn: (message: string) => void;
  readonly #warned = new Set<string>();

  /** `warn` is called once for each part. */
  constructor(warn: (message: string) => void) {
    this.#warn = warn;
  }

  routes(): RpcEndpoint[] {
    const descriptor = Maintenance.method.downgrade;
    const path = pathOf(descriptor);
    const handle = (): never => {
      throw new GrpcError(GrpcCode.UNIMPLEMENTED, this.#refusal("downgrades", path));
    };
    return [{ kind: "unary", path, descriptor, handle, servesWhileStarting: true }];
  }

  /** The response for an HTTP path of an unimplemented part, or null for any other path. */
  page(path: string): HttpResponse | null {
    if (!VERSION_2.test(path)) return null;
    const message = this.#refusal("version 2 of the API", path.slice(0, 100));
    // The error format of etcd's gateway.
    return jsonResponse(501, { error: message, code: GrpcCode.UNIMPLEMENTED, message });
  }

  #refusal(part: string, path: string): string {
    const refusal = `quorate does not have this part of etcd's API: ${part}`;
    if (!this.#warned.has(part)) this.#warn(`a client asked for ${path}, and ${refusal}`);
    this.#warned.add(part);
    return refusal;
  }
}
