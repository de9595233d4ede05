/** Collects what one call of a command, a migration or a repair does through `this`, and enforces the limits on timers and events. */

import { InvalidValue } from "../values/values.js";
import { needsUpgrade } from "./applied.js";
import type { Item } from "./backlog.js";
import type { CommandScope } from "./definition.js";
import type { Identifiers } from "./identifiers.js";
import type { Versioning } from "./options.js";
import type { StagedBacklog } from "./staged-backlog.js";
import type { BacklogName, Step } from "./steps.js";

const MAX_BACKLOG_BYTES = 256 * 1024 * 1024;
/** How many more items than it has ended a call may add before the limit is checked. */
const MAX_TRANSIENT_ITEMS = 100_000;
const BACKLOGS: readonly BacklogName[] = ["timers", "events"];

/** A command would exceed the limit on timers or events. */
export class BacklogFull extends Error {}

export interface ScopeRules {
  readonly limits: Versioning["limits"];
  /** The value of `this.version`. */
  readonly version: number;
  readonly hasFormat4: boolean;
  readonly identifiers: Identifiers;
  /** Why a cell without events may not emit one, or null. */
  obstacleToEvents?(): string | null;
}

/** What one call has done to a backlog. */
interface Own {
  /** The size of each item that it has added. */
  readonly added: number[];
  readonly ended: Set<number>;
  /** The net change. */
  bytes: number;
}

export class Scope implements CommandScope {
  hasReadVersion = false;
  readonly #steps: Step[] = [];
  readonly #staged: StagedBacklog;
  readonly #rules: ScopeRules;
  readonly #refusesEarly: boolean;
  #isDestroying = false;
  /** Created on first use, because most commands have neither timers nor events. */
  #own: Partial<Record<BacklogName, Own>> | null = null;
  #rewritten: Map<number, Uint8Array> | null = null;

  /** Its steps follow those in `before`. With `refusesEarly`, the first item beyond a limit is refused. */
  constructor(staged: StagedBacklog, rules: ScopeRules, before: readonly Step[] = [], refusesEarly = false) {
    this.#refusesEarly = refusesEarly;
    this.#staged = staged;
    this.#rules = rules;
    for (const step of before) if (step.kind === "remove") this.remove(step.backlog, step.id);
  }

  /** Destroying comes last, because it also deletes the timers that the call has set afterwards. */
  get steps(): readonly Step[] {
    return this.#isDestroying ? [...this.#steps, { kind: "destroy" }] : this.#steps;
  }

  #ownOf(backlog: BacklogName): Own {
    this.#own ??= {};
    this.#own[backlog] ??= { added: [], ended: new Set(), bytes: 0 };
    return this.#own[backlog];
  }

  get objectName(): string | undefined {
    return this.#staged.objectName;
  }

  version(): number {
    this.hasReadVersion = true;
    return this.#rules.version;
  }

  add(backlog: BacklogName, delayMs: number, message: Uint8Array): number {
    const own = this.#ownOf(backlog);
    const [count, bytes] = [own.added.length - own.ended.size + 1, own.bytes + message.length];
    // The call may still end other items, so normally only an endless loop is stopped here.
    const mayFit = !this.#refusesEarly && count <= MAX_TRANSIENT_ITEMS && bytes <= MAX_BACKLOG_BYTES;
    const excess = mayFit ? null : this.#excess(backlog, count, bytes);
    if (excess !== null) throw excess;
    own.bytes = bytes;
    const key = backlog === "events" && this.#rules.hasFormat4 ? this.#rules.identifiers.eventKey() : undefined;
    this.#steps.push({ kind: "add", backlog, at: Math.max(0, Math.ceil(Date.now() + delayMs)), message, key });
    return this.#staged.nextId(backlog) + own.added.push(message.length) - 1;
  }

  /** The error if the call leaves too many items behind. The order in which it has added and ended them does not matter. */
  get excess(): BacklogFull | null {
    if (this.#own === null) return null;
    for (const backlog of BACKLOGS) {
      const own = this.#own[backlog];
      const excess = own === undefined ? null : this.#excess(backlog, own.added.length - own.ended.size, own.bytes);
      if (excess !== null) return excess;
    }
    return null;
  }

  /** A call may always replace the items that it ends. Otherwise, recurring timers that reach a limit could never fire again. */
  #excess(backlog: BacklogName, moreItems: number, moreBytes: number): BacklogFull | null {
    const [count, limit] = [this.#staged.count(backlog), this.#rules.limits[backlog]];
    if (moreItems > 0 && count + moreItems > limit)
      return new BacklogFull(`more than ${limit} ${backlog} would be pending (limits.${backlog}): try again later`);
    if (moreBytes > 0 && this.#staged.bytes(backlog) + moreBytes > MAX_BACKLOG_BYTES)
      return new BacklogFull(`the pending ${backlog} would take more than 256 MiB: try again later`);
    const obstacle = backlog === "events" && moreItems > 0 && count === 0 ? this.#rules.obstacleToEvents?.() : null;
    return obstacle == null ? null : new BacklogFull(obstacle);
  }

  /** The size of a pending item, or undefined if it is not pending. */
  #sizeOf(backlog: BacklogName, id: number): number | undefined {
    const own = this.#ownOf(backlog);
    if (!Number.isInteger(id) || own.ended.has(id)) return undefined;
    const rewritten = backlog === "events" ? this.#rewritten?.get(id) : undefined;
    return (rewritten ?? this.#staged.get(backlog, id)?.message)?.length ?? own.added[id - this.#staged.nextId(backlog)];
  }

  remove(backlog: BacklogName, id: number): boolean {
    const [own, bytes] = [this.#ownOf(backlog), this.#sizeOf(backlog, id)];
    if (bytes === undefined) return false;
    own.ended.add(id);
    own.bytes -= bytes;
    this.#steps.push({ kind: "remove", backlog, id });
    return true;
  }

  rewrite(id: number, message: Uint8Array): boolean {
    this.#requireFormat4("this.rewriteEvent");
    const bytes = this.#sizeOf("events", id);
    if (bytes === undefined) return false;
    this.#ownOf("events").bytes += message.length - bytes;
    this.#rewritten ??= new Map();
    this.#rewritten.set(id, message);
    this.#steps.push({ kind: "rewrite", id, message });
    return true;
  }

  destroy(): void {
    this.#requireFormat4("this.destroy");
    this.#isDestroying = true;
  }

  #requireFormat4(what: string): void {
    if (!this.#rules.hasFormat4) throw new InvalidValue(needsUpgrade(what));
  }

  *pending(backlog: BacklogName): Generator<Item, void> {
    const { ended } = this.#ownOf(backlog);
    for (const item of this.#staged.pending(backlog)) {
      const message = backlog === "events" ? this.#rewritten?.get(item.id) : undefined;
      if (!ended.has(item.id)) yield message === undefined ? item : { ...item, message };
    }
  }
}
