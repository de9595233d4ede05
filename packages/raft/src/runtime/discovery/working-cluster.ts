/**
 * The last check before a replica recovers in place. The command that prepared the recovery may have been unable to reach the other
 * replicas, and the quorum may have returned since. The starting replica has what it takes to ask them: discovery and credentials.
 */
import type { Clock, Transport } from "../ports.js";
import { call, perform, type Task, together } from "../task.js";
import type { Lookup } from "./neighbors.js";
import type { ReplicaSettings } from "./options.js";
import { type Report, requestCodec, responseCodec } from "./probe.js";

/** Silent addresses delay the start by one connection timeout for each group of this size. */
const MAX_PROBES_IN_FLIGHT = 64;
/** Enough for two elections, each of which starts within two election timeouts. */
const ELECTION_TIMEOUTS = 5;

/** No replica has these settings, so all of them respond with their report, and none takes note of the caller. */
const OBSERVER: Report = {
  name: "-",
  incarnation: 0n,
  address: "-",
  settings: "",
  cluster: null,
  leader: null,
  isLeaving: false,
};

/**
 * Returns why a new cluster would be a second one, or null if no discovered replica reports a leader. The leader need not be the old
 * cluster's, because another survivor may have been recovered, or a backup restored. Silence is no obstacle, and neither is a
 * failed lookup: both are normal in a disaster.
 *
 * Two members that have just returned may be a quorum, so they get time to elect a leader. Their presence alone is no obstacle,
 * because members with damaged logs may never elect one.
 */
export function* findWorkingCluster(
  { fingerprint, token, node }: Pick<ReplicaSettings, "fingerprint" | "token" | "node">,
  { clock, lookup, probe }: { readonly clock: Clock; readonly lookup: Lookup; readonly probe: NonNullable<Transport["probe"]> },
): Task<string | null> {
  const addresses = yield* call<readonly string[]>((done) => lookup((_error, found) => done(null, found ?? [])));
  const request = requestCodec.encode({ from: OBSERVER, prepare: null, accept: null });
  const reportOf = function* (address: string): Task<Report | null> {
    const bytes = yield* call<Uint8Array | null>((done) => probe(address, request, (_error, response) => done(null, response)));
    const report = bytes === null ? undefined : responseCodec.decode(bytes)?.from;
    // Clusters with different tokens may share a discovery name.
    return report?.settings === fingerprint || report?.details?.token === token ? report : null;
  };
  const probes = addresses.map((address) => () => reportOf(address));
  const electionMicros = node.electionTimeoutMs * 1000;
  const deadline = clock.now() + ELECTION_TIMEOUTS * electionMicros;
  let mayElect = false;
  for (;;) {
    // A silent address can make one round outlast the deadline, so only a round that began after it is final.
    const isLastRound = clock.now() >= deadline;
    const reports = yield* together(probes, MAX_PROBES_IN_FLIGHT);
    const witness = addresses[reports.findIndex((report) => report !== null && report.leader !== null)];
    if (witness !== undefined) return `the replica at ${witness} has a leader, so there would be two clusters`;
    mayElect ||= reports.filter((report) => report !== null && report.cluster !== null).length >= 2;
    if (!mayElect || isLastRound) return null;
    yield* perform((done) => clock.setTimer(clock.now() + electionMicros, () => done(null)));
  }
}
