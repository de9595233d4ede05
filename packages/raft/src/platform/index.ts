export * from "./clock.js";
export { createTransport } from "./create-transport.js";
export { createLookup, defaultReplicaName, findOwnAddress, retryingLookup } from "./discover.js";
export * from "./disk.js";
export * from "./random.js";
export { parseAddress } from "./tcp-address.js";
export { timeoutsFor } from "./tcp-options.js";
export * from "./tcp-transport.js";
