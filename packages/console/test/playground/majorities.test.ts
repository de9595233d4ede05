/** Every explanation that names a majority must agree with the nodes' real logs, votes and configurations. */
import { assert, expect, test } from "vitest";
import type { Configuration } from "../../../raft/src/core/membership/configuration.js";
import { perform } from "../../src/playground/engine/perform.js";
import { type NodeEvent, type Raft, SeededRandom } from "../../src/playground/engine/raft.js";
import { changeMembers } from "../../src/playground/engine/requests.js";
import { Sandbox } from "../../src/playground/engine/sandbox.js";
import { nameOf } from "../../src/playground/engine/words.js";
import type { ActionKind } from "../../src/playground/model/actions.js";
import { NAMES } from "../../src/playground/model/limits.js";

const SEEDS = Number(process.env["PLAYGROUND_SEEDS"] ?? 12);
const KINDS =
  "write write read crash powerOff restart restart pause resume resume timeout slowDisk fastDisk transfer partition heal heal";

const namesIn = (text: string): string[] => Array.from(text.matchAll(/‹(\w)›/g), ([, name = ""]) => name);

/** The sets of voters that must each agree, by the names that explanations use for them. */
function electorates({ voters, votersOutgoing }: Configuration): Map<string, readonly string[]> {
  return new Map(
    Object.entries(votersOutgoing.length === 0 ? { voters } : { "old voters": votersOutgoing, "new voters": voters }),
  );
}

/** Checks a run's explanations as they are recorded. */
class Audit {
  /** The kinds of explanation that have occurred. */
  readonly seen = new Set<string>();
  readonly #sandbox: Sandbox;
  /** Entries such as "vote b a 2": b has granted its vote to a in term 2. */
  readonly #grants = new Set<string>();
  /** The end of each log as of the latest event, which identifies the configuration in force. */
  readonly #appended = new Map<string, number>();
  readonly #leaders = new Map<number, string>();

  constructor(sandbox: Sandbox) {
    this.#sandbox = sandbox;
    sandbox.onEvent = (name, event) => this.#check(name, event);
    sandbox.wires.loses = (message, from, to) => {
      if (message.type === "RequestPreVoteResponse" && message.voteGranted)
        this.#grants.add(`pre-vote ${from} ${to} ${message.proposedTerm}`);
      return false;
    };
    const record = sandbox.record.bind(sandbox);
    sandbox.record = (name, explanation) => {
      if (name !== null && explanation.why.startsWith("There is no majority")) this.#checkMinority(name, explanation.why);
      record(name, explanation);
    };
  }

  #check(name: string, event: NodeEvent): void {
    const raft = this.#sandbox.cores.get(name) as Raft;
    if (event.type === "entriesAppended") this.#appended.set(name, event.last);
    else if (event.type === "voteCast") this.#grants.add(`vote ${name} ${nameOf(event.candidate)} ${event.term}`);
    else if (event.type === "roleChanged" && event.role === "leader") {
      this.#leaders.set(event.term, name);
      this.#checkMajority("vote", raft.configuration, (voter) => this.#grants.has(`vote ${voter} ${name} ${event.term}`));
    } else if (event.type === "roleChanged" && event.reason === "a quorum granted its pre-vote") {
      const hasGranted = (voter: string): boolean =>
        voter === name || this.#grants.has(`pre-vote ${voter} ${name} ${event.term}`);
      this.#checkMajority("pre-vote", raft.configuration, hasGranted);
    } else if (event.type === "commitAdvanced" && this.#leaders.get(event.term) === name) {
      const { configuration } = raft.configurationAt(this.#appended.get(name) ?? 0);
      const index = event.commitIndex;
      this.#checkMajority(raft.role === "leader" ? "commit" : "last commit", configuration, (holder) => {
        const core = this.#sandbox.cores.get(holder);
        return core !== undefined && core.durableIndex >= index && core.termAt(index) === event.term;
      });
    }
  }

  #checkMajority(kind: string, configuration: Configuration, hasAgreed: (name: string) => boolean): void {
    const why = this.#sandbox.events.at(-1)?.why ?? "";
    const claims = Array.from(why.matchAll(/majority(?: of the (\w+ voters))? \((.*?)\)/g));
    const named = new Map(claims.map(([, label = "voters", list = ""]) => [label, namesIn(list)]));
    const real = electorates(configuration);
    assert.deepEqual([...named.keys()], [...real.keys()], why);
    for (const [label, ids] of real) {
      const voters = ids.map(nameOf);
      const names = named.get(label) ?? [];
      assert.includeMembers(voters.filter(hasAgreed), names, why);
      assert.isAbove(2 * new Set(names).size, voters.length, why);
    }
    this.seen.add(real.size === 1 ? kind : `joint ${kind}`);
  }

  #checkMinority(name: string, why: string): void {
    const [, size, label = "", list = ""] = /Of (\d) (.*?), ‹\w› can reach (.*?)\./.exec(why) ?? [];
    const { present, wires } = this.#sandbox;
    const reachable = [...present]
      .filter((other) => this.#sandbox.node(other).instance?.clock.isPaused === false && !wires.separates(name, other))
      .flatMap((other) => this.#sandbox.raftOf(other) ?? []);
    // IDs are compared, because a node that was removed and added again is another member with the same name.
    const views = reachable.map(({ configuration }) => {
      const voters = electorates(configuration).get(label) ?? [];
      return [voters.length, reachable.flatMap(({ id }) => (voters.includes(id) ? nameOf(id) : [])).sort()];
    });
    assert.deepInclude(views, [Number(size), namesIn(list)], why);
    assert.isAtMost(2 * namesIn(list).length, Number(size), why);
    this.seen.add(label === "voters" ? "minority" : "joint minority");
  }
}

function disturb(sandbox: Sandbox, random: SeededRandom): void {
  const present = [...sandbox.present];
  const some = (names: readonly string[]): string[] => names.filter(() => random.chance(300)).slice(0, 2);
  const isJoint = (): boolean => (sandbox.raftOf(sandbox.leader ?? "a")?.configuration.votersOutgoing.length ?? 0) > 0;
  if (random.chance(200)) {
    const spare = NAMES.slice(0, 6)
      .split("")
      .filter((name) => !present.includes(name));
    changeMembers(sandbox, some(spare), some(present));
    // A joint configuration is short-lived, so the next fault is aimed at it.
    sandbox.advanceTo(sandbox.now + 300_000, isJoint);
    sandbox.advanceTo(sandbox.now + random.between(0, 30_000));
  }
  const kind = random.pick(KINDS.split(" ")) as ActionKind;
  const target = (isJoint() ? sandbox.leader : null) ?? random.pick(present) ?? "a";
  for (const each of kind === "restart" || kind === "resume" ? present : [target]) perform(sandbox, { kind, target: each });
  sandbox.advanceTo(sandbox.now + random.between(0, 300_000));
}

test("in random runs, every majority that an explanation names is one, in each set of voters", () => {
  const seen = new Set<string>();
  for (let seed = 0; seed < SEEDS; seed += 1) {
    const random = new SeededRandom(seed);
    const sandbox = new Sandbox({ seed, nodes: random.between(3, 5), scenario: null });
    const audit = new Audit(sandbox);
    for (let step = 0; step < 40; step += 1) disturb(sandbox, random);
    // The sandbox reports a failed assertion in a node's step as a violation.
    expect(sandbox.violation, `seed ${seed}`).toBeNull();
    expect(sandbox.events.filter(({ why }) => /timeoutMs|membership\.\w/.test(why))).toEqual([]);
    for (const kind of audit.seen) seen.add(kind);
  }
  const kinds = ["pre-vote", "vote", "commit", "minority"];
  expect([...seen]).toEqual(expect.arrayContaining(["last commit", ...kinds, ...kinds.map((kind) => `joint ${kind}`)]));
});
