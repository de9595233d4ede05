/**
 * The values of `node:http`, for our modules and our bundled dependencies. On Node.js 22, an ES import of that module also loads the
 * WebAssembly parser of `fetch`, which reserves 10 GiB of address space. Under a lower `ulimit -v`, that crashes the process.
 */
import type * as Http from "node:http";
import * as modules from "node:module";

// Node.js 21 and 22.0 to 22.2 lack `getBuiltinModule`.
const http = process.getBuiltinModule?.("node:http") ?? (modules.createRequire(process.execPath)("node:http") as typeof Http);

export const Agent: typeof Http.Agent = http.Agent;
export const createServer: typeof Http.createServer = http.createServer;
export const request: typeof Http.request = http.request;
export const STATUS_CODES: typeof Http.STATUS_CODES = http.STATUS_CODES;
