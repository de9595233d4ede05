/** Messages between the test and the thread of a node. */
import type { ServerOptions } from "../server/index.js";

/** The data that a thread is started with. */
export interface NodeThreadData {
  readonly server: ServerOptions;
  /** This node's index in the cluster. */
  readonly index: number;
  /** The name and peer address of each node, by index. */
  readonly members: readonly { readonly name: string; readonly address: string }[];
  /** See control.ts. */
  readonly control: SharedArrayBuffer;
}

export type FromNode =
  | { readonly type: "listening" }
  /** The leader, as this node sees it. */
  | { readonly type: "leadership"; readonly leader: string | null }
  | { readonly type: "standsStill" }
  | { readonly type: "failed"; readonly reason: string };

/** Tells a node to block until it is resumed. All other control state is in shared memory. */
export const PAUSE = "standStill";
/** Tells a node to close its connections and block forever, so that its thread can be terminated. */
export const CLOSE_AND_BLOCK = "fallSilent";
