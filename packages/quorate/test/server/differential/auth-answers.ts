/** Sends a request of the differential test, and reduces the response to what both servers must agree on. */
import { toJson } from "@bufbuild/protobuf";
import { GENEROUS_MS } from "@quorate/test-support";
import { type Channel, type ClientStream, RefusedCall, type StreamListener } from "../../../src/client/index.js";
import { KV } from "../../../src/protocol/gen/kv_pb.js";
import { decode, encode, pathOf } from "../../../src/protocol/rpc.js";
import type { Asked } from "./auth-requests.js";

export type Answer =
  | { readonly body: Readonly<Record<string, unknown>>; readonly token?: string }
  | { readonly code: number | null; readonly error: string };

export interface Target extends Pick<Channel, "unary"> {
  stream(
    path: string,
    listener: StreamListener,
    isBackground: boolean,
    token?: string,
  ): ClientStream & { sendLast?(message: Uint8Array): void };
}

const DENIALS =
  /permission denied|user name is empty|invalid auth token|revision of auth store is old|authentication failed|no password user|ended without a message/;

/** Whether the server refused the caller, as opposed to the request. etcd's Observe does so by ending its stream. */
export function isDenial(answer: Answer): boolean {
  return "error" in answer && DENIALS.test(answer.error);
}

export async function ask(target: Target, { method, fields }: Asked, token: string | undefined): Promise<Answer> {
  const request = encode(method.input, fields);
  try {
    const response = await (method.methodKind === "unary"
      ? target.unary(pathOf(method), request, { timeoutMs: GENEROUS_MS, token })
      : firstMessage(target, method, request, token));
    if (response === null) return { code: null, error: "the stream ended without a message" };
    const { token: issued, ...json } = toJson(method.output, decode(method.output, response)) as Record<string, unknown>;
    if (json["canceled"] === true) return { code: null, error: String(json["cancelReason"]) };
    const body = JSON.parse(JSON.stringify(json, comparable)) as Record<string, unknown>;
    return typeof issued === "string" ? { body, token: issued } : { body };
  } catch (error) {
    if (!(error instanceof RefusedCall)) throw error;
    return { code: error.code, error: error.message };
  }
}

/** The servers split a RangeStream differently, so its messages are concatenated, which merges them. */
function firstMessage(target: Target, method: Asked["method"], request: Uint8Array, token?: string): Promise<Uint8Array | null> {
  return new Promise((resolve, reject) => {
    const chunks: Uint8Array[] = [];
    const finish = (): void => resolve(chunks.length === 0 ? null : Buffer.concat(chunks));
    const message = (bytes: Uint8Array): void => {
      chunks.push(Uint8Array.from(bytes));
      if (method === KV.method.rangeStream) return;
      finish();
      stream.cancel();
    };
    const stream = target.stream(pathOf(method), { message, ended: (error) => (error ? reject(error) : finish()) }, false, token);
    if (method.methodKind === "server_streaming" && stream.sendLast !== undefined) stream.sendLast(request);
    else stream.send(request);
  });
}

/** Drops IDs and terms, rounds the remaining time of a lease, and sorts the lists that etcd keeps in a map. */
function comparable(name: string, value: unknown): unknown {
  if (name === "clusterId" || name === "memberId" || name === "raftTerm") return undefined;
  if (name === "TTL") return Math.sign(Number(value));
  if ((name === "keys" || name === "leases") && Array.isArray(value)) return value.map((each) => JSON.stringify(each)).sort();
  return value;
}
