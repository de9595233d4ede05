/** The placement function, what the list records of its inputs, and their encodings. */
import { describe, expect, test } from "vitest";
import { type Configuration, NO_CONFIGURATION } from "../../../../src/core/membership/configuration.js";
import { placeholderId } from "../../../../src/runtime/group/membership/membership.js";
import { decodeOutcome, encodeCreate, encodePlacement, GroupList } from "../../../../src/runtime/host/list/group-list.js";
import { type PlacedHost, type Placement, STAGES, votersOf } from "../../../../src/runtime/host/list/placement.js";
import { standInId } from "../../../../src/runtime/host/list/stand-in.js";
import { readPlacement } from "../../../../src/runtime/host/placement/options.js";
import { type Announced, nextPlacement } from "../../../../src/runtime/host/placement/record-rules.js";
import { backlogOf } from "../../../../src/runtime/host/placement/status.js";
import type { CommittedEntry } from "../../../../src/runtime/index.js";
import { memberId, memberName } from "../../../../src/runtime/member-id.js";
import { decodePayload, encodeNote } from "../../../../src/runtime/wire/payload.js";
import { SeededRandom } from "../../../../src/sim/ports/random.js";
import { upTo } from "../recovery-world.js";
import { configurationOf, hostOf, idOf, idsOf, placementOn, recordOf } from "./samples.js";

function randomPlacement(random: SeededRandom): Placement {
  const zones = random.between(1, 6);
  const hosts = upTo(random.between(1, 15)).map((number) => ({
    id: memberId(`host-${number}`, BigInt(random.nextUint32())),
    zone: `zone-${random.below(zones)}`,
    isVoter: random.chance(900),
    stage: random.chance(800) ? "active" : (random.pick(STAGES) ?? "active"),
  }));
  return { replicas: random.between(1, 7), hosts };
}

describe("the placement function", () => {
  test("does not change, because hosts of different releases must agree on it", () => {
    const hosts = "abcdefg".split("").map((name, at) => hostOf(name, { zone: `zone-${at % 2}` }));
    const voters = ["acme", "tenant-1", "tenant-2", "ü", "x".repeat(64)].map((name) => votersOf({ replicas: 3, hosts }, name));
    expect(voters.map((ids) => ids.map(memberName).join("")).join()).toMatchInlineSnapshot(`"bef,fca,gfc,gde,abg"`);
  });

  test("takes as many eligible hosts as it can, spreads them across the zones, and moves replicas only to a new host", () => {
    const random = new SeededRandom(1);
    for (const number of upTo(2000)) {
      const [placement, name] = [randomPlacement(random), `group-${number}`];
      const eligible = placement.hosts.filter(({ isVoter, stage }) => isVoter && stage === "active");
      const voters = votersOf(placement, name);
      const chosen = eligible.filter(({ id }) => voters.includes(id));
      const inZoneOf = (host: PlacedHost): number => chosen.filter(({ zone }) => zone === host.zone).length;
      expect([voters.length, chosen.length]).toEqual(Array(2).fill(Math.min(placement.replicas, eligible.length)));
      for (const other of eligible.filter((host) => !chosen.includes(host)))
        expect(Math.max(...chosen.map(inZoneOf))).toBeLessThanOrEqual(inZoneOf(other) + 1);
      expect(votersOf({ ...placement, hosts: placement.hosts.toReversed() }, name)).toEqual(voters);
      const added = hostOf("new", { zone: `zone-${random.below(7)}` });
      const after = votersOf({ ...placement, hosts: [...placement.hosts, added] }, name);
      expect(after.filter((id) => id !== added.id && !voters.includes(id))).toEqual([]);
    }
  });

  test.each([6, 15])("gives each of %d hosts its share of 3,000 groups, within 15%%", (count) => {
    const placement = { replicas: 3, hosts: upTo(count).map((number) => hostOf(`host-${number}`, { zone: "one" })) };
    const voters = upTo(3000).flatMap((number) => votersOf(placement, `tenant-${number}`));
    for (const { id } of placement.hosts)
      expect(Math.abs(voters.filter((each) => each === id).length / (9000 / count) - 1)).toBeLessThan(0.15);
  });

  test("gives a host that has returned with an empty disk the same groups", () => {
    const placement = placementOn("abcde");
    const wiped = { ...placement, hosts: placement.hosts.map((host) => ({ ...host, id: memberId(memberName(host.id), 9n) })) };
    for (const name of upTo(20).map(String))
      expect(votersOf(wiped, name).map(memberName)).toEqual(votersOf(placement, name).map(memberName));
  });

  test("prefers some hosts for a new group, but never starts it with fewer voters", () => {
    const among = (names: string) => (id: string) => names.includes(memberName(id));
    expect(votersOf(placementOn("abcde"), "g", [among("e"), among("de")]).slice(0, 2)).toEqual(idsOf("ed"));
    expect(votersOf(placementOn("abcde"), "g", [among("")])).toEqual(votersOf(placementOn("abcde"), "g"));
  });
});

describe("the record", () => {
  const abc = configurationOf("abc");
  const announcing =
    (exceptions: Record<string, Partial<ReturnType<Announced>>> = {}, replicas = 3): Announced =>
    (id) =>
      exceptions[memberName(id)] === null ? null : { replicas, zone: "", ...exceptions[memberName(id)] };

  test("begins only once every host is connected, and has the same number", () => {
    expect(nextPlacement(null, abc, announcing())).toEqual(placementOn("abc"));
    for (const c of [null, { replicas: 0 }, { replicas: 5 }]) expect(nextPlacement(null, abc, announcing({ c }))).toBeNull();
  });

  test("changes or ends in the same way", () => {
    const current = placementOn("abc");
    expect(nextPlacement(current, abc, announcing({}, 5))?.replicas).toBe(5);
    expect(nextPlacement(current, abc, announcing({}, 0))).toBeNull();
    for (const replicas of [0, 3, 5]) expect(nextPlacement(current, abc, announcing({ c: null }, replicas))).toBe(current);
  });

  test("a new host takes groups once it votes and has announced itself, and a former one is dropped", () => {
    const current = placementOn("abc");
    const d = (configuration: Configuration, announced: Announced) => nextPlacement(current, configuration, announced)?.hosts[3];
    expect(d(configurationOf("abcd"), announcing())).toEqual(hostOf("d"));
    expect(d(configurationOf("abc", "d"), announcing())?.isVoter).toBe(false);
    expect(d(configurationOf("abcd"), announcing({ d: null }))?.isVoter).toBe(false);
    expect(d({ ...abc, members: [...abc.members, { ...recordOf("d"), id: placeholderId("d") }] }, announcing())).toBeUndefined();
    expect(nextPlacement(current, configurationOf("ab"), announcing())).toEqual(placementOn("ab"));
  });

  test("only an explicit zone changes a host's zone, and its retirement mark stays", () => {
    const current = placementOn("abc", "a");
    const moved = { ...abc, members: abc.members.map((member) => ({ ...member, address: "[::1]:1" })) };
    expect(nextPlacement(current, moved, announcing())).toBe(current);
    expect(nextPlacement(null, moved, announcing())?.hosts[0]?.zone).toBe("::1");
    expect(nextPlacement(current, abc, announcing({ a: { zone: "rack" } }))?.hosts[0]).toEqual(
      hostOf("a", { zone: "rack", stage: "retiring" }),
    );
  });
});

describe("the list", () => {
  function apply(list: GroupList, data: Uint8Array): string {
    const [result = new Uint8Array(0)] = list.apply([{ index: list.knownThrough + 1, data } as CommittedEntry]);
    return decodeOutcome(result).outcome;
  }

  test("replaces the placement only at the revision that the proposer saw", () => {
    const list = new GroupList();
    expect([0, 0, 1].map((revision) => apply(list, encodePlacement(revision, placementOn("abc"))))).toEqual([
      "recorded",
      "superseded",
      "recorded",
    ]);
    expect(list.placementRevision).toBe(3);
  });

  test("rejects a creation or a restore on a host that is retiring or has retired", () => {
    const list = new GroupList();
    apply(list, encodePlacement(0, placementOn("abcd", "d")));
    // Release 0.13.0 restores a group with a stand-in for its host.
    const standInFor = (name: string) => {
      const id = standInId(BigInt(name.charCodeAt(0)));
      return { ...configurationOf(name), voters: [id], members: [{ ...recordOf(name), id }] };
    };
    const foundings = [configurationOf("abd"), configurationOf("abe"), standInFor("d"), standInFor("a")];
    expect(foundings.map((founding) => apply(list, encodeCreate("g", founding)))).toEqual([
      ...Array(3).fill("hostRetiring"),
      "made",
    ]);
    expect(apply(list, encodeCreate("g", configurationOf("abd")))).toBe("exists");
  });

  test("keeps any placement in its snapshot, and ignores a truncated command", () => {
    const random = new SeededRandom(2);
    for (const round of upTo(100)) {
      const [list, restored] = [new GroupList(), new GroupList()];
      for (const number of upTo(round % 50 === 0 ? 600 : 1)) apply(list, encodeCreate(`g${number}`, configurationOf("a")));
      const placement = random.chance(900) ? randomPlacement(random) : null;
      const command = encodePlacement(0, placement);
      expect(apply(list, command.subarray(0, random.below(command.length)))).toBe("malformed");
      apply(list, command);
      for (const chunk of list.snapshot()) restored.restore(chunk);
      expect([restored.placement, restored.placementRevision, restored.size]).toEqual([placement, list.knownThrough, list.size]);
    }
  });

  test("has the snapshot of earlier releases until a placement is recorded", () => {
    const list = new GroupList();
    apply(list, encodeCreate("", NO_CONFIGURATION));
    expect([...list.snapshot()]).toEqual([Uint8Array.of(1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0)]);
  });
});

test("an announcement can be decoded, however many groups are stuck, and however long their reasons are", () => {
  const backlog = backlogOf(upTo(50).map((number) => ({ name: `g${number}`, members: [], reason: "😀".repeat(number * 20) })));
  const counts = { boot: 2, replicas: 3, revision: 2 ** 40, replicaCount: 7, leaders: 5 };
  const note = {
    kind: "placement",
    ...counts,
    zone: "rack",
    hasCurrentFormat: true,
    backlog,
    retiring: [{ id: idOf("d"), backlog }],
  } as const;
  const bytes = encodeNote(0, note);
  expect(decodePayload(bytes)).toEqual({ ok: true, group: 0, ...note });
  expect(backlog).toMatchObject({ groups: 50, stuck: 50, stuckGroups: { length: 10 } });
  for (let length = 0; length < bytes.length; length += 97) expect(decodePayload(bytes.subarray(0, length)).ok).toBe(false);
});

test.each([
  [undefined, null],
  [null, null],
  [{ replicas: "3", zone: null }, { replicas: 3 }],
  [
    { replicas: 3, zone: "rack" },
    { replicas: 3, zone: "rack" },
  ],
])("the option %j is read as %j", (given, expected) => {
  expect(readPlacement(given as never)).toEqual(expected);
});

test.each([
  [3, "placement was given 3: it needs at least { replicas: 3 }"],
  [{}, "placement.replicas is undefined: it must be a whole number from 1 to 15"],
  [{ replicas: 0 }, "placement.replicas is 0"],
  [{ replicas: 3, zone: "é".repeat(33) }, "it must be a string of at most 64 bytes"],
  [{ replicas: 3, Zone: "rack" }, "placement has no option Zone: did you mean zone?"],
])("the option %j is refused", (given, message) => {
  expect(() => readPlacement(given as never)).toThrow(message);
});
