/**
 * The request pipeline. Every gRPC method and HTTP route is registered here, and transports only ever get the registered
 * endpoints, so no request can bypass the interceptors.
 *
 * An interceptor runs once per endpoint, at startup, and returns the endpoint to serve in its place. A call therefore pays only
 * for the wrappers that apply to its method, and allocates nothing for them.
 *
 * To apply a rule to all requests, including in-process calls, add an interceptor to the list in api/services.ts:
 *
 *   const requireCertificate: Interceptor = (endpoint) =>
 *     withCheck(endpoint, ({ caller }) => {
 *       if (caller.transport !== "in-process" && caller.certificateName === null)
 *         throw new GrpcError(GrpcCode.UNAUTHENTICATED, "a client certificate is required");
 *     });
 *
 * - Interceptors do not see unknown paths, callers that fail the TLS checks, calls beyond the transport's limits, or calls to a
 *   stopping server.
 * - A request to the JSON gateway passes through twice: as an HTTP route, and then as its gRPC method, without a certificate
 *   name.
 * - A new transport must pass errors through `mappedError`. Catching them in `handle` would cost every call another promise.
 */
import type { DescMethod } from "@bufbuild/protobuf";
import { type CallContext, type ErrorMapper, mappedError } from "../../transport/context.js";
import type { Method, Routes } from "../../transport/grpc/router.js";
import type { HttpRoute } from "../../transport/http/route.js";

interface Traits {
  /** The endpoint responds before the member has opened its node, as health checks must. */
  readonly servesWhileStarting?: true;
  /** The route only translates requests for the gRPC method with this path, whose interceptors then decide on them. */
  readonly forwardsTo?: string;
}

export type RpcEndpoint = Method &
  Traits & {
    readonly path: string;
    readonly descriptor: DescMethod;
  };

export type HttpEndpoint = HttpRoute & Traits;

export type Endpoint = RpcEndpoint | HttpEndpoint;

/** Returns the endpoint with its handler wrapped, or unchanged if the interceptor does not apply to it. */
export type Interceptor = <E extends Endpoint>(endpoint: E) => E;

export class Pipeline {
  readonly #interceptors: readonly Interceptor[];
  readonly #methods = new Map<string, RpcEndpoint>();
  readonly #httpRoutes: HttpEndpoint[] = [];

  /** The first interceptor is the outermost: it sees a request first, and an error last. */
  constructor(interceptors: readonly Interceptor[]) {
    this.#interceptors = interceptors;
  }

  /** The gRPC methods by path. A live view, so a service can be given it before the services that it calls are registered. */
  get methods(): Routes {
    return this.#methods;
  }

  get httpRoutes(): readonly HttpRoute[] {
    return this.#httpRoutes;
  }

  get endpoints(): readonly Endpoint[] {
    return [...this.#methods.values(), ...this.#httpRoutes];
  }

  /** Returns the endpoint to serve, for a transport that has endpoints of its own. */
  intercept<E extends Endpoint>(endpoint: E): E {
    return this.#interceptors.reduceRight((inner, intercept) => intercept(inner), endpoint);
  }

  register(endpoints: readonly Endpoint[]): void {
    for (const endpoint of endpoints) {
      const served = this.intercept(endpoint);
      if (served.kind === "http") this.#httpRoutes.push(served);
      else if (this.#methods.has(served.path)) throw new Error(`${served.path} is registered twice`);
      else this.#methods.set(served.path, served);
    }
  }
}

/** Runs `check` before the handler of any kind of endpoint. The check rejects a request by throwing a GrpcError. */
export function withCheck<E extends Endpoint>(endpoint: E, check: (context: CallContext) => void): E {
  const inner: Endpoint = endpoint;
  if (inner.kind === "stream") {
    const { open } = inner;
    const checked: typeof open = (call) => {
      check(call.context);
      return open(call);
    };
    return { ...endpoint, open: checked };
  }
  const handle: (request: never, context: CallContext) => unknown = inner.handle;
  const checked: typeof handle = (request, context) => {
    check(context);
    return handle(request, context);
  };
  return { ...endpoint, handle: checked };
}

/** Passes the endpoint's errors through `map`, after the mappers that it already has. */
export function withErrorMapper<E extends Endpoint>(endpoint: E, map: ErrorMapper): E {
  const mapError: ErrorMapper = (error, context) => map(mappedError(endpoint, error, context), context);
  return { ...endpoint, mapError };
}
