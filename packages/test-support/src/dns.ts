/** A DNS server on loopback whose records a test can change at any time. It implements just enough of RFC 1035 and RFC 2782. */
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { createServer } from "node:net";
import { freePorts } from "./ports.js";

export interface DnsRecords {
  readonly A?: readonly string[];
  /** Each address as eight hexadecimal groups, without "::". */
  readonly AAAA?: readonly string[];
  readonly SRV?: readonly { readonly target: string; readonly port: number }[];
}

export interface DnsServer {
  /** host:port */
  readonly address: string;
  /** By name. Any other name does not exist. */
  readonly records: Map<string, DnsRecords>;
  close(): void;
}

const HEADER_BYTES = 12;
const TYPES = { A: 1, AAAA: 28, SRV: 33 };
const RESPONSE_FLAGS = 0x8580;
const NO_SUCH_NAME = 3;
/** A compression pointer to the name in the question. */
const QUESTION_NAME = 0xc000 + HEADER_BYTES;

export interface DnsServerOptions {
  /** The most records in the response to a UDP query, without EDNS and with it. As in Consul, the truncation bit is not set. */
  readonly udpLimits?: readonly [plain: number, edns: number];
  readonly tcp?: "serves" | "closes" | "hangs";
}

export async function startDnsServer({ udpLimits, tcp = "serves" }: DnsServerOptions = {}): Promise<DnsServer> {
  const records = new Map<string, DnsRecords>();
  const [port = 0] = await freePorts(1);
  const socket = createSocket("udp4", (query, from) => {
    const hasEdns = query.readUInt16BE(10) > 0;
    socket.send(respond(query, records, udpLimits?.[hasEdns ? 1 : 0]), from.port, from.address);
  });
  const server = createServer((connection) => {
    connection.on("error", () => undefined);
    connection.once("data", (query: Buffer) => {
      const response = respond(query.subarray(2), records);
      if (tcp === "serves") connection.end(Buffer.concat([words(response.length), response]));
      else if (tcp === "closes") connection.destroy();
    });
  });
  await Promise.all([once(socket.bind(port, "127.0.0.1"), "listening"), once(server.listen(port, "127.0.0.1"), "listening")]);
  const close = (): void => {
    socket.close();
    server.close();
  };
  return { address: `127.0.0.1:${port}`, records, close };
}

function respond(query: Buffer, records: ReadonlyMap<string, DnsRecords>, limit?: number): Buffer {
  const labels: string[] = [];
  let at = HEADER_BYTES;
  for (let length = query.readUInt8(at); length > 0; length = query.readUInt8(at)) {
    labels.push(query.toString("latin1", at + 1, at + 1 + length));
    at += 1 + length;
  }
  const type = query.readUInt16BE(at + 1);
  const known = records.get(labels.join(".").toLowerCase());
  const answers = dataOf(known ?? {}, type)
    .slice(0, limit)
    .map((data) => Buffer.concat([words(QUESTION_NAME, type, 1, 0, 0, data.length), data]));
  const flags = RESPONSE_FLAGS + (known === undefined ? NO_SUCH_NAME : 0);
  const header = words(query.readUInt16BE(0), flags, 1, answers.length, 0, 0);
  return Buffer.concat([header, query.subarray(HEADER_BYTES, at + 5), ...answers]);
}

function dataOf({ A = [], AAAA = [], SRV = [] }: DnsRecords, type: number): readonly Buffer[] {
  if (type === TYPES.A) return A.map((address) => Buffer.from(address.split(".").map(Number)));
  if (type === TYPES.AAAA) return AAAA.map((address) => words(...address.split(":").map((group) => Number.parseInt(group, 16))));
  return type === TYPES.SRV ? SRV.map(({ target, port }) => Buffer.concat([words(0, 0, port), encodeName(target)])) : [];
}

function encodeName(name: string): Buffer {
  return Buffer.concat([...name.split("."), ""].map((label) => Buffer.concat([Buffer.of(label.length), Buffer.from(label)])));
}

function words(...values: readonly number[]): Buffer {
  return Buffer.from(values.flatMap((value) => [value >> 8, value & 255]));
}
