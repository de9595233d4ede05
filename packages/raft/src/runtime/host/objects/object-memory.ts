/**
 * Limits the memory of the objects in this host's shards.
 *
 * 1. The shards share one budget for their unpacked objects.
 * 2. Once the records take a third of the memory limit, this host's leaders refuse new objects, but only of the kinds that have more than
 *    an equal share. One kind that runs away therefore cannot stop the others. Two thirds remain for the heap, the logs, and the copies
 *    that snapshots cause.
 */
import { shown } from "../../api/given-options.js";
import { mebibytes } from "../../api/heap-policy.js";
import type { HostView } from "../common/host-view.js";

const MAX_UNPACKED_BYTES = 64 * 2 ** 20;
const UNPACKED_SHARE_OF_HEAP = 1 / 32;
const RECORDS_SHARE = 1 / 3;
const WARN_FROM = 0.8;

/** What one kind has on this host. */
export interface KindUsage {
  readonly kind: string;
  readonly shards: number;
  readonly objects: number;
  readonly bytes: number;
  readonly unmigrated: number;
  /** The lowest of any object, or null if there is none. */
  readonly stateVersion: number | null;
}

export class ObjectMemory {
  readonly #host: Pick<HostView, "census" | "kinds" | "root">;
  #unpackedBytes: number | undefined;
  /** As of the last tick. */
  #fullKinds: ReadonlyMap<string, string> = new Map();

  /** `unpackedBytes` replaces the default budget. */
  constructor(host: Pick<HostView, "census" | "kinds" | "root">, unpackedBytes: number | undefined) {
    this.#host = host;
    this.#unpackedBytes = unpackedBytes;
  }

  /** How much memory the unpacked objects of one shard may take, in bytes. */
  readonly budget = (): number => {
    const { root, census } = this.#host;
    this.#unpackedBytes ??= Math.min(
      MAX_UNPACKED_BYTES,
      UNPACKED_SHARE_OF_HEAP * (root.hostProcess.heap.read()?.limit ?? Infinity),
    );
    return this.#unpackedBytes / Math.max(1, census.shards.size);
  };

  /** The bytes of records at which this host is full. */
  get limit(): number {
    return Math.floor(RECORDS_SHARE * this.#host.root.hostProcess.heap.memoryLimit);
  }

  /** Sorted by kind. */
  usage(): readonly KindUsage[] {
    const unused = { shards: 0, objects: 0, bytes: 0, unmigrated: 0, stateVersion: null as number | null };
    const byKind = new Map([...this.#host.kinds.keys()].sort().map((kind) => [kind, { kind, ...unused }]));
    for (const { kind = "", executor } of this.#host.census.shards) {
      const [usage, { objects, events = 0, stateVersion = 0 } = {}] = [byKind.get(kind), executor?.status()];
      if (usage === undefined || objects === undefined) continue;
      usage.shards += 1;
      usage.objects += objects.count;
      usage.bytes += objects.bytes;
      usage.unmigrated += objects.unmigrated;
      // A destroyed object needs its migrations while it has events.
      if (objects.count + events > 0) usage.stateVersion = Math.min(usage.stateVersion ?? stateVersion, stateVersion);
    }
    return [...byKind.values()];
  }

  /** Called once per heartbeat interval. */
  tick(): void {
    const { shards } = this.#host.census;
    if (shards.size === 0) return;
    for (const { executor } of shards) executor?.shard?.tidy();
    const [usage, { limit }] = [this.usage(), this];
    const total = totalOf(usage);
    const full = total < limit ? [] : usage.filter(({ bytes }) => bytes >= limit / usage.length);
    this.#fullKinds = new Map(
      full.map(({ kind, bytes }) => [
        kind,
        `the objects on ${this.#host.root.options.id} take ${mebibytes(total)}, which has reached the limit of a third of its memory, and the kind ${shown(kind)} has ${mebibytes(bytes)} of that: remove objects, add hosts with placement, or give the hosts more memory`,
      ]),
    );
  }

  /** Why a leader on this host must create no object of this kind, or null. */
  obstacleTo(kind: string): string | null {
    return this.#fullKinds.get(kind) ?? null;
  }

  get warning(): string | null {
    const [total, { limit }] = [this.#host.census.shards.size === 0 ? 0 : totalOf(this.usage()), this];
    if (total < WARN_FROM * limit) return null;
    return `the objects on this host take ${mebibytes(total)}, and its leaders refuse new ones at ${mebibytes(limit)}, a third of its memory: remove objects, add hosts with placement, or give the hosts more memory`;
  }
}

function totalOf(usage: readonly KindUsage[]): number {
  return usage.reduce((sum, { bytes }) => sum + bytes, 0);
}
