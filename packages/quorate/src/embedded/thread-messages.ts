/** The messages between the application's thread (thread.ts) and the member's (quorate-worker.ts). Calls use the local sockets. */

import type { ErrorData } from "@quorate/raft/internal";
import type { LogLevel } from "../client/index.js";
import type { MemberOptions } from "./options.js";

export interface ThreadData {
  /** Without the options that are functions. */
  readonly options: MemberOptions;
  /** The names of those options. The application's thread calls them on the worker's behalf. */
  readonly functions: readonly string[];
  readonly hasLogger: boolean;
}

export type FromThread =
  | { readonly type: "loaded" }
  | { readonly type: "opened" }
  /** The member could not be opened, or has crashed. It has released the directory. */
  | { readonly type: "failed"; readonly error: ErrorData }
  | { readonly type: "closed" }
  | { readonly type: "log"; readonly level: LogLevel; readonly fields: object; readonly message: string }
  | { readonly type: "warning"; readonly message: string }
  | { readonly type: "call"; readonly id: number; readonly option: string };

export type ToThread =
  /** Until then, the thread has only loaded its modules. */
  | { readonly type: "open" }
  | { readonly type: "close"; readonly isHandover: boolean }
  | { readonly type: "returned"; readonly id: number; readonly value: unknown }
  | { readonly type: "threw"; readonly id: number; readonly message: string };
