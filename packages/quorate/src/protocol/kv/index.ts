/** The codecs for etcdserverpb.KV: requests in request-codec.ts, and responses in response-codec.ts. */
export * from "./request-codec.js";
export * from "./response-codec.js";
