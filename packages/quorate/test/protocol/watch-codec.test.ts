/** The messages of etcdserverpb.Watch round-trip, and protobufjs decodes them identically with etcd's own schema. */

import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import * as fc from "fast-check";
import protobufjs from "protobufjs";
import { expect, it } from "vitest";
import {
  decodeWatchRequest,
  decodeWatchResponse,
  encodeWatchRequest,
  type WatchRequest,
  type WatchResponse,
} from "../../src/protocol/index.js";
import * as any from "../store/arbitraries.js";
import { encodeWatchResponse } from "./encoders.js";

const schema = new protobufjs.Root();
const folder = join(dirname(createRequire(import.meta.url).resolve("etcd3/package.json")), "proto");
schema.resolvePath = (_origin, target) => join(folder, target.replace(/^\.\//, ""));
schema.loadSync("rpc.proto");

const { watchRequest: request, watchResponse: response } = any;

/** Normalizes buffers and byte arrays, so that both sides can be compared. */
function plain(value: unknown): unknown {
  if (value instanceof Uint8Array) return Buffer.from(value).toString("hex");
  if (Array.isArray(value)) return value.map(plain);
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, each]) => [name, plain(each)]));
}

/** Decodes and re-encodes a message with protobufjs, which packs repeated numbers as Go does. */
function again(name: string, message: Uint8Array): Uint8Array {
  const type = schema.lookupType(`etcdserverpb.${name}`);
  return type.encode(type.decode(message)).finish();
}

it("watch messages round-trip, and match protobufjs in both directions", async () => {
  const sameRequest = (given: WatchRequest): void => {
    const encoded = encodeWatchRequest(given);
    expect(plain(decodeWatchRequest(encoded))).toEqual(plain(given));
    expect(plain(decodeWatchRequest(again("WatchRequest", encoded)))).toEqual(plain(given));
  };
  const sameResponse = (given: WatchResponse): void => {
    const encoded = encodeWatchResponse(given);
    expect(plain(decodeWatchResponse(encoded))).toEqual(plain(given));
    expect(plain(decodeWatchResponse(again("WatchResponse", encoded)))).toEqual(plain(given));
  };
  await fc.assert(fc.property(request, sameRequest), { seed: 1 });
  await fc.assert(fc.property(response, sameResponse), { seed: 1 });
});

it("filters are accepted as unpacked repeated fields", () => {
  const read = decodeWatchRequest(new Uint8Array([0x0a, 4, 0x28, 0, 0x28, 1]));
  expect(read).toMatchObject({ kind: "create", request: { filters: [0, 1] } });
});
