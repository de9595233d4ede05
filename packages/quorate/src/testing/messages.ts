/** Messages between the test and the thread of a node. */
import type { ServerOptions } from "../server/index.js";

/** The data that a thread is started with. */
export interface NodeThreadData {
  readonly server: ServerOptions;
  /** This node's number in the cluster. */
  readonly place: number;
  /** The address of each node for its peers, by number. */
  readonly members: readonly { readonly name: string; readonly address: string }[];
  /** See control.ts. */
  readonly control: SharedArrayBuffer;
}

/** The leader, as one node sees it. */
export interface Leadership {
  readonly term: number;
  readonly leader: string | null;
}

export type FromNode =
  | { readonly type: "listening"; readonly clientAddress: string }
  | ({ readonly type: "leadership" } & Leadership)
  | { readonly type: "standsStill" }
  | { readonly type: "failed"; readonly reason: string };

/** Messages to a node. Everything else is in the shared memory. */
export const PAUSE = "standStill";
/** Closes the node's connections and blocks it for good, so that its thread can be ended. */
export const CLOSE_AND_BLOCK = "fallSilent";
