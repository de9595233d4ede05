/**
 * Prevents DNS rebinding, in which a site points its own name at this server and so becomes its origin. Its GET requests have no
 * Origin header, so only the Host header gives them away. An IP address or localhost cannot be rebound.
 *
 * Names are checked on a loopback address, where few are in use, and wherever the operator has listed them. With TLS, the
 * certificate already prevents rebinding. The console is always checked, because it is made for browsers.
 */
import { isIP } from "node:net";
import { isLocalhost } from "@quorate/raft/internal";
import type { Endpoint, Interceptor } from "../../api/index.js";
import { type CallContext, metadataValue } from "../../transport/context.js";
import { type HttpRoute, textResponse } from "../../transport/http/route.js";
import type { ServerOptions } from "../options/table.js";

const MAX_QUOTED = 100;

const CONSOLE_REMEDY = "allow it with --console-hosts (console.hosts in a program)";
const REMEDY =
  "advertise it with --advertise-client, or allow it with --gateway-hosts (--host-whitelist with quorate etcd, gateway.allowedHosts in a program)";

export class HostCheck {
  readonly #names = new Set<string>();
  readonly #applies: (context: CallContext) => boolean;

  /** `isLikeEtcd`: names are checked only if some are listed. */
  constructor(options: ServerOptions, isLikeEtcd: boolean) {
    const {
      gateway,
      console,
      listenClient,
      clientListeners = [],
      advertiseClient,
      advertiseClientUrls = [advertiseClient],
    } = options;
    const listed = typeof gateway === "object" ? (gateway.allowedHosts ?? []) : [];
    const listening = clientListeners.flatMap(({ address }) => (typeof address === "string" ? [] : [address.host]));
    for (const name of [...listed, ...listening, ...(typeof console === "object" ? (console.hosts ?? []) : [])])
      this.#names.add(canonical(name));
    this.allowUrls([...advertiseClientUrls, listenClient && `http://${listenClient}`]);
    const onLoopback = !listed.includes("*") && (listed.length > 0 || !isLikeEtcd);
    const elsewhere = !listed.includes("*") && listed.length > 0;
    this.#applies = ({ caller: { via } }) => via?.isEncrypted === false && (via.isLoopback ? onLoopback : elsewhere);
  }

  /** For the advertised URLs. With `discover`, they are not known until the node has started. */
  allowUrls(urls: readonly (string | undefined)[]): void {
    for (const url of urls) if (url !== undefined && URL.canParse(url)) this.#names.add(canonical(new URL(url).hostname));
  }

  readonly intercept: Interceptor = (endpoint) => {
    const inner: Endpoint = endpoint;
    if (inner.kind !== "http") return endpoint;
    const isConsole = inner.path.startsWith("/console");
    const handle: HttpRoute["handle"] = (request, context) => {
      const header = metadataValue(context.metadata, "host") ?? "";
      if (!(isConsole || this.#applies(context)) || this.#allows(header)) return inner.handle(request, context);
      const remedy = isConsole ? CONSOLE_REMEDY : REMEDY;
      return textResponse(
        421,
        `this server does not accept the host name ${quotedHeader(header)}: use an IP address, or ${remedy}`,
      );
    };
    return { ...endpoint, handle };
  };

  #allows(header: string): boolean {
    // A browser always sends the header, but the HTTP/1.0 health checks of load balancers do not.
    if (header === "") return true;
    const [, bracketed, plain] = /^(?:\[([\da-f:.]+)\]|([\w.-]+))(?::\d{1,5})?$/i.exec(header) ?? [];
    const host = canonical(bracketed ?? plain ?? "");
    return isIP(host) !== 0 || isLocalhost(host) || (host !== "" && this.#names.has(host));
  }
}

function canonical(host: string): string {
  return host.toLowerCase().replace(/\.$/, "");
}

/** Quotes a header's value for an error message. */
export function quotedHeader(value: string): string {
  return JSON.stringify(value.slice(0, MAX_QUOTED));
}
