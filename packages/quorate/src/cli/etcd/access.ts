/** etcd's flags for authentication and for the JSON gateway. */
import type { AuthOptions } from "../../server/auth-options.js";
import { type GatewayOptions, HOST_FORMAT, isHostPattern, isOriginPattern, ORIGIN_FORMAT } from "../../server/gateway/options.js";
import { parseDuration } from "../duration.js";
import type { GivenFlags } from "./given.js";

const JWT_FORM = "write it as simple, or as jwt,sign-method=RS256,priv-key=FILE,pub-key=FILE,ttl=10m";
const JWT_KEYS = ["sign-method", "priv-key", "pub-key", "ttl"];

export function authOf(given: GivenFlags): AuthOptions {
  const bcryptCost = given.number("bcrypt-cost", 4, 31);
  const common = { certificateUsers: given.isOn("client-cert-auth"), ...(bcryptCost !== undefined && { bcryptCost }) };
  const [type = "simple", ...pairs] = given.list("auth-token");
  if (type === "simple") {
    const seconds = given.number("auth-token-ttl");
    return { ...common, ...(seconds !== undefined && { tokenTtlMs: seconds * 1000 }) };
  }
  const values = new Map(pairs.map((pair) => [pair.split("=", 1)[0] ?? "", pair.slice(pair.indexOf("=") + 1)]));
  const [algorithm, privateKeyFile, publicKeyFile, ttl] = JWT_KEYS.map((key) => values.get(key));
  const ttlMs = parseDuration(ttl ?? "0");
  const isKnown = pairs.every((pair) => JWT_KEYS.some((key) => pair.startsWith(`${key}=`)));
  if (type !== "jwt" || !isKnown || algorithm === undefined || ttlMs === null) throw given.invalid("auth-token", JWT_FORM);
  return {
    ...common,
    ...(ttlMs > 0 && { tokenTtlMs: Math.ceil(ttlMs) }),
    jwt: {
      algorithm,
      ...(privateKeyFile !== undefined && { privateKeyFile }),
      ...(publicKeyFile !== undefined && { publicKeyFile }),
    },
  };
}

/** Unlike etcd, no origin is allowed by default, because any web page could otherwise use a server on localhost. */
export function gatewayOf(given: GivenFlags): GatewayOptions | false {
  const allowedOrigins = given.list("cors");
  const allowedHosts = given.list("host-whitelist");
  if (!allowedOrigins.every(isOriginPattern)) throw given.invalid("cors", `each item must be ${ORIGIN_FORMAT}`);
  if (!allowedHosts.every(isHostPattern)) throw given.invalid("host-whitelist", `each item must be ${HOST_FORMAT}`);
  if (given.isOn("enable-grpc-gateway", true)) return { allowedOrigins, allowedHosts };
  if (allowedHosts.length > 0 && !allowedHosts.includes("*"))
    throw given.invalid("host-whitelist", "it is enforced only together with --enable-grpc-gateway");
  return false;
}
