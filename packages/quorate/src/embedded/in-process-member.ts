/** A member that runs in the application's thread. */
import { resolve } from "node:path";
import { type Log, StoreError } from "../client/index.js";
import { LocalChannel } from "./local-channel.js";
import { LocalServices, untilServing } from "./local-services.js";
import { clientAddressOf, type Member, metricsOf, notStartedError } from "./member.js";
import { openMember } from "./open-member.js";
import type { MemberOptions } from "./options.js";

export async function openInProcess(options: MemberOptions, log: Log): Promise<Member> {
  const server = await openMember(options, log);
  const directory = resolve(options.directory);
  const serving = untilServing(server);
  const services =
    options.localSocket === false
      ? null
      : new LocalServices(server, { ...options, directory }, (message) => log.warnOnce(message));
  services?.serveCommands();
  let hasStarted = false;
  void server.started.then(() => {
    hasStarted = true;
  });
  return {
    channel: new LocalChannel(server.routes, serving),
    ready: server.ready,
    failed: server.failed.then((reason) => new StoreError("failed", reason)),
    node() {
      if (!hasStarted) throw notStartedError();
      return server.node;
    },
    clientAddress: () => clientAddressOf(server),
    readiness: () => server.readiness(),
    metrics: () => metricsOf(server),
    async close() {
      await services?.close();
      await server.close();
    },
  };
}
