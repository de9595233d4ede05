/** The console's options. This file is loaded even if the console is disabled, so it imports none of the rest. */
import type { DevProcess, ProcessAction } from "./wire.js";

/** Options of the web console. */
export interface ConsoleOptions {
  /** Lets the console edit keys, change the membership, transfer leadership, disarm alarms and download backups. Default false. */
  readonly actions?: boolean;
  /**
   * Further host names under which browsers may open the console, without a port. IP addresses, localhost and the host of the
   * advertised client URL are always allowed. Other names are rejected, which prevents DNS rebinding.
   */
  readonly hosts?: readonly string[];
}

/** Connects a node's console to the `quorate dev` process that started the node. */
export interface ProcessControl {
  /** Null if the node was started in another way. */
  list(): readonly DevProcess[] | null;
  request(action: ProcessAction, name: string): void;
}

export function isHostName(text: unknown): boolean {
  return typeof text === "string" && /^[\w-]+(\.[\w-]+)*\.?$/.test(text);
}
