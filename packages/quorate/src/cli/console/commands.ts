/** `quorate console`. */
import type { Command } from "commander";
import { addDataOption, checkDirectory } from "../calls/connection.js";
import { usage } from "../failure.js";
import { notes } from "../parsing/help-notes.js";
import { parseWhole } from "../parsing/values.js";

export interface ConsoleSettings {
  readonly directory: string;
  /** 0 selects a free port. */
  readonly port: number;
  readonly actions: boolean;
}

const HELP = `
Prints a link on 127.0.0.1, and serves it until you press Ctrl-C. The link contains a secret, which keeps out the other users of
this machine. For a console on the client port, see quorate serve --console.
`;

export function addConsole(program: Command, take: (settings: ConsoleSettings) => Promise<void>): void {
  addDataOption(program.command("console"))
    .description("Serve the web console of a running embedded store or server.")
    .option("--port <port>", "the port to listen on; 0 selects a free port", "0")
    .option("--actions", "allow changes, such as editing keys")
    .addHelpText("after", notes(HELP))
    .action(({ data, port, actions }: { readonly data?: string; readonly port: string; readonly actions?: true }) => {
      if (data === undefined)
        throw usage(
          "required option '--data <directory>' not specified, and QUORATE_DATA names no directory of a store or server",
        );
      return take({ directory: checkDirectory(data), port: parseWhole("--port", port, 0, 65_535), actions: actions === true });
    });
}
