/** The decisions to move a group, and to let a retiring host go. */
import { describe, expect, test } from "vitest";
import type { Configuration } from "../../../../src/core/membership/configuration.js";
import { changed, joint, leftJoint } from "../../../../src/core/membership/membership-change.js";
import { placeholderId } from "../../../../src/runtime/group/membership/membership.js";
import { rankedHosts, votersOf } from "../../../../src/runtime/host/list/placement.js";
import { type LeaderView, mayComplete, nextStep } from "../../../../src/runtime/host/placement/move-rules.js";
import { memberName } from "../../../../src/runtime/member-id.js";
import { SeededRandom } from "../../../../src/sim/ports/random.js";
import { upTo } from "../recovery-world.js";
import { configurationOf, hostOf, idOf, idsOf, placementOn, recordOf } from "./samples.js";

/** A group that ranks the hosts alphabetically, so that its voters are the first three that are not retiring. */
const NAME =
  upTo(10_000)
    .map(String)
    .find(
      (name) =>
        rankedHosts(placementOn("abcdef"), name)
          .map(({ zone }) => zone)
          .join("") === "abcdef",
    ) ?? "";

interface Situation {
  readonly voters: string;
  readonly learners?: string;
  readonly hosts?: string;
  readonly retiring?: string;
  readonly down?: string;
  readonly behind?: string;
}

/** The first voter leads. */
function viewOf({ voters, learners = "", hosts = "abcdef", retiring = "", down = "", behind = "" }: Situation): LeaderView {
  const isUp = (id: string): boolean => idsOf(hosts).includes(id) && !idsOf(down).includes(id);
  return {
    name: NAME,
    configuration: configurationOf(voters, learners),
    isCommitted: true,
    placement: placementOn(hosts, retiring),
    hosts: hosts.split("").map(recordOf),
    leader: idOf(voters.charAt(0)),
    isUp,
    isCaughtUp: (id) => isUp(id) && !idsOf(behind).includes(id),
    obstacleOf: (id) => (isUp(id) ? null : `${memberName(id)} is down`),
    hasFailed: false,
  };
}

function decide(view: LeaderView): string {
  const step = nextStep(view);
  if (step.kind !== "change") return step.kind === "wait" ? step.reason : step.kind;
  return `${step.add === null ? "" : `+${step.add.name}`}${step.remove === null ? "" : `-${memberName(step.remove)}`}`;
}

describe("the next step", () => {
  test.each<[string, Situation, string]>([
    ["a host that is down causes no move", { voters: "abc", down: "c" }, "settled"],
    ["one voter is replaced at a time, and the leader last", { voters: "dae" }, "+b-e"],
    ["a voter that is down goes first", { voters: "ade", down: "e", retiring: "d" }, "+b-e"],
    ["so does one that is no longer a host", { voters: "adz", retiring: "d" }, "+b-z"],
    ["a retiring host goes before the others", { voters: "ade", retiring: "e" }, "+b-e"],
    ["a move waits for its target", { voters: "abe", down: "c" }, "c is down"],
    ["a retiring host is replaced by the next in rank", { voters: "abe", down: "c", retiring: "e" }, "+d-e"],
    ["so is a removed one", { voters: "abz", down: "cd" }, "+e-z"],
    ["growth takes the next in rank too", { voters: "fa", down: "bc" }, "+d"],
    ["a group grows before it moves", { voters: "f" }, "+a"],
    ["a group shrinks", { voters: "abcde" }, "-d"],
    ["but not while a voter that stays is down", { voters: "abcde", down: "c" }, "it cannot give up a voter without c"],
    [
      "a move needs a quorum that is caught up",
      { voters: "dab", behind: "ab" },
      "its new voters would have no quorum until a, b can catch up",
    ],
    ["a namesake is removed before its successor is added", { voters: "abC" }, "-c"],
    ["a former host is dropped if there is no successor", { voters: "abz", hosts: "ab" }, "-z"],
    ["a retiring one is not", { voters: "abc", hosts: "abc", retiring: "c" }, "fewer than 3 hosts are eligible: add a host"],
    ["a learner stays", { voters: "abc", learners: "f", down: "f" }, "settled"],
    ["unless its host retires", { voters: "abc", learners: "f", retiring: "f" }, "-f"],
    ["or is gone", { voters: "abc", learners: "F" }, "-f"],
    [
      "a learner is promoted only once it has caught up",
      { voters: "abd", learners: "c", behind: "c" },
      "its learner on c has not caught up",
    ],
  ])("%s", (_title, situation, expected) => {
    expect(decide(viewOf(situation))).toBe(expected);
  });

  test("a learner that has not connected yet stays until the host of its name retires", () => {
    const id = placeholderId("f");
    const abc = configurationOf("abc");
    const configuration = { ...abc, learners: [id], members: [...abc.members, { ...recordOf("f"), id }] };
    expect(["", "f"].map((retiring) => decide({ ...viewOf({ voters: "abc", retiring }), configuration }))).toEqual([
      "settled",
      "-f",
    ]);
  });

  test("a staged move is finished or cancelled from the configuration alone", () => {
    const staged = { promote: idsOf("c"), remove: idsOf("d"), demote: [] };
    const configuration = { ...configurationOf("abd", "c"), staged };
    const judge = (situation: Omit<Situation, "voters">, hasFailed = false) => {
      const view = { ...viewOf({ voters: "abd", ...situation }), configuration, hasFailed };
      return [decide(view), mayComplete(view, staged)];
    };
    expect(judge({})).toEqual(["busy", true]);
    expect(judge({ behind: "bc" })).toEqual(["busy", false]);
    expect(judge({ retiring: "c" })).toEqual(["cancel", false]);
    expect(judge({ retiring: "b" })).toEqual(["cancel", false]);
    expect(judge({}, true)[0]).toBe("cancel");
  });

  function after(configuration: Configuration, view: LeaderView): Configuration | null {
    const step = nextStep({ ...view, configuration });
    if (step.kind !== "change") return null;
    const change = { add: step.add === null ? [] : [step.add], remove: step.remove === null ? [] : [step.remove] };
    const next = changed(configuration, { kind: "members", ...change, addLearners: [], promote: [], demote: [] });
    if (typeof next === "string") throw new Error(`the core refuses the step: ${next}`);
    return leftJoint(next.staged === null ? next : joint(next, next.staged));
  }

  test("from any voters, the steps keep a quorum up, end, and reach the computed voters once all hosts are up", () => {
    const random = new SeededRandom(3);
    const some = (letters: string, perMille: number): string =>
      letters.replaceAll(/./g, (each) => (random.chance(perMille) ? each : ""));
    for (const number of upTo(3000)) {
      const voters = some("abcdefgz", 450).replace("c", random.chance(200) ? "C" : "c") || "a";
      const situation = { voters, hosts: "abcdefg", retiring: some("fg", 300) };
      const hosts = placementOn("abcdefg", situation.retiring).hosts.map((host) => ({ ...host, zone: String(random.below(3)) }));
      const placement = { replicas: random.pick([1, 3, 5]) ?? 3, hosts };
      let configuration = configurationOf(voters);
      for (const down of [some("abcdefg", 250), ""]) {
        const view = { ...viewOf({ ...situation, down }), placement, name: String(number) };
        const upIn = ({ voters: ids }: Configuration): number => ids.filter((id) => view.isUp(id)).length;
        if (2 * upIn(configuration) <= configuration.voters.length) break;
        for (let steps = 0, next = after(configuration, view); next !== null; next = after(configuration, view)) {
          expect(2 * upIn(next)).toBeGreaterThan(next.voters.length);
          expect(upIn(next)).toBeGreaterThanOrEqual(Math.min(upIn(configuration), next.voters.length));
          steps += 1;
          expect(steps).toBeLessThanOrEqual(9);
          configuration = next;
        }
        if (down === "") expect(configuration.voters).toEqual(votersOf(placement, view.name).toSorted());
      }
    }
  });

  test("a voter in the target's zone leaves, so that the zones stay balanced in between", () => {
    const zones = "xyzyx";
    const hosts = "abcde".split("").map((name, at) => hostOf(name, { zone: zones.charAt(at) }));
    expect(decide({ ...viewOf({ voters: "cde" }), placement: { replicas: 3, hosts } })).toBe("+a-e");
  });
});
