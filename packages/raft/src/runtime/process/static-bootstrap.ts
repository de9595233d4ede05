/**
 * Cluster bootstrap. Each initial member durably records the first incarnation that it sees for every other initial member's
 * name. It participates only once all initial members have reported identical records, which become configuration 0. All initial members must
 * therefore be up at the same time once, and an initial member that loses its disk can never rejoin unnoticed under its old name.
 *
 * A node whose term is above 0 has completed bootstrap, unless it was just imported (imported.ts).
 */

import { type Configuration, NO_CONFIGURATION } from "../../core/membership/configuration.js";
import type { Founder } from "../api/node-options.js";
import { memberId } from "../member-id.js";
import type { FounderRecord, FoundingNotice } from "../wire/notes.js";
import { isSameImport } from "./imported.js";

/** A bootstrap that a lost disk has interrupted leaves no leader that could replace the member. */
const IF_NEVER_BOOTSTRAPPED =
  "Only if the cluster has never had a leader, move the directories of all initial members aside instead, and bootstrap or import it again";

const HOW_TO_RETURN = "restart it with the join option, and add it";

export class StaticBootstrap {
  /** The names of the other initial members. */
  readonly #others: readonly string[];
  readonly #own: FounderRecord;
  readonly #isImported: boolean;
  readonly #records = new Map<string, bigint>();
  /** The latest notice of each other initial member. */
  readonly #notices = new Map<string, FoundingNotice>();
  /** The conflicting incarnation that has already been reported for each name, to avoid repeating the warning. */
  readonly #reported = new Map<string, bigint>();

  constructor(initialMembers: readonly Founder[], own: FounderRecord, recorded: readonly FounderRecord[], isImported = false) {
    this.#others = initialMembers.map(({ name }) => name).filter((name) => name !== own.name);
    this.#own = own;
    this.#isImported = isImported;
    for (const { name, incarnation } of [...recorded, own]) this.#records.set(name, incarnation);
  }

  get records(): readonly FounderRecord[] {
    return [...this.#records].map(([name, incarnation]) => ({ name, incarnation })).sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  /**
   * True once every initial member is recorded, and all have reported identical records. The report of one initial member that is already
   * participating suffices, because it has heard from all of them, and some may have been removed since.
   */
  get isComplete(): boolean {
    const ours = textOf(this.records);
    const agree = [...this.#notices.values()].filter(({ records }) => textOf(records) === ours);
    const isAgreed = agree.length === this.#others.length || agree.some(({ founded }) => founded);
    return isAgreed && this.#records.size === this.#others.length + 1;
  }

  /** True once every initial member has reported that it is participating. */
  get allBootstrapped(): boolean {
    return this.#others.every((name) => this.#notices.get(name)?.founded === true);
  }

  /**
   * Handles an initial member's handshake. If it returns `record`, persist the record and then call `recorded`. `hasLeft` is true if the
   * cluster no longer has a member with that name.
   */
  handleHello(name: string, incarnation: bigint, hasLeft = false): "nothing" | "record" | { readonly refused: string } {
    if (!this.#others.includes(name)) return "nothing";
    const known = this.#records.get(name);
    const hasSameState = !this.#isImported || isSameImport(incarnation, this.#own.incarnation);
    if (known === undefined && hasSameState) return "record";
    if (known === incarnation || this.#reported.get(name) === incarnation) return "nothing";
    this.#reported.set(name, incarnation);
    if (known === undefined)
      return {
        refused:
          `initial member ${name} was not imported the same way as this node: the snapshot, the member list, the options ` +
          "or the version of Quorate differed, or it was started without an import. Stop the member that differs, move " +
          "its directory aside, and repeat the import with the same settings as the others",
      };
    if (hasLeft)
      return { refused: `${name} was removed from the cluster, and has returned with another data directory: ${HOW_TO_RETURN}` };
    return {
      refused: `initial member ${name} is recorded with another data directory: its disk was lost or replaced. If its original directory still exists, start it there. Otherwise remove it from the cluster, restart it with an empty directory and the join option, and add it again. ${IF_NEVER_BOOTSTRAPPED}`,
    };
  }

  recorded(name: string, incarnation: bigint): void {
    this.#records.set(name, incarnation);
  }

  /** Returns a warning if the others have bootstrapped, or started to, with a different incarnation of this node. */
  noticed(name: string, notice: FoundingNotice): string | null {
    // Ignore notices from nodes that are not initial members.
    if (!this.#others.includes(name)) return null;
    this.#notices.set(name, notice);
    const own = this.#own;
    const recorded = notice.records.find((record) => record.name === own.name)?.incarnation;
    if (recorded === undefined || recorded === own.incarnation || this.#reported.has(own.name)) return null;
    this.#reported.set(own.name, recorded);
    return (
      `${name} has recorded this node with another data directory, so it cannot rejoin as an initial member. If ${own.name} was ` +
      `removed or retired, ${HOW_TO_RETURN}. If it is still a member, its disk was lost or replaced: start it in its original ` +
      `directory if that exists, and otherwise remove ${own.name} from the cluster first. ${IF_NEVER_BOOTSTRAPPED}`
    );
  }
}

function textOf(records: readonly FounderRecord[]): string {
  return JSON.stringify(records.map(({ name, incarnation }) => memberId(name, incarnation)));
}

/** Whether two lists of distinct members have the same names. */
export function hasSameNames(one: readonly { readonly name: string }[], other: readonly { readonly name: string }[]): boolean {
  return one.length === other.length && one.every(({ name }) => other.some((each) => each.name === name));
}

/** Configuration 0: all initial members vote. Null while one of them is not recorded. */
export function bootstrapConfiguration(
  initialMembers: readonly Founder[],
  records: readonly FounderRecord[],
  leases = false,
): Configuration | null {
  const members = initialMembers.flatMap(({ name, address }) => {
    const record = records.find((each) => each.name === name);
    return record === undefined ? [] : [{ id: memberId(name, record.incarnation), name, address }];
  });
  if (members.length < initialMembers.length) return null;
  members.sort((a, b) => (a.id < b.id ? -1 : 1));
  return { ...NO_CONFIGURATION, voters: members.map((member) => member.id), members, leases };
}
