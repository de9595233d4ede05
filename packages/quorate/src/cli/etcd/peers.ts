/** Turns etcd's peer URLs and --initial-cluster into the names and addresses that a Raft node uses. */
import { createHash } from "node:crypto";
import { networkInterfaces } from "node:os";
import { isEveryAddress } from "@quorate/raft/internal";
import { type Member, shown } from "../parsing/values.js";
import { type GivenFlags, misconfigured } from "./given.js";
import { type EtcdUrl, parseUrl, tcpAddressOf, urlsOf } from "./urls.js";

const DEFAULT_PEER_URL = "http://localhost:2380";
const MAX_NODE_NAME_BYTES = 64;
const HASH_DIGITS = 16;

export interface PeerFlags {
  readonly listen: EtcdUrl;
  /** The address in --initial-advertise-peer-urls, or null if that is not set. */
  readonly advertised: string | null;
  /** The address to use if neither the data directory nor --initial-cluster has one. */
  readonly fallback: string;
}

/** Fits a name into `maxBytes`. A hash of the whole name keeps shortened names distinct, and equal on all members. */
export function shortened(name: string, maxBytes = MAX_NODE_NAME_BYTES): string {
  const bytes = Buffer.from(name);
  if (bytes.length <= maxBytes) return name;
  const start = bytes.toString("utf8", 0, maxBytes - HASH_DIGITS - 1).replace(/\uFFFD+$/, "");
  return `${start}~${createHash("sha256").update(bytes).digest("hex").slice(0, HASH_DIGITS)}`;
}

/** etcd's examples advertise 0.0.0.0, which reaches the local machine when it is dialed. */
function dialable(url: EtcdUrl): string {
  return isEveryAddress(url.address) ? `localhost:${tcpAddressOf(url).port}` : url.address;
}

function tcpOnly(origin: string, url: EtcdUrl): EtcdUrl {
  if (url.isUnix) throw misconfigured(`${origin} contains ${shown(url.text)}: peers need an http:// or https:// URL`);
  return url;
}

export function peerFlags(given: GivenFlags): PeerFlags {
  const urls = (flag: string, standard?: string): readonly EtcdUrl[] =>
    urlsOf(given, flag, standard).map((url) => tcpOnly(given.origin(flag), url));
  const choose = (flag: string, all: readonly EtcdUrl[], chosen = all[0]): EtcdUrl | undefined => {
    if (all.length > 1) given.warnings.push(`${given.origin(flag)}: a member has one peer URL, so only ${chosen?.text} is used`);
    return chosen;
  };
  const advertised = choose("initial-advertise-peer-urls", urls("initial-advertise-peer-urls"));
  const listening = urls("listen-peer-urls", DEFAULT_PEER_URL);
  const best =
    listening.find((url) => url.address === advertised?.address) ??
    listening.find((url) => !/^(localhost|127\.[\d.]+|::1)$/.test(tcpAddressOf(url).host));
  const listen = choose("listen-peer-urls", listening, best) ?? parseUrl("", DEFAULT_PEER_URL);
  if (advertised !== undefined) checkScheme(given.origin("initial-advertise-peer-urls"), advertised, listen);
  return {
    listen,
    advertised: advertised === undefined ? null : dialable(advertised),
    fallback: isEveryAddress(listen.address) ? `${machineAddress()}:${tcpAddressOf(listen).port}` : listen.address,
  };
}

function machineAddress(): string {
  const all = Object.values(networkInterfaces()).flatMap((addresses) => addresses ?? []);
  return all.find(({ family, internal }) => family === "IPv4" && !internal)?.address ?? "localhost";
}

function checkScheme(origin: string, url: EtcdUrl, listen: EtcdUrl): void {
  if (url.isSecure !== listen.isSecure)
    throw misconfigured(
      `${origin} contains ${shown(url.text)}, but this member listens for peers at ${listen.text}: use the same scheme in all peer URLs`,
    );
}

/** The members in --initial-cluster, and this member among them. etcd reads that flag only while the data directory is empty. */
export function initialCluster(
  given: GivenFlags,
  name: string,
  peer: PeerFlags,
): { readonly own: Member; readonly members: readonly Member[] } {
  const origin = given.origin("initial-cluster");
  const addresses = new Map<string, string[]>();
  // etcd cannot tell its default value from an unset flag, and replaces it for a member with another name.
  const isDefault = name !== "default" && given.text("initial-cluster") === `default=${DEFAULT_PEER_URL}`;
  for (const part of isDefault ? [] : given.list("initial-cluster")) {
    const [, member, text] = /^([^=]+)=(.*)$/s.exec(part) ?? [];
    if (member === undefined || text === undefined)
      throw misconfigured(`${origin} contains ${shown(part)}: write each member as name=URL, like a=http://10.0.0.1:2380`);
    const url = tcpOnly(origin, parseUrl(origin, text));
    checkScheme(origin, url, peer.listen);
    addresses.getOrInsert(unescaped(member), []).push(dialable(url));
  }
  if (addresses.size === 0) addresses.set(name, [peer.advertised ?? peer.fallback]);
  const members = [...addresses].map(([member, [address = ""]]) => ({ name: shortened(member), address }));
  const own = members.find((member) => [shortened(name), shortened(unescaped(name))].includes(member.name));
  if (own === undefined)
    throw given.invalid(
      "initial-cluster",
      `it must list this member, whose name is ${shown(name)}; check ${given.origin("name")}`,
    );
  // Hosts are not compared, because one flag may have a name and the other its IP address.
  if (peer.advertised !== null && peer.advertised.split(":").at(-1) !== own.address.split(":").at(-1))
    throw misconfigured(
      `${given.origin("initial-advertise-peer-urls")} has ${peer.advertised}, but ${origin} lists this member at ${own.address}: make them equal`,
    );
  return { own, members };
}

/** etcd parses --initial-cluster like the query of a URL, so a name can contain a comma as %2C. */
function unescaped(name: string): string {
  return new URLSearchParams(`name=${name.replaceAll("&", "%26")}`).get("name") ?? name;
}
