/** Sends the member's events to the application's logger. */
import { WITHOUT_COMMITS } from "@quorate/raft/internal";
import { EventLog } from "@quorate/raft/internal/node";
import type { Logger } from "../client/index.js";
import type { QuorateServer } from "../server/index.js";

/** Logs until the node closes. */
export async function logEvents(server: QuorateServer, logger: Logger): Promise<void> {
  await server.started;
  const log = new EventLog((level, fields, message) => logger[level](fields, message), server.node.status());
  for await (const event of server.node.events(WITHOUT_COMMITS)) log.log(event);
  log.close();
}
