/**
 * A lease checkpoint carries the age of leases over leader changes and restarts. It lists pairs of a log index and an age, each of
 * which states: "the cluster has been serving for at least this long since that entry was applied". Such a statement stays true
 * forever, so a checkpoint that is late, repeated or lost can delay an expiry but never cause an early one.
 *
 * Like an alarm, the checkpoint is stored as the `attributes` of a member that does not exist. Versions without checkpoints keep
 * the record and pass it on, and applying the log never depends on it, so members of different versions cannot diverge.
 */
import { CLIENT_URLS_LIMIT, encodeAttributes, type MemberAttributes } from "../commands.js";

export interface RenewalAge {
  /** Applies to every lease that was last renewed at or before this log index. */
  readonly index: number;
  readonly ageMs: number;
}

export interface LeaseCheckpoint {
  /**
   * The cluster that measured the ages. A restored or recovered cluster must ignore them: it may have lost later renewals that
   * holders still rely on.
   */
  readonly clusterId: string;
  /** The oldest first. */
  readonly ages: readonly RenewalAge[];
}

const RECORD_ID = 0x4c45_4153_4541_4745n;
const PREFIX = "lease-ages:";
/** A pair has at most 31 characters, and an address at most 1,024. */
const PAIRS_PER_URL = 32;
const MAX_PAIRS = (CLIENT_URLS_LIMIT - 1) * PAIRS_PER_URL;
const PAIR = /^([0-9]{1,16}):([0-9]{1,13})$/;

/** The body of the `attributes` command. Beyond the size limit the oldest ages are left out, which only makes leases younger. */
export function encodeLeaseCheckpoint({ clusterId, ages }: LeaseCheckpoint): Uint8Array {
  const pairs = ages.slice(-MAX_PAIRS).map(({ index, ageMs }) => `${index}:${ageMs}`);
  const clientUrls = [`${PREFIX}${clusterId}`];
  for (let start = 0; start < pairs.length; start += PAIRS_PER_URL)
    clientUrls.push(pairs.slice(start, start + PAIRS_PER_URL).join());
  return encodeAttributes({ memberId: RECORD_ID, name: "", clientUrls });
}

/** Null for any other attributes. */
export function leaseCheckpointOf({ memberId, clientUrls }: MemberAttributes): LeaseCheckpoint | null {
  const [head, ...lists] = clientUrls;
  if (memberId !== RECORD_ID || head?.startsWith(PREFIX) !== true) return null;
  const ages = lists
    .flatMap((list) => list.split(","))
    .flatMap((pair) => {
      const match = PAIR.exec(pair);
      return match === null ? [] : [{ index: Number(match[1]), ageMs: Number(match[2]) }];
    });
  return { clusterId: head.slice(PREFIX.length), ages };
}
