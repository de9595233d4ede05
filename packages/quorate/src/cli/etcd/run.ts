/** Runs a member for `quorate etcd`: prepares its data directory, and then hands over to `serve`. */
import { execFile } from "node:child_process";
import { allowV8Flags, openServer, type QuorateServer } from "../../server/index.js";
import { ensureSelfSigned } from "../../server/tls/generate.js";
import { describeFailure, type ExitCode, isExpected, messageOf } from "../failure.js";
import { flagOf } from "../parsing/flags.js";
import { type OpenServer, serve } from "../serve/run.js";
import type { Environment } from "../sources/environment.js";
import { dualStackAddress, dualStackListeners } from "./dual-stack.js";
import { refuseEtcdDirectory } from "./etcd-directory.js";
import { finishForcing, forceNewCluster } from "./force-new-cluster.js";
import type { GivenFlags } from "./given.js";
import { EtcdLog, type LogStreams } from "./log.js";
import { findMembership, recordMembership } from "./membership.js";
import { type EtcdSettings, etcdSettings } from "./settings.js";
import { usesAutoTls } from "./tls.js";
import type { EtcdListener } from "./urls.js";

export interface EtcdHost extends LogStreams {
  /** Resolves with the reason when the member must stop. */
  readonly stopRequested: Promise<string>;
}

/** The exit code of `serve` for a removed member. etcd exits with 0, so that a supervisor does not restart it. */
const REMOVED = 3;

/** The options for which etcd has another flag than `serve`. */
const ETCD_FLAGS: ReadonlyMap<string, string> = new Map([
  ["directory", "data-dir"],
  ["cluster", "initial-cluster"],
  ["clusterToken", "initial-cluster-token"],
  ["peerAddress", "initial-advertise-peer-urls"],
  ["listenPeer", "listen-peer-urls"],
  ["heartbeatIntervalMs", "heartbeat-interval"],
  ["electionTimeoutMs", "election-timeout"],
  ["quotaBytes", "quota-backend-bytes"],
]);

export async function runEtcd(given: GivenFlags, environment: Environment, host: EtcdHost): Promise<ExitCode> {
  const log = new EtcdLog(given, host);
  try {
    const settings = etcdSettings(given);
    for (const warning of new Set(given.warnings)) log.write("warn", warning);
    await prepareDirectory(given, settings, log);
    return await runMember(given, settings, log, { ...host, environment });
  } catch (error) {
    const name = (option: string): string => {
      const flag = ETCD_FLAGS.get(option);
      return flag === undefined ? flagOf(option) : given.origin(flag);
    };
    const failure = describeFailure(error, name) ?? (isExpected(error) ? { message: messageOf(error, name), exitCode: 1 } : null);
    if (failure === null) throw error;
    log.write(failure.exitCode === REMOVED ? "warn" : "fatal", failure.message);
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
  const hosts = settings.options.clientListeners.map(({ address }) => (typeof address === "string" ? "localhost" : address.host));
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
  const options = { ...settings.options, ...members };
  const listeners = options.clientListeners;
  const open: OpenServer = async (_settings, extras) => {
    const dualStack = {
      listenPeer: dualStackAddress(settings.peer.listen.address),
      clientListeners: dualStackListeners(listeners),
    };
    const server = await openServer(
      { ...options, ...dualStack },
      {
        ...extras,
        clusterId,
        allowsSharedCa: true,
        allowsShortHmacKey: true,
        checksHostsLikeEtcd: true,
        forcesChanges: true,
        holdsUntilCaughtUp: members.join,
      },
    );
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
  return await serve(options, open, {
    log: ({ level, text }) => log.event({ level, text }),
    print: () => {},
    report: () => {},
    wantsReports: false,
    stopRequested,
  });
}

/** Scripts wait for etcd's words in the log, and systemd for a notification. */
async function announce(
  server: QuorateServer,
  listeners: readonly EtcdListener[],
  log: EtcdLog,
  environment: Environment,
): Promise<void> {
  await server.ready;
  log.write("info", "ready to serve client requests");
  for (const { address, accepts, serves } of listeners) {
    const location = typeof address === "string" ? address : `${address.host}:${address.port}`;
    const traffic = `serving client traffic ${accepts.plaintext ? "insecurely" : "securely"}`;
    log.write("info", serves === "monitoring" ? "serving metrics" : traffic, { address: location });
  }
  if (environment["NOTIFY_SOCKET"] === undefined) return;
  // Node.js cannot write to systemd's datagram socket itself.
  execFile("systemd-notify", ["--ready", `--pid=${process.pid}`], { env: environment }, (error) => {
    if (error !== null) log.write("warn", `systemd-notify failed, so use Type=exec in the unit file: ${error.message}`);
  });
}
