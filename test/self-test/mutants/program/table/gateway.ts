/** Web pages must not reach the JSON gateway, it must enforce the gRPC limits, and a RangeStream must read one revision. */
import { bugsIn, type Mutant } from "../mutant.js";

const GUARD = "server/gateway/guard";
const LIMITS = "server/gateway/limits";
const RANGE_STREAM = "server/range-stream";

export const GATEWAY: readonly Mutant[] = [
  ...bugsIn("packages/quorate/src/server/gateway/guard.ts", GUARD, [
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
  ...bugsIn("packages/quorate/src/server/gateway/context.ts", GUARD, [
    {
      id: "GW03",
      title: "a client certificate identifies a user of the gateway",
      find: "{ ...caller, certificateName: null }",
      replace: "caller",
    },
  ]),
  ...bugsIn("packages/quorate/src/server/gateway/gateway.ts", LIMITS, [
    {
      id: "GW04",
      title: "the gateway serves calls on connections beyond the connection limit",
      find: "return isBeyondLimit || calls.size",
      replace: "return (isBeyondLimit && calls.size > 0) || calls.size",
    },
  ]),
  ...bugsIn("packages/quorate/src/server/gateway/call.ts", LIMITS, [
    {
      id: "GW05",
      title: "responses that a client has not read do not count toward the limit",
      find: "this.#host.unread.add(this, reply)",
      replace: "this.#host.unread.add(this, [])",
    },
  ]),
  ...bugsIn("packages/quorate/src/api/range-stream.ts", RANGE_STREAM, [
    {
      id: "GW06",
      title: "a RangeStream returns writes made after its revision",
      find: "request.revision : header.revision",
      replace: "request.revision : header.revision + 1",
    },
  ]),
  ...bugsIn("packages/quorate/src/store/mvcc/range-chunk.ts", RANGE_STREAM, [
    {
      id: "GW07",
      title: "a RangeStream reads a compacted revision",
      find: "revision < store.compactedRevision",
      replace: "revision + 1 < store.compactedRevision",
    },
  ]),
];
