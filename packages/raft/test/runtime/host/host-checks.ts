/** Connects simulated hosts to the checks of their groups. Every world that runs hosts creates them here. */
import type { Raft, RaftStart } from "../../../src/core/index.js";
import { createGroupHost, type RaftHostOptions } from "../../../src/runtime/facade/raft-host.js";
import type { GroupHost } from "../../../src/runtime/host/group-host.js";
import type { Ports, StateMachine } from "../../../src/runtime/index.js";
import { GROUP } from "../../../src/runtime/log/group-log.js";
import type { decodePayload } from "../../../src/runtime/wire/payload.js";
import type { VirtualProcess } from "../virtual-world.js";
import { GroupChecks } from "./group-checks.js";
import { COST, LimitedClock } from "./limited-clock.js";

export class HostChecks {
  readonly #complain: (text: string) => never;
  /** By group number, which unlike a name is never reused. A removed group keeps its checks, in case it comes back. */
  readonly #groups = new Map<number, GroupChecks>();
  /** The host that last started at each address. */
  readonly #names = new Map<string, string>();

  constructor(complain: (text: string) => never) {
    this.#complain = complain;
  }

  /** Creates the host of a process that has just booted. `happened` takes the place of its `onGroupEvent`. */
  createHost<Machine extends StateMachine>(
    { name, address, clock }: VirtualProcess,
    options: RaftHostOptions<Machine>,
    ports: Ports,
    happened: NonNullable<GroupHost<Machine>["onGroupEvent"]>,
  ): GroupHost<Machine> {
    this.#names.set(address, name);
    const newRaft = (group: number, start: RaftStart): Raft =>
      this.#of(group).newRaft(name, clock, start, host.nodeOf(group)?.founding ?? null);
    const host = createGroupHost(options, () => ports, undefined, newRaft);
    host.onGroupEvent = (record, event) => {
      if (clock.isAlive) this.#groups.get(record.group)?.event(name, event);
      if (clock instanceof LimitedClock) clock.charge(COST.event);
      happened(record, event);
    };
    host.root.onEvent = (event) => {
      if (clock.isAlive) this.#groups.get(GROUP)?.event(name, event);
    };
    return host;
  }

  /** A host has handed a payload to the network. `peer` is a name or an address. */
  sent(name: string, peer: string, payload: ReturnType<typeof decodePayload>): void {
    if (payload.ok && payload.kind === "message")
      this.#of(payload.group).sent(name, this.#names.get(peer) ?? peer, payload.message);
  }

  #of(group: number): GroupChecks {
    const checks = this.#groups.get(group) ?? new GroupChecks((text) => this.#complain(`group ${group}: ${text}`));
    this.#groups.set(group, checks);
    return checks;
  }
}
