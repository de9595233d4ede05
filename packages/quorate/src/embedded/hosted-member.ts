/**
 * A member that is reached through its local sockets, with `thread` or `shared`. Even the process that runs the member uses the
 * sockets, so its store works the same before and after a takeover.
 */
import { resolve } from "node:path";
import { invalid, type Log, StoreError } from "../client/index.js";
import { loadClientPort } from "../server/index.js";
import { ControlClient } from "./control/client.js";
import { remoteNode } from "./control/remote-node.js";
import { rejectIfTimersAreFrozen } from "./fake-timers.js";
import { type Host, startHost } from "./host.js";
import { type Member, notStartedError } from "./member.js";
import { checkMemberOptions } from "./open-member.js";
import { describeDifference, digestsOf } from "./option-digests.js";
import { hasClientPort, type MemberOptions } from "./options.js";
import { SharedHost } from "./shared-host.js";
import { SocketChannel } from "./socket-channel.js";
import { checkWorkerFile, threadLauncher } from "./thread.js";

export interface Placement {
  readonly shared: boolean;
  readonly thread: boolean;
}

export async function openHosted(given: MemberOptions, { shared, thread }: Placement, log: Log): Promise<Member> {
  // A process that is not the first owner would otherwise find these mistakes only when it has to take over.
  checkMemberOptions(given);
  if (given.directory === "") throw invalid('directory is "": set it to the data directory of this node, such as "data"');
  if (thread) checkWorkerFile();
  await rejectIfTimersAreFrozen(thread);
  if (given.localSocket === false)
    throw invalid(
      `localSocket is false, but ${shared ? "shared (which reuse implies)" : "thread"} needs the socket: remove one of them`,
    );
  // The working directory may change before a takeover.
  const directory = resolve(given.directory);
  const options = { ...given, directory };
  if (!thread && hasClientPort(options)) await loadClientPort();
  const launcher = thread ? threadLauncher(options, log) : { start: () => startHost(options, log) };
  const host = shared
    ? await SharedHost.open({ directory, launcher, mayLeave: options.discover !== undefined, log })
    : soleHost(await launcher.start());

  const control = new ControlClient(directory);
  const node = remoteNode(control);
  const hostFailed = host.failed.then((error) => {
    log.logger?.error({ directory }, `this process cannot run the member: ${error.message}`);
    return error;
  });
  const mismatch = new Promise<StoreError>((report) => {
    void control.started.then(({ id }) => {
      // With `discover`, the name is only a prefix, and only for a new directory.
      if (options.name === undefined || options.name === id || options.discover !== undefined) return;
      const why = `${directory} is shared by the processes of member "${id}", but name is "${options.name}"`;
      report(
        new StoreError("dataDirectory", `${why}: pass the same options in all of them, or give each member its own directory`),
      );
    });
  });
  if (shared) void control.started.then(() => warnIfOptionsDiffer(control, options, log));
  return {
    channel: new SocketChannel(directory, "grpc"),
    ready: control.ready,
    failed: Promise.race([mismatch, hostFailed, control.failed.then((reason) => new StoreError("failed", reason))]),
    node() {
      if (control.status === null) throw notStartedError();
      return node;
    },
    clientAddress: () => control.clientAddress,
    readiness: () => control.readiness,
    metrics: () => control.metrics(),
    close() {
      control.close();
      return host.close();
    },
  };
}

/** This is not an error, because a rolling reload is how the options of a shared directory are changed. */
function warnIfOptionsDiffer({ ownerOptions }: ControlClient, options: MemberOptions, log: Log): void {
  if (ownerOptions === undefined) return;
  // The same directory may have several paths, and another name is reported as a failure.
  const ignored = { directory: "", name: "" };
  const difference = describeDifference({ ...ownerOptions, ...ignored }, { ...digestsOf(options), ...ignored });
  if (difference === null) return;
  log.warn(
    `the process that owns ${options.directory} has a different value of ${difference}. Its options apply until this process ` +
      "takes over: pass the same options in all processes",
  );
}

function soleHost(host: Host): Pick<SharedHost, "failed" | "close"> {
  return { failed: host.crashed.then((reason) => new StoreError("failed", reason)), close: () => host.close(false) };
}
