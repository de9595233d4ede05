/**
 * The parts of etcd's API that this server does not have (also listed in docs/reference/etcd-api.md). A client that uses one gets an
 * explanation, and the first time the operator gets a warning.
 */

import type { Method } from "../transport/grpc/router.js";
import { GrpcCode, GrpcError } from "../transport/grpc/status.js";
import type { HttpAnswer } from "../transport/http/page.js";

const AUTH_METHODS = [
  ...["AuthEnable", "AuthDisable", "AuthStatus", "Authenticate"],
  ...["UserAdd", "UserGet", "UserList", "UserDelete", "UserChangePassword", "UserGrantRole", "UserRevokeRole"],
  ...["RoleAdd", "RoleGet", "RoleList", "RoleDelete", "RoleGrantPermission", "RoleRevokePermission"],
];

const METHODS: readonly (readonly [part: string, paths: readonly string[]])[] = [
  ["users, roles and passwords", AUTH_METHODS.map((name) => `/etcdserverpb.Auth/${name}`)],
  ["ranges as streams", ["/etcdserverpb.KV/RangeStream"]],
  ["downgrades", ["/etcdserverpb.Maintenance/Downgrade"]],
];

/** etcd serves its API as JSON below these paths, by version. */
const GATEWAY = /^\/v3(alpha|beta)?\//;
const VERSION_2 = /^\/v2\//;

export class UnsupportedApi {
  readonly #warn: (message: string) => void;
  readonly #told = new Set<string>();

  /** `warn` is called once for each part. */
  constructor(warn: (message: string) => void) {
    this.#warn = warn;
  }

  /** To be looked up before the existing methods. */
  routes(): readonly (readonly [string, Method])[] {
    return METHODS.flatMap(([part, paths]) =>
      paths.map((path): [string, Method] => {
        const handle = (): never => {
          throw new GrpcError(GrpcCode.UNIMPLEMENTED, this.#refusal(part, path));
        };
        return [path, { kind: "unary", handle }];
      }),
    );
  }

  /** Null: the path does not belong to such a part. */
  page(path: string): HttpAnswer | null {
    const part = GATEWAY.test(path) ? "the JSON gateway" : VERSION_2.test(path) ? "version 2 of the API" : null;
    if (part === null) return null;
    const message = this.#refusal(part, path.slice(0, 100));
    // In the form of errors from etcd's gateway.
    const body = JSON.stringify({ error: message, code: GrpcCode.UNIMPLEMENTED, message });
    return { status: 501, type: "application/json", body };
  }

  #refusal(part: string, path: string): string {
    const refusal = `quorate does not have this part of etcd's API: ${part}`;
    if (!this.#told.has(part)) this.#warn(`a client asked for ${path}, and ${refusal}`);
    this.#told.add(part);
    return refusal;
  }
}
