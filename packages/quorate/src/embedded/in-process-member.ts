/** A member that runs in the application's thread. */

import { type Log, StoreError } from "../client/index.js";
import { LocalChannel } from "./local-channel.js";
import { clientAddressOf, type Member, metricsOf, notStartedError, untilServing } from "./member.js";
import { openMember } from "./open-member.js";
import type { MemberOptions } from "./options.js";

export async function openInProcess(options: MemberOptions, log: Log): Promise<Member> {
  const server = await openMember(options, log);
  let hasStarted = false;
  void server.started.then(() => {
    hasStarted = true;
  });
  return {
    channel: new LocalChannel(server.routes, untilServing(server)),
    ready: server.ready,
    failed: server.failed.then((reason) => new StoreError("failed", reason)),
    node() {
      if (!hasStarted) throw notStartedError();
      return server.node;
    },
    clientAddress: () => clientAddressOf(server),
    readiness: () => server.readiness(),
    metrics: () => metricsOf(server),
    close: () => server.close(),
  };
}
