/**
 * Clients that call through routes, on any host. Their history must be linearizable like any other (host-clients.ts), which also shows
 * that no command runs twice, and that `not-executed` never ran. This file adds the promises of routes and watches.
 */
import type { Index } from "../../../src/core/index.js";
import { NAMED_CALLS, type NamedCalls } from "../../../src/runtime/api/named-calls.js";
import { Call, type CallRequest } from "../../../src/runtime/host/routing/call.js";
import type { Abortable } from "../../../src/runtime/host/routing/shared-watches.js";
import type { SeededRandom } from "../../../src/sim/ports/random.js";
import type { VirtualClock } from "../../../src/sim/ports/virtual-clock.js";
import { commandOf, Ledger, numberOf } from "../../runtime/host/virtual-hosts.js";
import { HostClients, TIMEOUT_MS } from "./host-clients.js";

const QUERY = Uint8Array.of(1);
const MAX_WATCHES = 24;
/** Timers are rounded up a little. */
const LATE_MS = 50;

/** A ledger whose only query returns all its commands. */
export class QueriedLedger extends Ledger {
  readonly [NAMED_CALLS]: NamedCalls = {
    missing: () => null,
    timeLimitOf: () => ({ ms: Number.POSITIVE_INFINITY, name: () => "all" }),
    barrierOf: () => null,
    idOf: () => 0,
    inspect: () => {
      throw new Error("the simulation inspects no group");
    },
    query: (machine) => [...(machine as Ledger).snapshot()][0] as Uint8Array,
    digestOf,
  };
}

/** A ledger only grows. */
function digestOf({ length }: Uint8Array): string {
  return String(length);
}

function commandsIn(result: Uint8Array): ReadonlyMap<Index, number> {
  const ledger = new Ledger();
  ledger.restore(result);
  return ledger.commands;
}

interface Watch {
  readonly host: string;
  readonly clock: VirtualClock;
  /** Null until its first result. */
  group: number | null;
  last: Index;
}

export class RoutedClients extends HostClients {
  readonly #watches = new Set<Watch>();
  /** The calls that have not ended, with their deadlines. */
  readonly #pending = new Map<object, { readonly clock: VirtualClock; readonly until: number }>();
  /** By name, the highest number of a group whose creation was acknowledged. */
  readonly #created = new Map<string, number>();

  override created(name: string, group: number): void {
    this.#created.set(name, Math.max(group, this.#created.get(name) ?? 0));
  }

  override write(host: string, name: string, random: SeededRandom): void {
    const bytes = 4 + random.below(random.chance(50) ? 200_000 : 3000);
    this.#inProcess(host, () => {
      const observed = new Map(this.observed);
      let call: Abortable | null = null;
      // A call can find its group only after a read of the list.
      const groupOf = (): number => (call instanceof Call ? call.record : null)?.group ?? 0;
      const write = this.addWrite({
        get group() {
          return groupOf();
        },
        get after() {
          return observed.get(groupOf()) ?? 0;
        },
      });
      call = this.#call(host, { name, operation: "command", message: commandOf(write.command, bytes) }, (error, result) => {
        this.ended(write, error);
        if (result === null) return;
        if (result.index !== write.index || numberOf(result.result) !== write.command)
          this.complain(write.group, `${write.command} gets the result of another command`);
        if (random.chance(500)) for (const each of this.world.hosts) this.read(each.name, name, random);
      });
      if (random.chance(50))
        this.world.scheduler.schedule(random.below(20_000), () => this.#inProcess(host, () => call?.giveUp("aborted")));
    });
  }

  override read(host: string, name: string, random: SeededRandom): void {
    for (const watch of this.#watches) if (!watch.clock.isAlive) this.#watches.delete(watch);
    const isWatch = this.#watches.size < MAX_WATCHES && random.chance(200);
    this.#inProcess(host, () => {
      const observed = new Map(this.observed);
      const watch = { host, clock: this.world.at(host).clock, group: null, last: 0 };
      this.#call(host, { name, operation: "query", message: QUERY, isOfWatch: isWatch }, (error, result, record) => {
        if (error !== null && error.outcome !== "not-executed") this.complain(0, `a query has the outcome ${error.outcome}`);
        if (result === null || record === null) return;
        this.count("linearizableRead");
        this.checkRead(record.group, `a routed read on ${host}`, observed.get(record.group) ?? 0, commandsIn(result.result));
        if (isWatch) this.#follow(watch, record, result);
      });
    });
  }

  #follow(watch: Watch, record: NonNullable<Call["record"]>, { index, result }: { index: Index; result: Uint8Array }): void {
    this.#watches.add(Object.assign(watch, { group: record.group, last: Math.max(0, ...commandsIn(result).keys()) }));
    const request = {
      name: record.name,
      operation: "query",
      message: QUERY,
      isOfWatch: true,
      previous: { record, id: 0, queryDigest: digestOf(QUERY), seen: { index, digest: digestOf(result) } },
    } as const;
    this.#call(watch.host, request, (error, next) => {
      this.#watches.delete(watch);
      if (error !== null && error.code !== "closed" && this.world.at(watch.host).host.root.failure === null)
        this.complain(record.group, `a watch ends with: ${error.message}`);
      if (error?.reason === "groupNotFound") this.count("watchEnded");
      if (next === null) return;
      this.count("watchAdvanced");
      this.checkRead(record.group, `a watch on ${watch.host}`, watch.last + 1, commandsIn(next.result));
      // Like a promise, the next query starts outside the turn that has settled this one.
      this.#watches.add(watch);
      watch.clock.setImmediate(() => this.#follow(watch, record, next));
    });
  }

  /** Once the faults have ended, a route must work on every host, every watch must catch up, and no call may be left. */
  override writeAndCheck(member: string, name: string): void {
    super.writeAndCheck(member, name);
    const { world } = this;
    const { number: group } = world.node(member, name);
    for (const { name: host } of world.hosts) {
      const write = this.addWrite({ group, after: this.observed.get(group) ?? 0 });
      world.result((done) => this.#call(host, { name, operation: "command", message: commandOf(write.command) }, done));
      this.ended(write, null);
    }
    const isBehind = (watch: Watch): boolean =>
      watch.group === group && watch.clock.isAlive && watch.last !== this.observed.get(group);
    world.until(`the watches of ${name} have its final value`, () => ![...this.#watches].some(isBehind), 15_000);
    for (const { clock, until } of this.#pending.values())
      if (clock.isAlive && world.now > until) this.complain(group, "a call has outlived its timeout");
  }

  /** A call made while the process is paused waits for it. */
  #inProcess(host: string, body: () => void): void {
    const { clock, opened } = this.world.at(host);
    if (opened) clock.asNode(body);
  }

  #call(host: string, request: Omit<CallRequest, "caller" | "timeoutMs">, settle: Call["settle"]): Abortable | null {
    const { clock, host: process } = this.world.at(host);
    const existing = this.#created.get(request.name);
    if (request.previous === undefined)
      this.#pending.set(request, { clock, until: this.world.now + (TIMEOUT_MS + LATE_MS) / 1000 });
    return process.routing.submit({ ...request, caller: "", timeoutMs: TIMEOUT_MS }, (error, result, record) => {
      this.#pending.delete(request);
      if (error !== null) this.count(error.outcome === "unknown" ? "routedUnknown" : "routedRefused");
      else if (process.nodeOf(record?.group ?? 0)?.isNonMember !== false) this.count("routedElsewhere");
      if (error?.reason === "groupNotFound") this.#checkRemoved(record?.group);
      if (error?.reason === "groupNotFound" && error.outcome === "not-executed" && request.previous === undefined)
        this.#checkRemoved(existing);
      settle(error, result, record);
    });
  }

  /** A call is told that there is no group only if its own has been removed, and also any that was created before the call. */
  #checkRemoved(group: number | undefined): void {
    if (group === undefined || this.world.hosts.some(({ host }) => host.root.running?.runner.machine.hasRemoved(group))) return;
    this.complain(group, "a call is told that the group does not exist");
  }
}
