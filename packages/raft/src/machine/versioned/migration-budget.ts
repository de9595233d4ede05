/**
 * Abandons a migration before our own copies exhaust the leader's heap. The leader holds up to three states: the applied one, the
 * writable copy that the function changes, and the one that it decodes when it applies the parts.
 *
 * Sizes are estimated from below, so that an estimate alone never stops a migration that fits. Major collections supply the rest.
 */
import { isAmple, mebibytes, mustAbandonMigration } from "../../runtime/api/heap-policy.js";
import type { HeapReading } from "../../runtime/ports.js";
import type { Capture, SliceListener } from "../values/capture.js";
import { defaultCodec, type MachineCodec } from "../values/codec.js";
import type { StateTree } from "../values/state-tree.js";
import { isObject, type Kind, kindOfCopy } from "../values/values.js";

/** The least that a 64-bit V8 needs for an object, and for each member of a container. */
const OBJECT_BYTES = 24;
const MEMBER_BYTES: Record<Kind, number> = { object: 8, array: 8, set: 20, map: 28 };
const STRING_BYTES = 16;
/** JSON.parse shares equal strings up to this length, and all property names. */
const MAX_SHARED_LENGTH = 10;

export class HeapShortage extends Error {}

class Footprint {
  objects = 0;
  text = 0;

  readonly addSlice: SliceListener = (kind, members) => {
    for (const [key, value] of members) this.#addMember(kind, key, value);
  };

  #addMember(kind: Kind, key: unknown, value: unknown): void {
    this.objects += MEMBER_BYTES[kind];
    if (kind === "map" || kind === "set") this.#add(key);
    if (kind !== "set") this.#add(value);
  }

  #add(value: unknown): void {
    if (typeof value === "string" && value.length > MAX_SHARED_LENGTH) this.text += STRING_BYTES + value.length;
    if (!isObject(value)) return;
    this.objects += OBJECT_BYTES;
    const kind = kindOfCopy(value);
    if (kind === "map" || kind === "set") this.addSlice(kind, [...(value as Map<unknown, unknown>).entries()]);
    else if (kind !== null) for (const member of Object.values(value)) this.#addMember(kind, null, member);
  }
}

export class MigrationBudget {
  readonly #read: () => HeapReading | null;
  /** A custom codec may share strings, or keep them outside the heap. */
  readonly #decodesText: boolean;
  readonly #demand = { own: 0, measured: 0 };
  /** The bytes that the copy in progress has yet to allocate. */
  #remaining = (): number => 0;
  #appliedBytes = 0;
  #writableBytes = 0;
  #collections: number;

  constructor(codec: MachineCodec, read: () => HeapReading | null) {
    this.#read = read;
    this.#decodesText = codec === defaultCodec;
    this.#collections = read()?.collections ?? 0;
  }

  /** Plans a copy of `tree`, and returns the listener for the capture that makes it. A writable copy shares the state's strings. */
  *plan(tree: StateTree, copy: "writable" | "decoded"): Generator<null, SliceListener | undefined> {
    const reading = this.#read();
    if (reading === null || isAmple(reading)) return undefined;
    const decoded = ({ objects, text }: Footprint): number => objects + (this.#decodesText ? text : 0);
    const bytesOf = copy === "decoded" ? decoded : ({ objects }: Footprint): number => objects;
    const [total, copied] = [new Footprint(), new Footprint()];
    const capture = tree.capture((leaf) => leaf, total.addSlice);
    yield* readAll(capture, capture.root, 0);
    capture.release();
    if (copy === "writable") [this.#appliedBytes, this.#writableBytes] = [Math.min(decoded(total), reading.used), total.objects];
    // The function may have deleted a part of the writable copy.
    this.#demand.own =
      this.#appliedBytes + Math.min(this.#writableBytes, total.objects) + (copy === "decoded" ? decoded(total) : 0);
    this.check();
    this.#remaining = () => bytesOf(total) - bytesOf(copied);
    return copied.addSlice;
  }

  /** Throws HeapShortage. To be called between the slices of the work. */
  check(): void {
    const reading = this.#read();
    if (reading === null) return;
    const demand = this.#demand;
    if (reading.collections !== this.#collections) demand.measured = reading.live + this.#remaining();
    this.#collections = reading.collections;
    if (!mustAbandonMigration(reading, demand)) return;
    throw new HeapShortage(
      `with its copies of the state, the leader would need at least ${mebibytes(Math.max(demand.own, demand.measured))} of its ` +
        `${mebibytes(reading.limit)} heap. Restart every member with a higher --max-old-space-size, or roll back and change the ` +
        "state in batches of commands",
    );
  }
}

function* readAll(capture: Capture, container: object, depth: number): Generator<null, void> {
  for (const slice of capture.slices(container, depth)) {
    if ("large" in slice) yield* readAll(capture, slice.large, depth + 1);
    yield null;
  }
}
