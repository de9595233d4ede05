/** Parses option values: addresses, member lists and integers. An error gives the option, its value and the expected form. */
import { type Founder, invalidOption, isEveryAddress, shown, shownPath } from "@quorate/raft/internal";
import { splitPeerUrl } from "../../api/cluster/peer-url.js";
import { normalizeAddress, parseAddress } from "../../client/transport/address.js";
import { checkAddress, integer, isAddress } from "../../server/options/types.js";

export { checkAddress, shown, shownPath };
export type Member = Founder;

/** The address at which peers reach a member, given as host:port or as a URL. Returns host:port. */
export function checkPeerAddress(option: string, given: string): string {
  const text = splitPeerUrl(given).address;
  if (isEveryAddress(checkAddress(option, text)))
    throw invalidOption(
      option,
      text,
      `is ${shown(text)}, which is a wildcard address: specify an address that peers can connect to, such as 10.0.0.1:2380`,
    );
  return text;
}

/** `a=host:port,b=host:port,c=host:port`. An address may be a URL; its scheme is dropped. */
export function parseCluster(option: string, text: string): readonly Member[] {
  const members = text.split(",").map((part): Member => {
    const equals = part.indexOf("=");
    const name = part.slice(0, equals).trim();
    const { address } = splitPeerUrl(part.slice(equals + 1).trim());
    if (equals < 0 || name === "" || !isAddress(address)) {
      throw invalidOption(
        option,
        text,
        `contains ${shown(part)}: write each member as name=host:port, with a port from 1 to 65535, separated by commas, like a=10.0.0.1:2380,b=10.0.0.2:2380,c=10.0.0.3:2380`,
      );
    }
    return { name, address };
  });
  for (const field of ["name", "address"] as const) {
    const seen = new Set<string>();
    for (const member of members) {
      if (seen.has(member[field]))
        throw invalidOption(option, text, `contains the ${field} ${shown(member[field])} twice: it must be unique`);
      seen.add(member[field]);
    }
  }
  return members;
}

/** Parses a decimal integer within the given range, which defaults to all non-negative safe integers. */
export function parseWhole(option: string, text: string, lowest = 0, highest = Number.MAX_SAFE_INTEGER): number {
  return integer(lowest, highest).parse(option, text);
}

/** `host:port,host:port`, optionally with `http://` or `https://` as other tools write endpoints. */
export function parseEndpoints(option: string, text: string, hasTls = false): readonly string[] {
  return text.split(",").map((part) => {
    const address = normalizeAddress(part, hasTls);
    if (parseAddress(address) === null && part.includes("@"))
      throw invalidOption(option, undefined, `contains credentials: write it as host:port, and log in with --user`);
    if (parseAddress(address) === null) checkAddress(option, address.replace(/^https:\/\//, ""));
    return address;
  });
}
