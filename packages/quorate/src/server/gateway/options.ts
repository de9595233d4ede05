/** The options of the JSON gateway. */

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
