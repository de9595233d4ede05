/** What a store needs from its cluster member, which may run in this thread, in a worker thread or in another process. */
import type { RaftNode } from "@quorate/raft";
import { type Channel, invalid, StoreError } from "../client/index.js";
import type { QuorateServer, Readiness } from "../server/index.js";

/** The part of a `RaftNode` that an embedded store exposes. Data is accessed through the store. */
export type StoreNode = Pick<
  RaftNode,
  "status" | "events" | "membership" | "transferLeadership" | "stepDown" | "backup" | "purge"
>;

export interface Member {
  readonly channel: Channel;
  /** Resolves when the member is ready for the first time. Stays pending if it fails first. */
  readonly ready: Promise<void>;
  readonly failed: Promise<StoreError>;
  /** Throws until the node has started. */
  node(): StoreNode;
  clientAddress(): string | null;
  readiness(): Readiness;
  metrics(): Promise<string>;
  close(): Promise<void>;
}

export function notStartedError(): StoreError {
  return new StoreError("unavailable", "the member has not started yet: await store.ready first", { retry: "now" });
}

export function clientAddressOf({ clientAddress }: QuorateServer): string | null {
  return clientAddress === "" ? null : clientAddress;
}

export async function metricsOf({ metrics }: QuorateServer): Promise<string> {
  if (metrics === null) throw invalid("metrics are disabled: pass metrics: true to openStore");
  return metrics.text();
}
