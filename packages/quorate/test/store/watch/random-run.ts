/** Generates random writes, watchers, compactions and snapshot restores, and checks the events that each watcher received. */
import * as fc from "fast-check";
import type { RequestOp } from "../../../src/protocol/index.js";
import { type Interest, rangeOf, type Watcher } from "../../../src/store/index.js";
import { bytes, deleteRequest, OPEN, putRequest } from "../harness.js";
import { Recorder, World } from "./world.js";

/** One action of a random run. */
export type Act =
  | { readonly act: "put" | "delete" | "txn"; readonly keys: readonly string[] }
  | { readonly act: "watch"; readonly low: string; readonly end: string; readonly from: number; readonly view: number }
  | { readonly act: "compact" | "block" | "unblock" | "cancel"; readonly which: number }
  | { readonly act: "step" | "restore" | "tidy" | "lag" };

const key = fc.constantFrom("a", "ab", "b", "c", "d");
export const act: fc.Arbitrary<Act> = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({ act: fc.constantFrom("put" as const, "delete", "txn"), keys: fc.uniqueArray(key, { minLength: 1 }) }),
  },
  {
    weight: 3,
    arbitrary: fc.record({
      act: fc.constant("watch" as const),
      low: key,
      end: fc.constantFrom("", "", OPEN, "b", "e"),
      from: fc.integer({ min: -12, max: 4 }),
      view: fc.nat({ max: 7 }),
    }),
  },
  {
    weight: 3,
    arbitrary: fc.record({ act: fc.constantFrom("compact" as const, "block", "unblock", "cancel"), which: fc.nat({ max: 20 }) }),
  },
  { weight: 4, arbitrary: fc.record({ act: fc.constantFrom("step" as const, "step", "step", "restore", "tidy", "lag") }) },
);

interface Happened {
  readonly revision: number;
  readonly key: string;
  readonly put: boolean;
  readonly line: string;
  readonly was: string;
}

export class Run {
  /** Small steps and batches, so that something happens between any two. */
  readonly world = new World({ stepWork: 5, batchEvents: 3 });
  readonly happened: Happened[] = [];
  readonly watches: { recorder: Recorder & { watcher: Watcher }; from: number; wants: Interest; over: boolean }[] = [];
  private readonly values = new Map<string, { readonly value: number; readonly at: number }>();
  private written = 0;

  private write(revision: number, each: string, put: boolean): void {
    const before = this.values.get(each);
    if (!put && before === undefined) return;
    const was = before === undefined ? "" : ` was ${before.value}@${before.at}`;
    this.written += 1;
    if (put) this.values.set(each, { value: this.written, at: revision });
    else this.values.delete(each);
    const line = put ? `PUT ${each}=${this.written}@${revision}` : `DELETE ${each}@${revision}`;
    this.happened.push({ revision, key: each, put, line, was });
  }

  do(given: Act): void {
    const { store, hub } = this.world;
    const revision = store.machine.currentRevision + 1;
    if (given.act === "txn" || given.act === "put" || given.act === "delete") {
      const deletes = given.act === "delete";
      const keys = given.act === "put" ? given.keys.slice(0, 1) : given.keys;
      const success = keys.map((each): RequestOp => {
        this.write(revision, each, !deletes);
        return deletes
          ? { kind: "deleteRange", request: deleteRequest({ key: each }) }
          : { kind: "put", request: putRequest({ key: each, value: `${this.written}` }) };
      });
      store.txn({ success });
    } else if (given.act === "watch") {
      const range = rangeOf(bytes(given.low), bytes(given.end));
      if (range === null) return;
      const wants = { ...range, puts: (given.view & 1) === 0, deletes: (given.view & 2) === 0, previous: given.view > 3 };
      const recorder = new Recorder();
      const start = Math.max(0, store.machine.currentRevision + given.from);
      const watcher = hub.add(wants, start, recorder);
      const from = start === 0 ? revision : start;
      this.watches.push({ recorder: Object.assign(recorder, { watcher }), from, wants, over: false });
    } else if (given.act === "compact") store.compact(Math.max(0, store.machine.currentRevision - given.which));
    else if (given.act === "block" || given.act === "unblock" || given.act === "cancel") {
      const watch = this.watches[given.which % Math.max(1, this.watches.length)];
      if (watch === undefined) return;
      watch.recorder.takes = given.act !== "block";
      if (given.act === "unblock") hub.resume(watch.recorder.watcher);
      if (given.act === "cancel") {
        hub.remove(watch.recorder.watcher);
        watch.over = true;
      }
    } else if (given.act === "step") hub.step();
    else if (given.act === "tidy") while (store.machine.sweeping) store.machine.sweep();
    else if (given.act === "restore") this.world.store = store.restored();
  }

  /** Lets everybody read to the end; tells what is not as it should be. */
  faults(): string[] {
    const { hub, store } = this.world;
    for (const { recorder, over } of this.watches) {
      recorder.takes = true;
      if (!over) hub.resume(recorder.watcher);
    }
    this.world.settle();
    return this.watches.flatMap(({ recorder, from, wants, over }) => {
      const { seen, lost, watcher } = recorder;
      const expected = this.happened.filter((each) => each.revision >= from && isWanted(each, wants));
      const wrong = seen.filter((line, index) => {
        const { line: event, was } = expected[index] ?? { line: "nothing", was: "" };
        // What was before may be compacted, and is then left out.
        return line !== event && line !== event + was;
      });
      const isWhole = seen.length === expected.length || over || lost !== null;
      const isCurrent = over || lost !== null || hub.isCurrent(watcher) === watcher.startRevision <= hub.currentRevision;
      const isLostRightly = lost === null || lost <= store.machine.compactedRevision;
      return isWhole && isCurrent && isLostRightly
        ? wrong
        : [...wrong, `${seen.length} of ${expected.length} events, lost ${lost}`];
    });
  }
}

function isWanted({ key: changed, put }: Happened, { low, high, puts, deletes }: Interest): boolean {
  return (high === null ? changed === low : changed >= low && changed < high) && (put ? puts : deletes);
}
