/** Runs a member for `quorate etcd`: prepares its data directory, and then hands over to `serve`. */
import { execFile } from "node:child_process";
import { Refusal } from "@quorate/raft";
import { allowV8Flags, type Listener, openServer, type QuorateServer } from "../../server/index.js";
import { describeFailure, type ExitCode, withoutCodes } from "../failure.js";
import { type OpenServer, serve } from "../serve.js";
import type { Environment } from "../sources/environment.js";
import { dualStackAddress, dualStackListeners } from "./dual-stack.js";
import { refuseEtcdDirectory } from "./etcd-directory.js";
import { finishForcing, forceNewCluster } from "./force-new-cluster.js";
import type { GivenFlags } from "./given.js";
import { EtcdLog, type LogStreams } from "./log.js";
import { findMembership, recordMembership } from "./membership.js";
import { ensureSelfSigned } from "./self-signed.js";
import { type EtcdSettings, etcdSettings } from "./settings.js";
import { usesAutoTls } from "./tls.js";

export interface EtcdHost extends LogStreams {
  /** Resolves with the reason when the member must stop. */
  readonly stopRequested: Promise<string>;
}

/** The exit code of `serve` for a removed member. etcd exits with 0, so that a supervisor does not restart it. */
const REMOVED = 3;

/** The messages of the server name the flags of `serve`. */
const ETCD_FLAGS: ReadonlyMap<string, string> = new Map([
  ["--data", "--data-dir"],
  ["--cluster", "--initial-cluster"],
  ["--cluster-token", "--initial-cluster-token"],
  ["--peer-address", "--initial-advertise-peer-urls"],
  ["--peer-listen", "--listen-peer-urls"],
  ["--heartbeat-ms", "--heartbeat-interval"],
  ["--election-ms", "--election-timeout"],
  ["--quota-bytes", "--quota-backend-bytes"],
]);

function inEtcdWords(message: string): string {
  return message.replaceAll(/--[a-z][a-z-]*/g, (flag) => ETCD_FLAGS.get(flag) ?? flag);
}

export async function runEtcd(given: GivenFlags, environment: Environment, host: EtcdHost): Promise<ExitCode> {
  const log = new EtcdLog(given, host);
  try {
    const settings = etcdSettings(given);
    for (const warning of new Set(given.warnings)) log.write("warn", warning);
    await prepareDirectory(given, settings, log);
    return await runMember(given, settings, log, { ...host, environment });
  } catch (error) {
    // The offline tools report a locked or unreadable directory with plain errors.
    const isExpected = error instanceof Refusal || (error instanceof Error && ["DiskError", "Error"].includes(error.name));
    const failure = describeFailure(error) ?? (isExpected ? { message: withoutCodes(error.message), exitCode: 1 } : null);
    if (failure === null) throw error;
    log.write(failure.exitCode === REMOVED ? "warn" : "fatal", inEtcdWords(failure.message));
    return failure.exitCode === REMOVED ? 0 : 1;
  }
}

async function prepareDirectory(given: GivenFlags, settings: EtcdSettings, log: EtcdLog): Promise<void> {
  const { directory, clientTls } = settings.options;
  refuseEtcdDirectory(directory);
  await finishForcing(directory);
  const forced = settings.forcesNewCluster ? await forceNewCluster(settings) : null;
  if (forced !== null) log.write("warn", forced);
  if (clientTls === undefined || !usesAutoTls(given)) return;
  const hosts = settings.extras.listeners.map(({ address }) => (typeof address === "string" ? "localhost" : address.host));
  ensureSelfSigned(clientTls, hosts, given.clamped("self-signed-cert-validity", 1, 1000) ?? 1);
}

async function runMember(
  given: GivenFlags,
  settings: EtcdSettings,
  log: EtcdLog,
  { stopRequested, environment }: EtcdHost & { readonly environment: Environment },
): Promise<ExitCode> {
  const membership = await findMembership(given, settings);
  const { clusterId, listedAddress: _listed, ...members } = membership;
  const { listeners, clientUrls } = settings.extras;
  const options = { ...settings.options, ...members, listenPeer: dualStackAddress(settings.peer.listen.address) };
  const open: OpenServer = async (_settings, extras) => {
    const server = await openServer(options, {
      ...extras,
      ...settings.extras,
      listeners: dualStackListeners(listeners),
      clusterId,
    });
    try {
      recordMembership(settings, membership);
    } catch (error) {
      await server.close();
      throw error;
    }
    void announce(server, listeners, log, environment);
    return server;
  };
  allowV8Flags();
  // `serve` uses its settings only to describe the member in the log.
  const { directory, peerTls } = options;
  const described = {
    ...members,
    directory,
    listenClient: "",
    advertiseClient: clientUrls.join(", "),
    listenPeer: settings.peer.listen.address,
    ...(peerTls !== undefined && { peerTls }),
  };
  return await serve(described, open, {
    log: ({ level, text }) => log.event({ level, text: inEtcdWords(text) }),
    print: () => {},
    report: () => {},
    wantsReports: false,
    stopRequested,
  });
}

/** Scripts wait for etcd's words in the log, and systemd for a notification. */
async function announce(
  server: QuorateServer,
  listeners: readonly Listener[],
  log: EtcdLog,
  environment: Environment,
): Promise<void> {
  await server.ready;
  log.write("info", "ready to serve client requests");
  for (const { address, accepts, serves } of listeners) {
    const place = typeof address === "string" ? address : `${address.host}:${address.port}`;
    const traffic = `serving client traffic ${accepts.plaintext ? "insecurely" : "securely"}`;
    log.write("info", serves === "monitoring" ? "serving metrics" : traffic, { address: place });
  }
  if (environment["NOTIFY_SOCKET"] === undefined) return;
  // Node.js cannot write to systemd's datagram socket itself.
  execFile("systemd-notify", ["--ready", `--pid=${process.pid}`], { env: environment }, (error) => {
    if (error !== null) log.write("warn", `systemd-notify failed, so use Type=exec in the unit file: ${error.message.trim()}`);
  });
}
