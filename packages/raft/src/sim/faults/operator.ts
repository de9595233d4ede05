/**
 * Changes the membership of a simulated cluster at awkward moments. It adds, removes, replaces, promotes, demotes and moves
 * nodes, cancels changes, and re-adds wiped nodes. Like a careful operator, it always states which configuration it expects, and
 * never requests a change that would let the planned faults destroy a majority of the voters.
 */
import type { Configuration } from "../../core/membership/configuration.js";
import type { Index } from "../../core/types.js";
import type { NewMember } from "../../runtime/api/node.js";
import type { StateMachine } from "../../runtime/api/state-machine.js";
import type { WantedChange } from "../../runtime/group/membership/membership.js";
import { type Cluster, firstAddress } from "../cluster.js";
import type { Member } from "../member.js";
import type { Incident, Plan } from "../plans/plan.js";
import { SeededRandom } from "../ports/random.js";
import type { Coverage } from "../reports/coverage.js";

export interface OperatorOptions<Machine extends StateMachine> {
  readonly plan: Plan;
  readonly cluster: Cluster<Machine>;
  readonly coverage: Coverage;
  readonly isCutOff: (name: string) => boolean;
  readonly report: (text: string) => void;
}

const TIMEOUT_MS = 5000;

export class Operator<Machine extends StateMachine> {
  readonly #options: OperatorOptions<Machine>;
  /** Nodes that the plan may damage or wipe. They count as lost. */
  readonly #mayBeLost: ReadonlySet<number>;
  /**
   * Requests that were not refused, by the configuration they expect. They may still take effect until a later configuration is
   * committed.
   */
  readonly #asked = new Set<{ readonly expected: Index }>();

  constructor(options: OperatorOptions<Machine>) {
    this.#options = options;
    this.#mayBeLost = new Set(
      options.plan.incidents.flatMap((incident) =>
        incident.kind === "damage" || incident.kind === "wipe" ? [incident.node] : [],
      ),
    );
  }

  request(incident: Extract<Incident, { kind: "members" }>): void {
    const { cluster, report, coverage, isCutOff } = this.#options;
    const asked = this.#memberAsked(incident.node);
    const membership = asked?.instance?.host.membership ?? null;
    const raft = asked === null ? null : cluster.raftOf(asked);
    if (asked === null || membership === null || raft === null) return;
    const { configuration, configurationIndex } = raft;
    const random = new SeededRandom(incident.choice, 1);
    const wanted =
      this.#findMoved() ??
      (incident.what === "readdress"
        ? this.#move(configuration, configurationIndex, random)
        : this.#wanted(configuration, incident.what, random));
    if (wanted === null || !this.#leavesEnough(configuration, wanted)) return;
    report(`${asked.name} is asked to ${describe(wanted)}`);
    if (isCutOff(asked.name)) coverage.note("changeWhileCutOff");
    const request = { expected: configurationIndex };
    this.#asked.add(request);
    // A simulated node that has lost its disk always returns with `join`.
    const options = {
      expectedIndex: request.expected,
      timeoutMs: TIMEOUT_MS,
      onProgress: null,
      untilCommitted: false,
      force: true,
    };
    membership.submit(wanted, options, (error) => {
      if (error?.outcome === "not-executed") this.#asked.delete(request);
      if (error === null) this.#done(wanted);
      else if (error.outcome === "not-executed") coverage.note("changeRefused");
      else coverage.note("changeUnknown");
    });
  }

  #done(wanted: WantedChange): void {
    const { cluster, coverage } = this.#options;
    coverage.note("changeDone");
    if (wanted.kind === "leases") coverage.note("leasesSwitched");
    if (
      wanted.kind === "members" &&
      [...(wanted.add ?? []), ...(wanted.addLearners ?? [])].some(({ incarnation }) => incarnation)
    )
      coverage.note("addedByIncarnation");
    if (wanted.kind !== "readdress") return;
    coverage.note("memberMoved");
    const member = cluster.members.find(({ name }) => name === wanted.name);
    if (member !== undefined && member.address !== wanted.address && this.#isRunning(member))
      cluster.move(member, wanted.address);
  }

  #isRunning({ instance, keptDown, outOfService }: Member<Machine>): boolean {
    return instance?.opened === true && !instance.clock.isPaused && !keptDown && outOfService === null;
  }

  /**
   * A moved node announces its new address only to the members that it knows. The configuration must therefore get that address
   * before any other member moves, joins or leaves.
   */
  #findMoved(): WantedChange | null {
    const { members, committedConfiguration } = this.#options.cluster;
    const lost = members.find(({ name, address, memberId, outOfService }) => {
      if (outOfService !== null) return false;
      if (committedConfiguration === null) return address !== firstAddress(name);
      return committedConfiguration.members.some((record) => record.id === memberId && record.address !== address);
    });
    return lost === undefined ? null : { kind: "readdress", name: lost.name, address: lost.address };
  }

  /** Either the node moves first, or the configuration changes first. */
  #move({ members: records, staged }: Configuration, index: Index, random: SeededRandom): WantedChange | null {
    const { cluster, coverage } = this.#options;
    // Not while a member is being added or removed.
    if (staged !== null || index !== cluster.committedConfigurationIndex) return null;
    const listed = cluster.members.filter(({ name }) => records.some((record) => record.name === name));
    const member = random.pick(listed);
    const raft = member === undefined ? null : cluster.raftOf(member);
    if (member === undefined || raft === null || !this.#isRunning(member)) return null;
    if (!raft.wasCommittedMember || raft.configurationIndex < cluster.committedConfigurationIndex) return null;
    const address = `${member.name}:${random.between(7001, 7999)}`;
    const isSettled = [...this.#asked].every(({ expected }) => expected < cluster.committedConfigurationIndex);
    if (random.chance(500) && isSettled) {
      cluster.move(member, address);
      coverage.note("memberMovedFirst");
    }
    return { kind: "readdress", name: member.name, address };
  }

  /** The planned node, or the next one that runs as a member. */
  #memberAsked(index: number): Member<Machine> | null {
    const { members } = this.#options.cluster;
    for (let step = 0; step < members.length; step += 1) {
      const member = members[(index + step) % members.length];
      if (member?.instance?.opened === true && !member.instance.failed && member.instance.host.state === "running") return member;
    }
    return null;
  }

  /**
   * Whether the node is waiting to be added. A removed member can rejoin only with an empty directory, so this wipes it if
   * necessary.
   */
  #isStandby(member: Member<Machine>): boolean {
    const { cluster } = this.#options;
    const { memberId, outOfService } = member;
    if (memberId === null || !cluster.everMembers.has(memberId)) return member.joins;
    const { committedConfiguration } = cluster;
    if (committedConfiguration === null || committedConfiguration.members.some(({ id }) => id === memberId)) return false;
    if (cluster.configurationsInForce.some(({ members }) => members.some(({ id }) => id === memberId))) return false;
    if (outOfService === null || outOfService === "wiped") cluster.retire(member);
    return false;
  }

  #wanted(
    configuration: Configuration,
    what: Exclude<Extract<Incident, { kind: "members" }>["what"], "readdress">,
    random: SeededRandom,
  ): WantedChange | null {
    const { members } = this.#options.cluster;
    const nameOf = (id: string): string => configuration.members.find((member) => member.id === id)?.name ?? id;
    const listed = new Set(configuration.members.map(({ name }) => name));
    // Nodes that are not members. They may be down at the moment.
    const absent = members.filter((member) => this.#isStandby(member) && !listed.has(member.name));
    const voters = configuration.voters.map(nameOf);
    const learners = configuration.learners.map(nameOf);
    const some = <T>(from: readonly T[], max: number): T[] => {
      const left = [...from];
      const chosen: T[] = [];
      const count = random.between(1, max);
      while (chosen.length < count && left.length > 0) chosen.push(...left.splice(random.below(left.length), 1));
      return chosen;
    };
    const added = (max: number): NewMember[] =>
      some(absent, max).map(({ name, address, instance, memberId }) => {
        if (!random.chance(700)) return { address };
        // A careful operator specifies the node's exact incarnation.
        const isKnown = instance?.opened === true && memberId !== null && !this.#options.cluster.everMembers.has(memberId);
        return isKnown && random.chance(300) ? { name, address, incarnation: memberId.slice(-16) } : { name, address };
      });
    switch (what) {
      case "add":
        return nonEmpty({ kind: "members", add: added(2) });
      case "addLearner":
        return nonEmpty({ kind: "members", addLearners: added(2) });
      case "remove":
        return nonEmpty({ kind: "members", remove: some([...voters, ...learners], 2) });
      case "replace":
        return nonEmpty({ kind: "members", add: added(3), remove: some(voters, 3) });
      case "promote":
        return nonEmpty({ kind: "members", promote: some(learners, 2) });
      case "demote":
        return nonEmpty({ kind: "members", demote: some(voters, 1) });
      case "cancel":
        return { kind: "cancel" };
      case "leases":
        return { kind: "leases", on: !configuration.leases };
      case "readdWiped": {
        const wiped = members.find(({ name, outOfService }) => outOfService === "wiped" && listed.has(name));
        return wiped === undefined ? nonEmpty({ kind: "members", add: added(1) }) : { kind: "members", remove: [wiped.name] };
      }
    }
  }

  /** Whether a majority of the new voters is certain to survive the planned faults. */
  #leavesEnough({ voters, members }: Configuration, wanted: WantedChange): boolean {
    if (wanted.kind !== "members") return true;
    const { add = [], promote = [], demote = [], remove = [] } = wanted;
    const names = new Set(voters.map((id) => members.find((member) => member.id === id)?.name ?? id));
    for (const name of [...demote, ...remove]) names.delete(name);
    for (const name of promote) names.add(name);
    for (const { address } of add) names.add(address.slice(0, address.indexOf(":")));
    const lost = [...names].filter((name) => {
      const member = this.#options.cluster.members.find((each) => each.name === name);
      return member === undefined || this.#mayBeLost.has(member.place) || member.damaged;
    });
    return names.size > 0 && lost.length <= Math.floor((names.size - 1) / 2);
  }
}

function nonEmpty(wanted: Extract<WantedChange, { kind: "members" }>): WantedChange | null {
  const { add = [], addLearners = [], promote = [], demote = [], remove = [] } = wanted;
  return add.length + addLearners.length + promote.length + demote.length + remove.length > 0 ? wanted : null;
}

function describe(wanted: WantedChange): string {
  if (wanted.kind !== "members") return `${wanted.kind} a membership change`;
  const { add = [], addLearners = [], promote = [], demote = [], remove = [] } = wanted;
  const named = (what: string, names: readonly string[]): string[] => (names.length === 0 ? [] : [`${what} ${names.join(", ")}`]);
  const of = (members: readonly { readonly name?: string; readonly address: string }[]): string[] =>
    members.map(({ name, address }) => name ?? address);
  return [
    ...named("add", of(add)),
    ...named("add as learners", of(addLearners)),
    ...named("promote", promote),
    ...named("demote", demote),
    ...named("remove", remove),
  ].join(" and ");
}
