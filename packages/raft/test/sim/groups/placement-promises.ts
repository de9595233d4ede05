/**
 * What placement promises, checked from the outside: from the configurations that the groups report, and the results of calls. It
 * knows nothing of how a move is decided.
 */
import type { Configuration, Index, MemberId } from "../../../src/core/index.js";
import type { GroupRecord } from "../../../src/runtime/host/list/group-record.js";
import type { NodeEvent } from "../../../src/runtime/index.js";

type Members = Pick<Configuration, "voters" | "votersOutgoing" | "learners">;

interface History {
  readonly name: string;
  committedIndex: Index;
  /** The last committed configuration, and all later ones that any replica has had. */
  configurations: (Members & { readonly index: Index })[];
}

export class PlacementPromises {
  /** The hosts that will never run again. */
  readonly lost = new Set<MemberId>();
  readonly #retired = new Set<MemberId>();
  readonly #complain: (text: string) => never;
  /** By group number. */
  readonly #histories = new Map<number, History>();
  readonly #acknowledged = new Map<string, number[]>();
  /** The groups that somebody has asked to remove, and of which nothing is promised any more. */
  readonly #doomed = new Set<string>();

  constructor(complain: (text: string) => never) {
    this.#complain = complain;
  }

  listed({ group, name, founding }: GroupRecord): History {
    const history = this.#histories.get(group) ?? { name, committedIndex: 0, configurations: [{ ...founding, index: 0 }] };
    this.#histories.set(group, history);
    return history;
  }

  happened(record: GroupRecord, event: NodeEvent): void {
    if (event.type !== "configurationChanged" && event.type !== "configurationCommitted") return;
    const history = this.listed(record);
    if (event.index <= history.committedIndex || this.#doomed.has(record.name)) return;
    if (event.type === "configurationCommitted") {
      history.committedIndex = event.index;
      history.configurations = history.configurations.filter(({ index }) => index >= event.index);
      return;
    }
    history.configurations.push(event);
    for (const voters of [event.voters, event.votersOutgoing])
      if (voters.length > 0 && 2 * voters.filter((id) => this.lost.has(id)).length >= voters.length)
        this.#complain(`a move has cost ${record.name} its quorum: ${voters.join()}, but ${[...this.lost].join()} are lost`);
    const retired = membersOf(event).find((id) => this.#retired.has(id));
    if (retired !== undefined) this.#complain(`${record.name} lists ${retired} at ${event.index}, after it has retired`);
  }

  /** Whether these members keep a quorum without this host, whichever learners they promote. */
  survives(members: Members, host: MemberId): boolean {
    const lost = new Set(membersOf(members).filter((id) => id === host || this.lost.has(id)));
    return (
      !lost.has(host) || [members.voters, members.votersOutgoing].every(({ length }) => length === 0 || 2 * lost.size < length)
    );
  }

  allSurvive(host: MemberId): boolean {
    return this.#live.every(({ configurations }) => configurations.every((members) => this.survives(members, host)));
  }

  get #live(): readonly History[] {
    return [...this.#histories.values()].filter(({ name }) => !this.#doomed.has(name));
  }

  /** A host has left group 0 without `force`. `isOut` tells which replicas have not been running since its departure was requested. */
  departed(host: MemberId, isOut: (id: MemberId, group: string) => boolean): void {
    for (const { name, configurations, committedIndex } of this.#live) {
      const runs = (id: MemberId): boolean => !this.lost.has(id) && !isOut(id, name);
      const isStopped = (members: Members): boolean =>
        hasQuorum(members, runs) && !hasQuorum(members, (id) => runs(id) && id !== host);
      const committed = configurations.filter(({ index }) => index === committedIndex);
      if (committed.length > 0 && committed.every(isStopped)) this.#complain(`${name} could serve until ${host} left`);
    }
    this.lost.add(host);
  }

  retired(host: MemberId): void {
    this.#retired.add(host);
    for (const { name, configurations, committedIndex } of this.#live) {
      // An entry that was overwritten can have the same index as the committed one.
      const committed = configurations.filter(({ index }) => index === committedIndex);
      if (committed.length > 0 && committed.every((members) => membersOf(members).includes(host)))
        this.#complain(`${host} has retired, but ${name} lists it`);
    }
  }

  acknowledged(group: string, values: readonly number[]): void {
    this.#acknowledged.set(group, [...(this.#acknowledged.get(group) ?? []), ...values]);
  }

  doom(group: string): void {
    this.#doomed.add(group);
  }

  /** The groups whose creation or restore was acknowledged, and that must still exist. */
  get promisedGroups(): readonly string[] {
    return [...this.#acknowledged.keys()].filter((group) => !this.#doomed.has(group));
  }

  checkValues(group: string, values: readonly number[]): void {
    const missing = this.#acknowledged.get(group)?.filter((value) => !values.includes(value)) ?? [];
    if (missing.length > 0) this.#complain(`${group} has lost the acknowledged writes ${missing.join()}`);
  }
}

function hasQuorum({ voters, votersOutgoing }: Members, counts: (id: MemberId) => boolean): boolean {
  return [voters, votersOutgoing].every((half) => half.length === 0 || 2 * half.filter(counts).length > half.length);
}

function membersOf({ voters, votersOutgoing, learners }: Members): readonly MemberId[] {
  return [...voters, ...votersOutgoing, ...learners];
}
