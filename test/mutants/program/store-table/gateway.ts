/** Web pages must not reach the JSON gateway, it must keep the limits of gRPC, and a RangeStream must show one revision. */
import type { StoreMutant } from "../mutant.js";
import { bugsIn } from "./bugs-in.js";

const GUARD = "server/gateway/guard.test.ts";
const LIMITS = "server/gateway/limits.test.ts";
const RANGE_STREAM = "server/range-stream.test.ts";

export const GATEWAY: readonly StoreMutant[] = [
  ...bugsIn("server/gateway/guard.ts", GUARD, [
    {
      id: "GW01",
      title: "a page may call the gateway after DNS rebinding",
      find: "origin !== undefined && allowed.has(origin)",
      replace: 'origin !== undefined && (allowed.has(origin) || origin.endsWith(String(headers["host"])))',
    },
    {
      id: "GW02",
      title: "a browser is recognized only by Sec-Fetch-Site",
      find: 'origin === undefined && headers["sec-fetch-site"] === undefined',
      replace: 'headers["sec-fetch-site"] === undefined',
    },
  ]),
  ...bugsIn("server/gateway/context.ts", GUARD, [
    {
      id: "GW03",
      title: "a client certificate identifies a user of the gateway",
      find: "{ ...caller, certificateName: null }",
      replace: "caller",
    },
  ]),
  ...bugsIn("server/gateway/gateway.ts", LIMITS, [
    {
      id: "GW04",
      title: "connections beyond the limit get calls",
      find: "return isBeyondLimit || calls.size",
      replace: "return (isBeyondLimit && calls.size > 0) || calls.size",
    },
  ]),
  ...bugsIn("server/gateway/call.ts", LIMITS, [
    {
      id: "GW05",
      title: "unread responses are not counted",
      find: "this.#host.unread.add(this, reply)",
      replace: "this.#host.unread.add(this, [])",
    },
  ]),
  ...bugsIn("api/range-stream.ts", RANGE_STREAM, [
    {
      id: "GW06",
      title: "a RangeStream shows later writes",
      find: "request.revision : header.revision",
      replace: "request.revision : header.revision + 1",
    },
  ]),
  ...bugsIn("store/mvcc/range-chunk.ts", RANGE_STREAM, [
    {
      id: "GW07",
      title: "a RangeStream reads a compacted revision",
      find: "revision < store.compactedRevision",
      replace: "revision + 1 < store.compactedRevision",
    },
  ]),
];
