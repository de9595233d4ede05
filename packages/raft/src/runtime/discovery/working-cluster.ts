/**
 * The last check before a replica recovers in place. The command that prepared the recovery may have been unable to reach the other
 * replicas, and the quorum may have returned since. The starting replica has what it takes to ask them: discovery and credentials.
 */
import type { Transport } from "../ports.js";
import { call, type Task, together } from "../task.js";
import type { Lookup } from "./neighbors.js";
import type { ReplicaSettings } from "./options.js";
import { type Report, requestCodec, responseCodec } from "./probe.js";

/** Silent addresses delay the start by one connection timeout for each group of this size. */
const MAX_PROBES_IN_FLIGHT = 64;

/** No replica has these settings, so all of them respond with their report, and none takes note of the caller. */
const ONLOOKER: Report = {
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
 * cluster's, because another survivor may have been recovered, or a backup restored. Silence is no objection, and neither is a
 * failed lookup: both are normal in a disaster.
 */
export function* findWorkingCluster(
  { fingerprint, token }: Pick<ReplicaSettings, "fingerprint" | "token">,
  lookup: Lookup,
  probe: NonNullable<Transport["probe"]>,
): Task<string | null> {
  const addresses = yield* call<readonly string[]>((done) => lookup((_error, found) => done(null, found ?? [])));
  const request = requestCodec.encode({ from: ONLOOKER, prepare: null, accept: null });
  const hasLeader = function* (address: string): Task<boolean> {
    const bytes = yield* call<Uint8Array | null>((done) => probe(address, request, (_error, response) => done(null, response)));
    const report = bytes === null ? undefined : responseCodec.decode(bytes)?.from;
    if (report === undefined || report.leader === null) return false;
    // Clusters with different tokens may share a discovery name.
    return report.settings === fingerprint || report.details?.token === token;
  };
  const results = yield* together(
    addresses.map((address) => () => hasLeader(address)),
    MAX_PROBES_IN_FLIGHT,
  );
  const witness = addresses[results.indexOf(true)];
  return witness === undefined ? null : `the replica at ${witness} has a leader, so there would be two clusters`;
}
