/** The options of the JSON gateway. */
import { inspect } from "node:util";
import { checkOptionNames, invalid } from "@quorate/raft/runtime";

/** Options of the JSON gateway. */
export interface GatewayOptions {
  /**
   * The origins of web pages that may call the gateway, such as "https://admin.example.com". With "*", every page that a user
   * opens can use the server. Default: none. Programs other than browsers send no origin, and are not affected.
   */
  readonly allowedOrigins?: readonly string[];
  /**
   * If set, an HTTP request without TLS must address the server by one of these host names, an IP address or localhost. This
   * applies to all HTTP routes of the client port. Default, and with "*": any name.
   */
  readonly allowedHosts?: readonly string[];
}

export const ORIGIN_FORMAT = "a scheme and a host without a path, such as https://admin.example.com, or *";
export const HOST_FORMAT = "a host name without a scheme or port, such as etcd.internal, or *";

export function isOriginPattern(text: unknown): boolean {
  return text === "*" || (typeof text === "string" && /^[a-z][\w+.-]*:\/\/[^/?#@*\s]+\/?$/i.test(text) && URL.canParse(text));
}

export function isHostPattern(text: unknown): boolean {
  return typeof text === "string" && /^(\*|[\w-]+(\.[\w-]+)*\.?|\[[\da-f:.]+\]|[\da-f]*:[\da-f]*:[\da-f:.]*)$/i.test(text);
}

export function checkGatewayOptions(options: boolean | GatewayOptions | undefined): void {
  if (options === undefined || typeof options === "boolean") return;
  const example = '{ allowedOrigins: ["https://admin.example.com"] }';
  if (typeof options !== "object" || options === null || Array.isArray(options))
    throw invalid(`gateway is ${inspect(options)}: it must be true, false, or an object such as ${example}`);
  checkOptionNames("gateway", options, ["allowedOrigins", "allowedHosts"], example);
  const { allowedOrigins = [], allowedHosts = [] } = options;
  if (!Array.isArray(allowedOrigins) || !allowedOrigins.every(isOriginPattern))
    throw invalid(`gateway.allowedOrigins is ${inspect(allowedOrigins)}: it must be an array, and each item ${ORIGIN_FORMAT}`);
  if (!Array.isArray(allowedHosts) || !allowedHosts.every(isHostPattern))
    throw invalid(`gateway.allowedHosts is ${inspect(allowedHosts)}: it must be an array, and each item ${HOST_FORMAT}`);
}
