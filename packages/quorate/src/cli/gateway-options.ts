/** The JSON gateway options of `quorate serve`. */
import type { Command } from "commander";
import { type GatewayOptions, HOST_FORMAT, isHostPattern, isOriginPattern, ORIGIN_FORMAT } from "../server/gateway/options.js";
import { usage } from "./failure.js";
import { shown } from "./values.js";

export interface GatewayArgs {
  readonly disableGateway?: boolean;
  readonly gatewayOrigins?: string;
  readonly gatewayHosts?: string;
}

export function addGatewayOptions(serve: Command): void {
  serve
    .option("--disable-gateway", "do not serve etcd's JSON gateway (/v3/…) on the client port")
    .option(
      "--gateway-origins <origins>",
      "the origins of web pages that may call the JSON gateway, as url,url,… (default: none)",
    )
    .option(
      "--gateway-hosts <names>",
      "accept HTTP requests without TLS only for these host names, IP addresses and localhost, as name,name,… (default: any name)",
    );
}

export function gatewaySettings(args: GatewayArgs): { readonly gateway?: false | GatewayOptions } {
  const { disableGateway, gatewayOrigins, gatewayHosts } = args;
  if (gatewayOrigins === undefined && gatewayHosts === undefined) return disableGateway === true ? { gateway: false } : {};
  if (disableGateway === true)
    throw usage(
      `--disable-gateway and ${gatewayOrigins === undefined ? "--gateway-hosts" : "--gateway-origins"} are both given: remove one of them`,
    );
  return {
    gateway: {
      allowedOrigins: listOf("--gateway-origins", gatewayOrigins, isOriginPattern, ORIGIN_FORMAT),
      allowedHosts: listOf("--gateway-hosts", gatewayHosts, isHostPattern, HOST_FORMAT),
    },
  };
}

function listOf(option: string, text: string | undefined, isValid: (item: string) => boolean, format: string): string[] {
  const items = text?.split(",").map((item) => item.trim()) ?? [];
  const wrong = items.find((item) => !isValid(item));
  if (wrong !== undefined) throw usage(`${option} contains ${shown(wrong)}: each item must be ${format}`);
  return items;
}
