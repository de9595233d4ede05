/** The console's options. This file is loaded even if the console is disabled, so it imports none of the rest. */
import { inspect } from "node:util";
import { checkOptionNames, invalid } from "@quorate/raft/runtime";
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

export function checkConsoleOptions(options: boolean | ConsoleOptions | undefined): void {
  if (options === undefined || typeof options === "boolean") return;
  if (typeof options !== "object" || options === null || Array.isArray(options))
    throw invalid(`console is ${inspect(options)}: it must be true, false, or an object such as { actions: true }`);
  checkOptionNames("console", options, ["actions", "hosts"], "{ actions: true }");
  const { actions = false, hosts = [] } = options;
  if (typeof actions !== "boolean") throw invalid(`console.actions is ${inspect(actions)}: it must be true or false`);
  if (!Array.isArray(hosts) || !hosts.every(isHostName))
    throw invalid(`console.hosts is ${inspect(hosts)}: list host names without a scheme or port, such as ["quorate.internal"]`);
}
