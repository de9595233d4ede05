/**
 * Decides which cluster a member belongs to. As in etcd, the --initial-* flags count only while the data directory is empty. A
 * Raft node normally derives its cluster ID from the initial members, but here it may come from a peer or from the directory.
 */
import { readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { askClusterId, inspectDirectory, type ScannedDirectory } from "@quorate/raft";
import { clusterIdOf, hexadecimal, PEER_AUTO_TLS_KEY } from "@quorate/raft/internal";
import { awaitsFounders } from "@quorate/raft/internal/node";
import { z } from "zod";
import type { Member } from "../parsing/values.js";
import { hasIdentity } from "./etcd-directory.js";
import { type GivenFlags, misconfigured } from "./given.js";
import { initialCluster, type PeerFlags } from "./peers.js";
import type { EtcdSettings } from "./settings.js";

export interface Membership {
  /** The name of the Raft node. */
  readonly name: string;
  readonly peerAddress: string;
  readonly cluster: readonly Member[];
  readonly join: boolean;
  readonly clusterId: string;
  /** The address at which the cluster lists this member, as far as its own log shows. */
  readonly listedAddress: string;
}

/** The log does not record the initial members' addresses, so this file does. */
const RECORD_FILE = "initial-cluster.json";
const recordSchema = z.object({
  clusterId: z.string(),
  cluster: z.array(z.object({ name: z.string(), address: z.string() })),
  /** --initial-advertise-peer-urls when it was last given. */
  advertised: z.string().nullable(),
  /** As in `Membership`, at the last start. */
  peerAddress: z.string(),
  listedAddress: z.string(),
  /** Whether the last start had --force-new-cluster. */
  forced: z.boolean().default(false),
});
type StartRecord = z.infer<typeof recordSchema>;

export async function findMembership(given: GivenFlags, settings: EtcdSettings): Promise<Membership> {
  const { directory } = settings.options;
  const isJoining = given.text("initial-cluster-state") === "existing";
  if (hasIdentity(directory)) {
    const found = await inspectDirectory(directory);
    const membership = await restarted(given, settings, found);
    // The flag keeps a sole initial member from bootstrapping again after the loss of its disk, so its node need not warn of that.
    const isSole = membership.cluster.length === 1 && found.hardState.currentTerm > 0;
    return { ...membership, join: membership.join || (isSole && isJoining) };
  }
  const { own, members } = initialCluster(given, settings.name, settings.peer);
  const others = members.filter((member) => member !== own);
  const clusterId = isJoining ? await askPeers(others, settings) : derivedId(given, members);
  return { name: own.name, peerAddress: own.address, listedAddress: own.address, cluster: members, join: isJoining, clusterId };
}

function derivedId(given: GivenFlags, members: readonly Member[]): string {
  const names = members.map(({ name }) => name);
  return hexadecimal(clusterIdOf(names, given.text("initial-cluster-token") ?? "etcd-cluster"));
}

/** Like etcd, fails if no member responds. Knowing the ID does not make this node a member: a leader must have added it. */
async function askPeers(peers: readonly Member[], { options: { peerTls, peerAutoTls } }: EtcdSettings): Promise<string> {
  if (peers.length === 0)
    throw misconfigured(
      "--initial-cluster-state is existing, but --initial-cluster lists no other member: use the value that etcdctl member add printed. If this member has lost its data, first remove it from the cluster and add it again, because the state new would bootstrap a second cluster",
    );
  const security = peerAutoTls === true ? { secret: PEER_AUTO_TLS_KEY } : peerTls === undefined ? {} : { tls: peerTls };
  const results = await Promise.allSettled(peers.map(({ address }) => askClusterId(address, security)));
  const [id, other] = new Set(results.flatMap((result) => (result.status === "fulfilled" ? [result.value] : [])));
  if (id !== undefined && other === undefined) return id;
  const details = results.map(
    (result, index) =>
      `${peers[index]?.address}: ${result.status === "fulfilled" ? `cluster ${result.value}` : (result.reason as Error).message}`,
  );
  const problem =
    id === undefined ? "no member in --initial-cluster responds" : "--initial-cluster lists members of several clusters";
  throw misconfigured(`cannot join, because ${problem} (${details.join("; ")})`);
}

async function restarted(given: GivenFlags, settings: EtcdSettings, found: ScannedDirectory): Promise<Membership> {
  const { name, peer } = settings;
  const { directory } = settings.options;
  const { identity } = found;
  if (identity === null) throw misconfigured(`${directory} is damaged: run quorate log verify ${directory}`);
  const clusterId = hexadecimal(identity.clusterId);
  const configuration = found.configurations.at(-1)?.configuration;
  if (configuration?.leases === true)
    throw misconfigured(`${directory} belongs to a cluster with leader leases: start it with quorate serve --leases`);
  const record = readRecord(directory, clusterId);
  const logged = configuration?.members.map(({ name, address }) => ({ name, address }));
  const addressIn = (members: readonly Member[] = []): string | undefined =>
    members.find((member) => member.name === identity.name)?.address;
  const listed = addressIn(logged) ?? addressIn(record?.cluster);
  const peerAddress = addressAtRestart(peer, listed, record);
  const common = {
    name: identity.name,
    peerAddress,
    listedAddress: listed ?? peerAddress,
    clusterId,
    join: identity.joined !== null,
  };
  if (record !== null) return { ...common, cluster: record.cluster };

  // Another command wrote the directory: import, restore, recover or serve.
  if (configuration !== undefined && awaitsFounders(configuration)) return { ...common, cluster: logged ?? [] };
  const hasStarted = found.hardState.currentTerm > 0;
  if (hasStarted && identity.joined === null && identity.founders.length === 0)
    return { ...common, cluster: [{ name: identity.name, address: peerAddress }] };
  if (logged !== undefined) {
    // Only an initial member reports a peer that was imported from other data.
    const initial = [identity, ...identity.founders].map((each) => each.name);
    const hasChanged = !isDeepStrictEqual(new Set(initial), new Set(logged.map((each) => each.name)));
    return { ...common, cluster: logged, join: common.join || hasChanged };
  }
  const { own, members } = initialCluster(given, name, peer);
  const others = members.filter((member) => member !== own);
  if (clusterId !== (identity.joined === null ? derivedId(given, members) : await askPeers(others, settings)))
    throw misconfigured(
      `${directory} does not record its initial members: pass the original --initial-cluster and --initial-cluster-token`,
    );
  return { ...common, cluster: members };
}

/** Whichever has changed since the last start wins: the flag, or the log after an `etcdctl member update`. */
function addressAtRestart({ advertised, fallback }: PeerFlags, listed: string | undefined, record: StartRecord | null): string {
  if (advertised !== null && advertised !== record?.advertised) return advertised;
  return record !== null && record.listedAddress === listed ? record.peerAddress : (listed ?? record?.peerAddress ?? fallback);
}

function readRecord(directory: string, clusterId: string): StartRecord | null {
  try {
    const record = recordSchema.parse(JSON.parse(readFileSync(join(directory, RECORD_FILE), "utf8")));
    return record.clusterId === clusterId ? record : null;
  } catch {
    // The caller falls back on the log and the flags.
    return null;
  }
}

export function wasLastStartForced(directory: string, clusterId: Uint8Array): boolean {
  return readRecord(directory, hexadecimal(clusterId))?.forced === true;
}

/** Call this while the node holds the directory's lock. */
export function recordMembership(
  { options: { directory }, peer, forcesNewCluster: forced }: EtcdSettings,
  membership: Membership,
): void {
  const { clusterId, cluster, peerAddress, listedAddress } = membership;
  const before = readRecord(directory, clusterId);
  const advertised = peer.advertised ?? before?.advertised ?? null;
  const record: StartRecord = { clusterId, cluster: [...cluster], advertised, peerAddress, listedAddress, forced };
  if (isDeepStrictEqual(record, before)) return;
  const path = join(directory, RECORD_FILE);
  writeFileSync(`${path}.tmp`, `${JSON.stringify(record)}\n`, { flush: true });
  renameSync(`${path}.tmp`, path);
}
