/** The embedded store: a cluster member on this machine, accessed through the client API. */

export type { StoreNode } from "./member.js";
export { type EmbeddedStore, openStore } from "./open-store.js";
export type { StoreOptions } from "./options.js";
