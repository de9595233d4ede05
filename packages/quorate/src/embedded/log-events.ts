/** Sends the member's events to the application's logger. */
import type { NodeEvent } from "@quorate/raft";
import type { Logger } from "../client/index.js";
import { describeEvent, type EventLine, type QuorateServer, RepeatedWarnings } from "../server/index.js";

/** Details of elections and membership changes. Events that occur for every write are never logged. */
const DEBUG_EVENTS: ReadonlySet<NodeEvent["type"]> = new Set([
  "termChanged",
  "electionTimeout",
  "voteCast",
  "voteRefused",
  "voteReceived",
  "transferStarted",
  "transferEnded",
  "configurationChanged",
  "configurationCommitted",
  "logCompacted",
]);

/** Logs until the node closes. */
export async function logEvents(server: QuorateServer, logger: Logger): Promise<void> {
  await server.started;
  const { id: member, role, currentTerm: term, warnings } = server.node.status();
  const lines = new RepeatedWarnings<EventLine & { readonly event: NodeEvent }>(({ level, text, event }) =>
    logger[level === "warning" ? "warn" : level]({ member, event }, `member ${member}: ${text}`),
  );
  const log = (event: NodeEvent): void => {
    const line = describeEvent(event);
    if (line !== null) lines.say({ ...line, event });
    else if (DEBUG_EVENTS.has(event.type)) logger.debug({ member, event }, `member ${member}: ${event.type}`);
  };
  logger.info({ member, role, term }, `member ${member}: started as ${role}, term ${term}`);
  for (const message of warnings) log({ type: "warning", message });
  for await (const event of server.node.events()) log(event);
  lines.close();
}
