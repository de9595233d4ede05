/** `quorate playground`. */
import type { Command } from "commander";
import { usage } from "../failure.js";
import { notes } from "../parsing/help-notes.js";
import { parseWhole } from "../parsing/values.js";

export interface PlaygroundSettings {
  readonly host: string;
  /** 0 selects a free port. */
  readonly port: number;
  /** Print the directory of the static files instead of serving them. */
  readonly printDirectory: boolean;
}

interface PlaygroundArgs {
  readonly host: string;
  readonly port: string;
  readonly printDirectory?: true;
}

const HELP = `
The cluster is simulated in the browser, so this command only serves static files. To publish them on another host:
  cp -r "$(quorate playground --print-directory)" public/raft
`;

export function addPlayground(program: Command, take: (settings: PlaygroundSettings) => Promise<void>): void {
  program
    .command("playground")
    .description("Serve a web page that shows Raft at work in a simulated cluster.")
    .option("--host <host>", "the address to listen on", "127.0.0.1")
    .option("--port <port>", "the port to listen on; 0 selects a free port", "2378")
    .option("--print-directory", "print the directory of the static files, and exit")
    .addHelpText("after", notes(HELP))
    .action(({ host, port, printDirectory }: PlaygroundArgs) => {
      if (host.trim() === "") throw usage('--host is "": specify an address, such as 127.0.0.1');
      return take({ host, port: parseWhole("--port", port, 0, 65_535), printDirectory: printDirectory === true });
    });
}
