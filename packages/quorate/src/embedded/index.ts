/** The store inside a program: a cluster member in this process, behind the client's interface. */
export { type EmbeddedStore, openStore, type StoreOptions } from "./open-store.js";
