/** Virtual hosts with two kinds of object, of which one sends messages to the other. */
import { defineMachine, type RaftHost, Rejection, type StateMachine } from "../../../../src/index.js";
import { createHostApi } from "../../../../src/runtime/facade/raft-host.js";
import { oldMembers } from "../../old-members.js";
import { Fleet } from "../fleet.js";
import type { VirtualHostsOptions } from "../virtual-hosts.js";

export const org = defineMachine({
  version: 1,
  initial: { tickets: [] as string[], reminded: "" },
  events: {} as { assigned: { to: string; ticket: string } },
  commands: {
    open: (state, ticket: string) => state.tickets.push(ticket),
    assign(state, ticket: string, to: string) {
      if (!state.tickets.includes(ticket)) throw new Rejection("no such ticket", { org: this.name });
      this.emit("assigned", { to, ticket });
    },
    remindLater(_state, delayMs: number): number {
      return this.after(delayMs, "remind");
    },
    remind(state) {
      state.reminded = this.name;
    },
    /** Tells a user, and destroys the object. */
    close(_state, to?: string): void {
      if (to !== undefined) this.emit("assigned", { to, ticket: "closed" });
      this.destroy();
    },
    closeLater(_state, delayMs: number): number {
      return this.after(delayMs, "close");
    },
    crash(): void {
      throw new TypeError("a bug");
    },
  },
  queries: {
    tickets: (state) => state.tickets,
    describe(state) {
      return { name: this.name, reminded: state.reminded };
    },
  },
});

export const user = defineMachine({
  version: 1,
  initial: { inbox: [] as string[] },
  commands: { deliver: (state, note: string) => state.inbox.push(note) },
  queries: { inbox: (state) => state.inbox },
});

export const KINDS = { org, user };
export type ObjectHost = RaftHost<StateMachine, typeof KINDS>;

/** Where a new object is stored. It gets a group of its own while a host speaks the protocol of release 0.14.0. */
export const HOMES = ["shard", "group"] as const;
export type Home = (typeof HOMES)[number];

/** Call it before the hosts start. */
export function storeObjectsIn(home: Home): void {
  if (home === "group") oldMembers("a");
}

export class ObjectHosts extends Fleet {
  readonly #apis = new WeakMap<object, ObjectHost>();

  constructor(names: string, given: VirtualHostsOptions = {}) {
    super(names, 0, { ...given, options: { objects: KINDS, ...given.options } });
  }

  /** The API of the host's current process. */
  on(name: string): ObjectHost {
    const { host } = this.at(name);
    const api = this.#apis.get(host) ?? (createHostApi(host) as unknown as ObjectHost);
    this.#apis.set(host, api);
    return api;
  }

  /** The names of the groups that a host knows, including the shards. */
  groupsOf(name: string): readonly string[] {
    return this.on(name)
      .status()
      .groups.map((group) => group.name);
  }

  restart(name: string): void {
    this.close(name);
    this.start(name);
    this.run(3000);
  }
}
