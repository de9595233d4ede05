/** etcd's flags for authentication and for the JSON gateway. */
import { type AuthOptions, MAX_TOKEN_TTL_MS } from "../../server/auth-options.js";
import { type GatewayOptions, HOST_FORMAT, isHostPattern, isOriginPattern, ORIGIN_FORMAT } from "../../server/gateway/options.js";
import { parseDuration } from "../../server/options/duration.js";
import type { GivenFlags } from "./given.js";

const JWT_FORM = "write it as simple, or as jwt,sign-method=RS256,priv-key=FILE,pub-key=FILE,ttl=10m";
const JWT_KEYS = ["sign-method", "priv-key", "pub-key", "ttl"];

export function authOf(given: GivenFlags): AuthOptions {
  const bcryptCost = bcryptCostOf(given);
  const common = { certificateUsers: given.isOn("client-cert-auth"), ...(bcryptCost !== undefined && { bcryptCost }) };
  const [type = "simple", ...pairs] = given.list("auth-token");
  if (type === "simple") {
    const seconds = given.clamped("auth-token-ttl", 1, MAX_TOKEN_TTL_MS / 1000);
    return { ...common, ...(seconds !== undefined && { tokenTtlMs: seconds * 1000 }) };
  }
  const values = new Map(pairs.map((pair) => [pair.split("=", 1)[0] ?? "", pair.slice(pair.indexOf("=") + 1)]));
  const [algorithm, privateKeyFile, publicKeyFile, ttl] = JWT_KEYS.map((key) => values.get(key));
  const ttlMs = parseDuration(ttl || "0");
  const arePairs = pairs.every((pair) => pair.includes("="));
  if (type !== "jwt" || !arePairs || algorithm === undefined || ttlMs === null) throw given.invalid("auth-token", JWT_FORM);
  for (const key of values.keys())
    if (!JWT_KEYS.includes(key))
      given.warnings.push(`${given.origin("auth-token")} has the unknown option ${key}, which is ignored`);
  return {
    ...common,
    ...(ttlMs > 0 && { tokenTtlMs: Math.min(Math.ceil(ttlMs), MAX_TOKEN_TTL_MS) }),
    jwt: {
      algorithm,
      ...(privateKeyFile !== undefined && { privateKeyFile }),
      ...(publicKeyFile !== undefined && { publicKeyFile }),
    },
  };
}

/** As in etcd, a cost that bcrypt does not support selects the default. */
function bcryptCostOf(given: GivenFlags): number | undefined {
  const cost = given.number("bcrypt-cost");
  if (cost === undefined || (cost >= 4 && cost <= 31)) return cost;
  given.warnings.push(`${given.origin("bcrypt-cost")} is ${cost}, which is not from 4 to 31: the default cost is used`);
  return undefined;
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
