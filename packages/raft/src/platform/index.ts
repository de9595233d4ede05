export * from "./clock.js";
export { createLookup, defaultReplicaName, findOwnAddress, retryingLookup } from "./discovery/discover.js";
export * from "./disk/disk.js";
export * from "./random.js";
export { createTransport } from "./tcp/create-transport.js";
export * from "./tcp/transport.js";
