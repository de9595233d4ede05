/** Keeps an empty or misspelled variable, or an empty config key, from starting a server with less protection than was intended. */
import { isLoopbackHost, parseAddress } from "@quorate/raft/internal";
import { splitPeerUrl } from "../../api/cluster/peer-url.js";
import { DEFAULT_LISTEN_CLIENT } from "../../server/options/table.js";
import { usage } from "../failure.js";
import { attributeOf } from "../parsing/flags.js";
import { parseCluster } from "../parsing/values.js";
import { meantBy } from "./environment.js";
import type { Given } from "./layer.js";

/** The values of `serve`'s flags from all sources, under Commander's keys. */
type Values = Readonly<Record<string, string | boolean | undefined>>;

const CLIENT_FLAGS = ["cert-file", "key-file", "trusted-ca-file", "client-cert-auth"];
const PEER_FLAGS = ["secret", "secret-file", "peer-auto-tls", ...CLIENT_FLAGS.map((flag) => `peer-${flag}`)];
/** With more, unrelated names such as QUORATE_SOCKET and QUORATE_LOG_FILE would be refused. */
const TYPOS_PER_LETTER = 0.25;
/** A name with one of these words is not unrelated, so that limit does not apply. */
const SECURITY_WORD = /_(CA|CERT|TLS|SECRET)(_|$)/i;

/** An empty security option counts as absent only if its port is on loopback, and has no other security option. */
export function refuseEmptySecurity(values: Values, empty: readonly Given[]): void {
  for (const { option, origin } of empty) {
    const flags = [CLIENT_FLAGS, PEER_FLAGS].find((each) => each.includes(option.name()));
    if (flags === undefined || values[option.attributeName()] !== undefined) continue;
    const addresses = flags === PEER_FLAGS ? peerAddresses(values) : [values["clientListen"] ?? DEFAULT_LISTEN_CLIENT];
    if (flags.some((flag) => values[attributeOf(flag)]) || !addresses.every(isOnLoopback))
      throw usage(`${origin} is empty, which would weaken security: set it, or remove it`);
  }
}

/** Returns the security option that an unknown variable resembles more than any other in `names`, unless that option is set. */
export function misspelledSecurity(values: Values, variable: string, names: readonly string[]): string | undefined {
  const meant = meantBy(variable, names, SECURITY_WORD.test(variable) ? undefined : TYPOS_PER_LETTER) ?? "";
  return [...CLIENT_FLAGS, ...PEER_FLAGS].includes(meant) && values[attributeOf(meant)] === undefined ? meant : undefined;
}

/** The addresses that the peer port may listen on. */
function peerAddresses({ peerListen, peerAddress, discover, cluster, name }: Values): readonly unknown[] {
  if ((peerListen ?? peerAddress) !== undefined) return [peerListen ?? peerAddress];
  if (typeof discover === "string") return discover.split(",");
  const members = typeof cluster === "string" ? parseCluster("cluster", cluster) : [];
  return members.filter((member) => member.name === name).map(({ address }) => address);
}

function isOnLoopback(address: unknown): boolean {
  return isLoopbackHost(parseAddress(splitPeerUrl(String(address).trim()).address)?.host ?? "");
}
