/**
 * A minimal DNS client (RFC 1035) that gets complete answers. Consul answers a plain UDP query with three records and does not set
 * the truncation bit, so a resolver has no reason to retry over TCP. Neither Node's resolver nor the system's can be told to use
 * TCP or EDNS, to which Consul gives all records.
 */
import { randomInt } from "node:crypto";
import { createSocket } from "node:dgram";
import { connect, isIPv6 } from "node:net";
import { type HostAndPort, parseAddress } from "../tcp/address.js";

const TYPES = { A: 1, AAAA: 28, SRV: 33 } as const;
export type RecordType = keyof typeof TYPES;

const DNS_PORT = 53;
const ATTEMPT_MS = 700;
const HEADER_BYTES = 12;
const RECURSION_DESIRED = 0x0100;
const IS_RESPONSE = 0x8000;
const CLASS_INTERNET = 1;
const TYPE_OPT = 41;
/** The largest response to accept over UDP (RFC 6891). */
const MAX_DATAGRAM_BYTES = 65_000;
/** A name has at most 127 labels, each of which may follow a pointer. More steps mean that the pointers form a loop. */
const MAX_NAME_STEPS = 255;

/**
 * Resolves with the IP addresses, or with host:port for SRV records. Empty if the name has no such records. `server` is in the
 * format of `dns.getServers()`.
 */
export async function queryAll(server: string, name: string, type: RecordType): Promise<readonly string[]> {
  const target = parseAddress(server) ?? { host: server, port: DNS_PORT };
  const query = encodeQuery(name, TYPES[type]);
  // TCP comes first, because a forwarder may lower the EDNS size. But often only the UDP port is reachable.
  const response = await overTcp(target, query).catch(() => overUdp(target, query));
  if (response.readUInt16BE(0) !== query.readUInt16BE(0) || (response.readUInt16BE(2) & IS_RESPONSE) === 0)
    throw new Error("the DNS response does not match the query");
  return decodeResponses(response, type);
}

function overTcp(server: HostAndPort, query: Buffer): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const socket = connect({ ...server, signal: AbortSignal.timeout(ATTEMPT_MS) });
    let received = Buffer.alloc(0);
    socket.on("error", reject).on("close", () => reject(new Error("the DNS server closed the connection")));
    socket.on("data", (chunk: Buffer) => {
      received = Buffer.concat([received, chunk]);
      if (received.length < 2 || received.length < 2 + received.readUInt16BE(0)) return;
      resolve(received.subarray(2));
      socket.destroy();
    });
    socket.write(Buffer.concat([words(query.length), query]));
  });
}

function overUdp({ host, port }: HostAndPort, query: Buffer): Promise<Buffer> {
  const socket = createSocket(isIPv6(host) ? "udp6" : "udp4");
  let timer: NodeJS.Timeout;
  return new Promise<Buffer>((resolve, reject) => {
    timer = setTimeout(() => reject(new Error("the DNS server did not respond")), ATTEMPT_MS);
    socket.on("error", reject).on("message", resolve);
    socket.on("connect", () => socket.send(query)).connect(port, host);
  }).finally(() => {
    clearTimeout(timer);
    socket.close();
  });
}

function encodeQuery(name: string, type: number): Buffer {
  const labels = [...name.replace(/\.$/, "").split("."), ""];
  return Buffer.concat([
    words(randomInt(0x10000), RECURSION_DESIRED, 1, 0, 0, 1),
    ...labels.flatMap((label) => [Buffer.of(label.length), Buffer.from(label, "latin1")]),
    words(type, CLASS_INTERNET),
    // The EDNS record: the root name, its type, the size, no flags and no options.
    Buffer.of(0),
    words(TYPE_OPT, MAX_DATAGRAM_BYTES, 0, 0, 0),
  ]);
}

function words(...values: readonly number[]): Buffer {
  return Buffer.from(values.flatMap((value) => [value >> 8, value & 0xff]));
}

/** Throws if the message is malformed. Records of other types, such as the CNAME that leads to the response, are skipped. */
function decodeResponses(message: Buffer, type: RecordType): readonly string[] {
  let at = HEADER_BYTES;
  for (let questions = message.readUInt16BE(4); questions > 0; questions -= 1) at = decodeName(message, at).end + 4;
  const responses: string[] = [];
  for (let records = message.readUInt16BE(6); records > 0; records -= 1) {
    // The name is followed by the type (2 bytes), the class (2), the TTL (4), and the length of the data (2).
    const { end } = decodeName(message, at);
    if (message.readUInt16BE(end) === TYPES[type]) responses.push(decodeData(message, end + 10, type));
    at = end + 10 + message.readUInt16BE(end + 8);
  }
  return responses;
}

function decodeData(message: Buffer, start: number, type: RecordType): string {
  if (type === "SRV") return `${decodeName(message, start + 6).name}:${message.readUInt16BE(start + 4)}`;
  if (type === "A") return Array.from({ length: 4 }, (_, offset) => message.readUInt8(start + offset)).join(".");
  const groups = Array.from({ length: 8 }, (_, index) => message.readUInt16BE(start + 2 * index).toString(16));
  // URL shortens the address to its canonical form, as the resolvers do.
  return new URL(`http://[${groups.join(":")}]`).hostname.slice(1, -1);
}

/** `end` is the offset after the name. */
function decodeName(message: Buffer, start: number): { readonly name: string; readonly end: number } {
  const labels: string[] = [];
  let end: number | null = null;
  for (let at = start, step = 0; step < MAX_NAME_STEPS; step += 1) {
    const length = message.readUInt8(at);
    if (length === 0) return { name: labels.join("."), end: end ?? at + 1 };
    if (length >= 0xc0) {
      end ??= at + 2;
      at = message.readUInt16BE(at) & 0x3fff;
    } else {
      labels.push(message.toString("latin1", at + 1, at + 1 + length));
      at += 1 + length;
    }
  }
  throw new Error("a name in the DNS response is too long");
}
