/**
 * Parses option values: addresses, URLs, member lists and integers. An error gives the option, its value and the expected form.
 * The node validates the ranges of its own numeric options before it changes anything, and failure.ts rewrites those errors for
 * the command line.
 */
import { z } from "zod";
import { splitPeerUrl } from "../api/cluster/peer-url.js";
import { normalizeAddress, parseAddress } from "../client/address.js";
import { usage } from "./failure.js";

export interface Address {
  readonly host: string;
  readonly port: number;
}

export interface Member {
  readonly name: string;
  /** host:port */
  readonly address: string;
}

const ADDRESS = /^(\[[0-9a-fA-F:.]+\]|[^:[\]\s/,=]+):(\d{1,5})$/;

/** Quotes a value for an error message, and truncates it if it is long. */
export function shown(text: string): string {
  return `"${text.length > 80 ? `${text.slice(0, 80)}…` : text}"`;
}

const port = z.coerce.number().int().min(1).max(65_535);

/** Splits host:port, or returns null. */
export function splitAddress(text: string): Address | null {
  const [, host, digits] = ADDRESS.exec(text) ?? [];
  const parsed = port.safeParse(digits);
  return host === undefined || !parsed.success ? null : { host, port: parsed.data };
}

export function checkAddress(option: string, text: string): string {
  if (splitAddress(text) === null) {
    throw usage(`${option} is ${shown(text)}: write it as host:port, with a port from 1 to 65535, like 127.0.0.1:2379`);
  }
  return text;
}

/** Whether the host is a wildcard address, which a server can listen on but a client cannot connect to. */
export function isEveryHost(host: string): boolean {
  return /^(\*|0+(\.0+){0,3}|\[[0:]+\])$/.test(host);
}

/** The address at which peers reach a member, given as host:port or as a URL. Returns host:port. */
export function checkPeerAddress(option: string, given: string): string {
  const text = splitPeerUrl(given).address;
  if (isEveryHost(splitAddress(checkAddress(option, text))?.host ?? ""))
    throw usage(
      `${option} is ${shown(text)}, which is a wildcard address: specify an address that peers can connect to, such as 10.0.0.1:2380`,
    );
  return text;
}

/** `a=host:port,b=host:port,c=host:port`. An address may be a URL; its scheme is dropped. */
export function parseCluster(option: string, text: string): readonly Member[] {
  const members = text.split(",").map((part): Member => {
    const equals = part.indexOf("=");
    const name = part.slice(0, equals).trim();
    const { address } = splitPeerUrl(part.slice(equals + 1).trim());
    if (equals < 0 || name === "" || splitAddress(address) === null) {
      throw usage(
        `${option} contains ${shown(part)}: write each member as name=host:port, with a port from 1 to 65535, separated by commas, like a=10.0.0.1:2380,b=10.0.0.2:2380,c=10.0.0.3:2380`,
      );
    }
    return { name, address };
  });
  for (const field of ["name", "address"] as const) {
    const seen = new Set<string>();
    for (const member of members) {
      if (seen.has(member[field]))
        throw usage(`${option} contains the ${field} ${shown(member[field])} twice: it must be unique`);
      seen.add(member[field]);
    }
  }
  return members;
}

const whole = z
  .string()
  .regex(/^\d{1,16}$/)
  .transform(Number)
  .refine(Number.isSafeInteger);

/** Parses a decimal integer within the given range, which defaults to all non-negative safe integers. */
export function parseWhole(option: string, text: string, lowest = 0, highest = Number.MAX_SAFE_INTEGER): number {
  const parsed = whole.safeParse(text);
  if (!parsed.success || parsed.data < lowest || parsed.data > highest) {
    const range = highest === Number.MAX_SAFE_INTEGER ? `of at least ${lowest}` : `from ${lowest} to ${highest}`;
    throw usage(`${option} is ${shown(text)}: it must be a whole number ${range}`);
  }
  return parsed.data;
}

const clientUrl = z.url({ protocol: /^https?$/ });

/** http://host:port, without a path. */
export function checkUrl(option: string, text: string): string {
  const parsed = clientUrl.safeParse(text);
  const url = parsed.success ? new URL(parsed.data) : null;
  if (url === null || url.port === "" || url.pathname !== "/" || url.search !== "" || url.hash !== "" || url.username !== "") {
    throw usage(`${option} is ${shown(text)}: write it as a URL with a port and no path, like http://10.0.0.1:2379`);
  }
  return text.replace(/\/$/, "");
}

/** `host:port,host:port`, optionally with `http://` or `https://` as other tools write endpoints. */
export function parseEndpoints(option: string, text: string, hasTls = false): readonly string[] {
  return text.split(",").map((part) => {
    const address = normalizeAddress(part, hasTls);
    if (parseAddress(address) === null && part.includes("@"))
      throw usage(`${option} contains credentials: write it as host:port, and log in with --user`);
    if (parseAddress(address) === null) checkAddress(option, address.replace(/^https:\/\//, ""));
    return address;
  });
}
