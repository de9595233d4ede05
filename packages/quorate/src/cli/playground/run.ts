/** `quorate playground`: serves the playground's static files until it is interrupted. */
import { once } from "node:events";
import { existsSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { pageDirectory } from "../../api/package-files.js";
import { pageRoutes } from "../../server/http/pages.js";
import { createServer } from "../../transport/http/node-http.js";
import { httpRouter } from "../../transport/http/router.js";
import { CommandFailure, type ExitCode } from "../failure.js";
import type { PlaygroundSettings } from "./commands.js";

interface Host {
  readonly print: (line: string) => void;
  readonly stopRequested: Promise<unknown>;
}

export async function playground(settings: PlaygroundSettings, { print, stopRequested }: Host): Promise<ExitCode> {
  const directory = pageDirectory("playground");
  if (!existsSync(directory)) throw new CommandFailure(`the playground is missing from ${directory}: run npm run build`);
  if (settings.printDirectory) {
    print(directory);
    return 0;
  }
  const server = createServer(httpRouter(pageRoutes("playground", ""), () => null));
  server.listen(settings.port, settings.host.replace(/^\[(.*)\]$/, "$1"));
  await once(server, "listening");
  const { address, family, port } = server.address() as AddressInfo;
  print(`The playground is at http://${family === "IPv6" ? `[${address}]` : address}:${port}/ (press Ctrl-C to stop)`);
  await stopRequested;
  server.close();
  server.closeAllConnections();
  return 0;
}
