/**
 * How a cluster begins. Each founder durably records the first incarnation that it hears for every other founder's name,
 * and takes part only when all founders have said the very same records: they are configuration 0. So all founders must be
 * up once at the same time, and a founder whose disk is lost before or after can never slip back in under its old name.
 *
 * A cluster that was founded is recognised by its log: a node with a term above 0 has been through this.
 */
import { type Configuration, NO_CONFIGURATION } from "../../core/membership/configuration.js";
import type { Founder } from "../api/node-options.js";
import { memberId } from "../member-id.js";

/** A founder that this node has heard of, with its incarnation. */
export interface FounderRecord {
  readonly name: string;
  readonly incarnation: bigint;
}

/** What founders tell each other, whenever something changed and at every new connection. */
export interface FoundingNotice {
  /** Sorted by name; complete when it has all founders. */
  readonly records: readonly FounderRecord[];
  /** The sender has seen everyone agree, and takes part from now on. */
  readonly founded: boolean;
}

export class Founding {
  /** The names of the other founders. */
  readonly #others: readonly string[];
  readonly #own: FounderRecord;
  readonly #records = new Map<string, bigint>();
  /** The latest notice of each other founder. */
  readonly #notices = new Map<string, FoundingNotice>();
  /** The data directory of each name about which it was said already that another one is recorded. */
  readonly #said = new Map<string, bigint>();

  constructor(founders: readonly Founder[], own: FounderRecord, recorded: readonly FounderRecord[]) {
    this.#others = founders.map(({ name }) => name).filter((name) => name !== own.name);
    this.#own = own;
    for (const { name, incarnation } of [...recorded, own]) this.#records.set(name, incarnation);
  }

  get records(): readonly FounderRecord[] {
    return [...this.#records].map(([name, incarnation]) => ({ name, incarnation })).sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  /**
   * Everybody is recorded, and everybody has said the very same records. One that takes part has heard that from all, so its word is enough:
   * some of them may have been removed before this node came back.
   */
  get isComplete(): boolean {
    const ours = textOf(this.records);
    const agree = [...this.#notices.values()].filter(({ records }) => textOf(records) === ours);
    const isAgreed = agree.length === this.#others.length || agree.some(({ founded }) => founded);
    return isAgreed && this.#records.size === this.#others.length + 1;
  }

  /** Everybody has said that it takes part. */
  get everyoneFounded(): boolean {
    return this.#others.every((name) => this.#notices.get(name)?.founded === true);
  }

  /** A founder shook hands. `record`: write it down, durably, then call `recorded`. */
  heard(name: string, incarnation: bigint): "nothing" | "record" | { readonly refused: string } {
    if (!this.#others.includes(name)) return "nothing";
    const known = this.#records.get(name);
    if (known === undefined) return "record";
    if (known === incarnation || this.#said.get(name) === incarnation) return "nothing";
    this.#said.set(name, incarnation);
    return {
      refused: `founder ${name} is recorded with another data directory: its disk was lost or replaced. Remove it from the cluster and add it again as a new member, or remove the data of all founders and begin anew`,
    };
  }

  recorded(name: string, incarnation: bigint): void {
    this.#records.set(name, incarnation);
  }

  /** Returns what a person must know: the others have founded the cluster, or begun to, with another disk of this node. */
  noticed(name: string, notice: FoundingNotice): string | null {
    // A stranger's word does not stand for that of a founder who has said nothing yet.
    if (!this.#others.includes(name)) return null;
    this.#notices.set(name, notice);
    const own = this.#own;
    const recorded = notice.records.find((record) => record.name === own.name)?.incarnation;
    if (recorded === undefined || recorded === own.incarnation || this.#said.has(own.name)) return null;
    this.#said.set(own.name, recorded);
    return `${name} has recorded this node with another data directory: its disk was lost or replaced, and it can't take part. Remove ${own.name} from the cluster, start it with an empty directory as one that joins, and add it again; or remove the data of all founders and begin anew`;
  }
}

function textOf(records: readonly FounderRecord[]): string {
  return JSON.stringify(records.map(({ name, incarnation }) => memberId(name, incarnation)));
}

/** Configuration 0: all founders vote. Null while one of them is not recorded. */
export function foundingConfiguration(
  founders: readonly Founder[],
  records: readonly FounderRecord[],
  leases = false,
): Configuration | null {
  const members = founders.flatMap(({ name, address }) => {
    const record = records.find((each) => each.name === name);
    return record === undefined ? [] : [{ id: memberId(name, record.incarnation), name, address }];
  });
  if (members.length < founders.length) return null;
  members.sort((a, b) => (a.id < b.id ? -1 : 1));
  return { ...NO_CONFIGURATION, voters: members.map((member) => member.id), members, leases };
}
