/** The options of the JSON gateway. */

/** Options of the JSON gateway. */
export interface GatewayOptions {
  /**
   * The origins of web pages that may call the gateway, such as "https://admin.example.com". With "*", every page that a user
   * opens can use the server. Default: none. Programs other than browsers send no origin, and are not affected.
   */
  readonly allowedOrigins?: readonly string[];
  /**
   * Further host names that requests without TLS may use, on all HTTP routes of the client port. IP addresses, localhost and the
   * hosts of the listen address and the advertised client URLs are always allowed. By default, other names are rejected only if the
   * port listens on loopback. With this option, they are rejected on every address. "*" allows any name, except for the console.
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
