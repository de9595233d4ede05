/** The embedded store: a cluster member in this process, accessed through the client API. */
export { type EmbeddedStore, openStore, type StoreOptions } from "./open-store.js";
