/** Alarms are part of the replicated state, and affect nothing else in it. Versions without alarm support preserve them. */
import { inspect } from "node:util";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import {
  type Alarm,
  alarmCommand,
  encodeAttributes,
  encodeCommand,
  KvMachine,
  type MemberAttributes,
} from "../../src/store/index.js";
import { OPEN, rangeRequest, readRange, TestStore, text } from "./harness.js";

type Step =
  { readonly alarm: Alarm; readonly stands: boolean } | { readonly member: MemberAttributes } | { readonly put: string };

const memberId = fc.bigInt({ min: 0n, max: 3n });
const step: fc.Arbitrary<Step> = fc.oneof(
  fc.record({ alarm: fc.record({ memberId, type: fc.constantFrom("NOSPACE", "CORRUPT") }), stands: fc.boolean() }),
  fc.record({
    member: fc.record({ memberId, name: fc.constantFrom("", "alarm:NOSPACE:1"), clientUrls: fc.constant(["http://a:1"]) }),
  }),
  fc.record({ put: fc.constantFrom("a", "b") }),
);

function play(store: TestStore, steps: readonly Step[]): string[] {
  const answers: string[] = [];
  for (const each of steps) {
    if ("alarm" in each) store.command(alarmCommand(each.alarm, each.stands));
    else if ("member" in each) store.command(encodeCommand("attributes", encodeAttributes(each.member)));
    else answers.push(inspect(store.put({ key: each.put, prevKv: true }), { depth: null }));
  }
  return answers;
}

const named = ({ type, memberId: id }: Alarm): string => `${type} ${id}`;

describe("alarms", () => {
  it("stay active until disarmed, survive a snapshot, and do not affect how writes are applied", async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 40 }), (steps) => {
        const store = new TestStore();
        const answers = play(store, steps);
        const standing = new Set<string>();
        for (const each of steps) {
          if (!("alarm" in each)) continue;
          if (each.stands) standing.add(named(each.alarm));
          else standing.delete(named(each.alarm));
        }
        const expected = [...standing].sort();
        expect(store.machine.alarms.map(named).sort()).toEqual(expected);
        expect(store.restored().machine.alarms.map(named).sort()).toEqual(expected);
        expect(answers).toEqual(
          play(
            new TestStore(),
            steps.filter((each) => "put" in each),
          ),
        );
      }),
      { seed: 7, numRuns: 200 },
    );
  });

  it("are not listed as members, whether active or cleared", () => {
    const store = new TestStore();
    for (const isActive of [true, false]) {
      store.command(alarmCommand({ memberId: 0xabcn, type: "NOSPACE" }, isActive));
      expect([store.machine.alarms.length, store.machine.members.size]).toEqual([isActive ? 1 : 0, 0]);
    }
  });
});

/** Written by release 0.1.0: two members, six writes, compacted at revision 3. */
const RELEASED =
  "nDOIMQAAAABxdW9yYXRlLWt2AQAAAAAAAAAHAAAAAAAAAAQAAAACAAAAHAihARIBYSIUaHR0cDovLzEwLjAuMC4xOjIzNzkAAAArCLIBEgFiIhRodHRwOi8vMTAu" +
  "MC4wLjI6MjM3OSINaHR0cDovL2I6MjM3OQEAAAAAAAAAAwAAAAAAAAAOCgFrEAIYAyACKgN0d28BAAAAAAAAAAQAAAAAAAAADwoEZ29uZRAEGAQgASoBeAIAAAAA" +
  "AAAABQAAAAAAAAAGCgRnb25lAQAAAAAAAAAGAAAAAAAAABAKAWsQAhgGIAMqBXRocmVlAQAAAAAAAAAHAAAAAAAAAA8KAXoQBxgHIAEqBGxhc3T/AAAAAAAAAAU=";

it("a snapshot of the first release opens, and is written again byte for byte", () => {
  const chunk = new Uint8Array(Buffer.from(RELEASED, "base64"));
  const machine = new KvMachine();
  machine.restore(chunk, true);
  expect([machine.currentRevision, machine.compactedRevision]).toEqual([7, 3]);
  expect([...machine.members.values()].map(({ name }) => name)).toEqual(["a", "b"]);
  expect(machine.alarms).toEqual([]);
  const found = readRange(machine, rangeRequest({ key: "a", rangeEnd: OPEN }));
  if (!found.ok) throw new Error(found.fault.message);
  expect(found.response.kvs.map(({ key, value }) => `${text(key)}=${text(value)}`)).toEqual(["k=three", "z=last"]);
  expect([...machine.snapshot()]).toEqual([chunk]);
});
