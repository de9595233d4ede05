/** The console options of `quorate serve`. */
import type { Command } from "commander";
import { type ConsoleOptions, isHostName } from "../server/console/options.js";
import { usage } from "./failure.js";
import { shown } from "./values.js";

export interface ConsoleArgs {
  readonly console?: boolean;
  readonly consoleActions?: boolean;
  readonly consoleHosts?: string;
}

export function addConsoleOptions(serve: Command): void {
  serve
    .option("--console", "serve a read-only web console at /console on the client port")
    .option("--console-actions", "like --console, but also allow actions such as editing keys and changing the membership")
    .option(
      "--console-hosts <names>",
      "further host names under which the console may be opened, as name,name,… (default: only IP addresses, localhost and the advertised host)",
    );
}

export function consoleSettings(args: ConsoleArgs): { readonly console?: ConsoleOptions } {
  const actions = args.consoleActions === true;
  if (args.console !== true && !actions) {
    if (args.consoleHosts !== undefined) throw usage("--console-hosts applies only to the console: add --console, or remove it");
    return {};
  }
  const hosts = args.consoleHosts?.split(",").map((name) => name.trim()) ?? [];
  const wrong = hosts.find((name) => !isHostName(name));
  if (wrong !== undefined)
    throw usage(`--console-hosts contains ${shown(wrong)}: list host names without a scheme or port, such as quorate.internal`);
  return { console: { actions, hosts } };
}
