/** Parses the URLs in etcd's flags, and turns the client URLs into listeners. */
import { type HostAndPort, parseAddress } from "@quorate/raft/internal";
import type { Listener } from "../../server/index.js";
import { isAddress } from "../../server/options/types.js";
import { CLIENT_URL_LIMIT_BYTES, CLIENT_URLS_LIMIT } from "../../store/commands.js";
import { shown } from "../parsing/values.js";
import { type GivenFlags, misconfigured } from "./given.js";

export type EtcdListener = Required<Listener>;

export interface EtcdUrl {
  readonly text: string;
  readonly isSecure: boolean;
  readonly isUnix: boolean;
  /** host:port, or the path of a Unix socket. */
  readonly address: string;
}

export function parseUrl(origin: string, text: string): EtcdUrl {
  const [, unixScheme, path] = /^(unixs?):(?:\/\/)?(.+)$/.exec(text) ?? [];
  if (path !== undefined) return { text, isSecure: unixScheme === "unixs", isUnix: true, address: path };
  const [, scheme, address = ""] = /^(https?):\/\/([^/]*)\/?$/i.exec(text) ?? [];
  if (scheme === undefined || !isAddress(address, 0))
    throw misconfigured(`${origin} contains ${shown(text)}: write each URL with a port and no path, like http://10.0.0.1:2379`);
  return { text: text.replace(/\/$/, ""), isSecure: scheme.toLowerCase() === "https", isUnix: false, address };
}

export function urlsOf(given: GivenFlags, flag: string, standard?: string): readonly EtcdUrl[] {
  const texts = given.list(flag);
  return (texts.length === 0 && standard !== undefined ? [standard] : texts).map((text) => parseUrl(given.origin(flag), text));
}

/** For a URL that is not a Unix socket. */
export function tcpAddressOf({ address }: EtcdUrl): HostAndPort {
  return parseAddress(address, 0) as HostAndPort;
}

const DEFAULT_CLIENT_URL = "http://localhost:2379";

/** An address that is listed with both schemes accepts both TLS and plaintext, as in etcd. */
export function listenersOf(given: GivenFlags): readonly EtcdListener[] {
  const hasHttpUrls = given.list("listen-client-http-urls").length > 0;
  const groups = [
    ["listen-client-urls", hasHttpUrls ? "grpc" : "everything", DEFAULT_CLIENT_URL],
    ["listen-client-http-urls", "http", undefined],
    ["listen-metrics-urls", "monitoring", undefined],
  ] as const;
  const listeners = new Map<string, EtcdListener>();
  for (const [flag, serves, standard] of groups) {
    const option = given.origin(flag);
    for (const url of urlsOf(given, flag, standard)) {
      // A Unix socket may be named like a TCP address.
      const key = `${url.isUnix ? "unix" : "tcp"} ${url.address}`;
      const same = listeners.get(key);
      if (same !== undefined && same.option !== option)
        throw misconfigured(`${same.option} and ${option} both contain ${url.address}: give them different ports`);
      listeners.set(key, {
        address: url.isUnix ? url.address : tcpAddressOf(url),
        accepts: {
          tls: url.isSecure || same?.accepts.tls === true,
          plaintext: !url.isSecure || same?.accepts.plaintext === true,
        },
        serves,
        option,
      });
    }
  }
  return [...listeners.values()];
}

export function advertisedClientUrls(given: GivenFlags): readonly string[] {
  const flag = "advertise-client-urls";
  // etcd applies this rule to flags and variables, but not to the config file.
  if (given.text(flag) === undefined && given.has("listen-client-urls") && !given.isFromFile)
    throw misconfigured("--advertise-client-urls is required when --listen-client-urls is set explicitly");
  const urls = urlsOf(given, flag, DEFAULT_CLIENT_URL).map(({ text }) => text);
  if (urls.length > CLIENT_URLS_LIMIT || urls.some((url) => Buffer.byteLength(url) > CLIENT_URL_LIMIT_BYTES))
    throw given.invalid(flag, `it may list at most ${CLIENT_URLS_LIMIT} URLs of at most ${CLIENT_URL_LIMIT_BYTES} bytes each`);
  return urls.sort();
}
