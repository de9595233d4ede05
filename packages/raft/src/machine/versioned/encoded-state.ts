/**
 * The `initial` or `heldInitial` of a definition, which the caller can no longer change. It is checked, kept and decoded in slices.
 * Doing that in one piece would take several copies of a large state at once, and the process would keep the memory that they needed.
 */
import { copyStored } from "../drafts/plain-copy.js";
import { checkState, finished } from "../drafts/stored-tree.js";
import { emptyLike } from "../values/capture.js";
import type { MachineCodec } from "../values/codec.js";
import { localized } from "../values/realms.js";
import { encodeState } from "../values/round-trip.js";
import { StateTree } from "../values/state-tree.js";
import { kindOf, setOwn } from "../values/values.js";
import { pathsOf } from "./key-paths.js";
import { RecordReader, stateRecords } from "./snapshot.js";

export class EncodedState {
  readonly paths: string;
  /** An empty container of the state's type. A plain object has the state's keys, without their values. */
  readonly outline: object;
  readonly #codec: MachineCodec;
  readonly #records: readonly Uint8Array[];
  #whole: Uint8Array | null = null;

  /** Throws InvalidValue, whose message calls the state `name`. */
  constructor(codec: MachineCodec, given: object, name: string) {
    finished(checkState(given, name));
    const state = localized(given);
    this.#codec = codec;
    this.#records = [...stateRecords(codec, new StateTree(state, false).view(), true, name)];
    this.paths = pathsOf(state);
    this.outline = emptyLike(state);
    if (kindOf(state) === "object") for (const key of Object.keys(state)) setOwn(this.outline, key, null);
  }

  /** Returns a read-only copy. */
  decode(): StateTree {
    const reader = new RecordReader(this.#codec, "state");
    for (const record of this.#records) reader.push(record, false);
    return reader.cell.tree;
  }

  /** The state in one piece, as a machine that creates objects logs it. The first call takes long for a large state. */
  whole(): Uint8Array {
    this.#whole ??= new Uint8Array(encodeState(this.#codec, copyStored(this.#codec, this.decode().root)));
    return this.#whole;
  }
}
