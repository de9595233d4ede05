/** Helpers shared by the tests and benchmarks of all workspaces. This package imports none of them, so each of them can import it. */

export * from "./bundles.js";
export * from "./certificate-cases.js";
export * from "./certificates.js";
export * from "./dns.js";
export * from "./etcd.js";
export * from "./fixtures.js";
export * from "./golden-script.js";
export * from "./live-copy.js";
export * from "./namespace.js";
export * from "./ports.js";
export * from "./process-cluster.js";
export * from "./processes.js";
export * from "./release.js";
export * from "./sample.js";
export * from "./waiting.js";
