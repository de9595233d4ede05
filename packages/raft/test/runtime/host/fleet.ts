/** Virtual hosts with many groups, and counts over those groups. */
import { setImmediate as nextTurn } from "node:timers/promises";
import type { Raft } from "../../../src/core/index.js";
import { defineMachine } from "../../../src/index.js";
import { createHostApi, type RaftHost } from "../../../src/runtime/facade/raft-host.js";
import type { WantedChange } from "../../../src/runtime/group/membership/membership.js";
import { submitChange, submitTransfer } from "../../../src/runtime/group/requests.js";
import { CHANGE } from "./recovery-world.js";
import { VirtualHosts, type VirtualHostsOptions } from "./virtual-hosts.js";

export const define = (more: object = {}) =>
  defineMachine({
    version: 1,
    initial: { count: 0 },
    events: {} as { added: number },
    commands: {
      add(state): number {
        this.emit("added", ++state.count);
        return state.count;
      },
    },
    ...more,
  });
export const counter = define();

export class Fleet extends VirtualHosts {
  /** Each letter of `names` is a host. The groups g0, g1 … have three replicas each, placed round-robin. */
  constructor(names: string, groups: number, given: VirtualHostsOptions = {}) {
    super(names.split(""), { ...given, options: { idleHeartbeatMs: 3_600_000, segmentBytes: 2 ** 20, ...given.options } });
    this.run(3000);
    for (let index = 0; index < groups; index += 1) {
      const members = [0, 1, 2].map((offset) => names.charAt((index + offset) % names.length));
      this.at("a").host.create(`g${index}`, members, 20_000, () => undefined);
    }
    this.run(5000);
  }

  /** A new promise-based API for the host's current process. */
  api(name: string): RaftHost {
    return createHostApi(this.at(name).host);
  }

  /** Like `run`, but promises make progress too. */
  async pass(ms: number): Promise<void> {
    for (let left = ms; left > 0; left -= 20) {
      this.run(20);
      await nextTurn();
    }
  }

  /** Lets time pass until the promise has settled. */
  async settled<Result>(promise: Promise<Result>): Promise<Result> {
    const state = { isSettled: false };
    void Promise.allSettled([promise]).then(() => Object.assign(state, { isSettled: true }));
    for (const end = this.now + 30; !state.isSettled; await this.pass(20)) if (this.now > end) throw new Error("the call hangs");
    return promise;
  }

  cores(name: string): Raft[] {
    return [...this.at(name).host.groups].flatMap(({ node }) => (node.isUp && !node.isNonMember && node.running?.raft) || []);
  }

  leads(name: string): number {
    return this.cores(name).filter(({ role }) => role === "leader").length;
  }

  awake(name: string): number {
    return this.cores(name).filter(({ quiescent }) => !quiescent).length;
  }

  close(name: string): void {
    this.result((done) => this.at(name).host.close(() => done(null, true), true));
    this.kill(name);
  }

  /** Returns the new leader. */
  transfer(via: string, group: string, to: string | null): string {
    const leader = this.result<string>((done) => submitTransfer(this.node(via, group), to, 5000, done));
    this.run(500);
    return leader;
  }

  /** Each letter is a host. */
  move(via: string, group: string, { add = "", remove = "" }): void {
    const added = add.split("").map((name) => ({ name, address: this.at(name).address }));
    const wanted: WantedChange = { kind: "members", add: added, remove: remove.split("") };
    this.result((done) => submitChange(this.node(via, group), wanted, CHANGE, done));
    this.run(1000);
  }
}
