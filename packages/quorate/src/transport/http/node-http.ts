/**
 * The values of `node:http`, for our modules and our bundled dependencies. An ES import of that module evaluates its `WebSocket`
 * getter, which loads the whole implementation of `fetch`. That would add about 50 ms and 8 MB to every start.
 */
import type * as Http from "node:http";

const http = process.getBuiltinModule("node:http");

export const Agent: typeof Http.Agent = http.Agent;
export const createServer: typeof Http.createServer = http.createServer;
export const request: typeof Http.request = http.request;
export const STATUS_CODES: typeof Http.STATUS_CODES = http.STATUS_CODES;
