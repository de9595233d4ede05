/** Connects simulated hosts to the checks of their groups. Every world that runs hosts creates them here. */
import type { Output, Raft, RaftStart } from "../../core/index.js";
import { createGroupHost, type RaftHostOptions } from "../../runtime/facade/raft-host.js";
import type { GroupHost } from "../../runtime/host/group-host.js";
import type { GroupRecord } from "../../runtime/host/list/group-record.js";
import type { NodeEvent, Ports, StateMachine } from "../../runtime/index.js";
import { GROUP } from "../../runtime/log/group-log.js";
import type { Payload } from "../../runtime/wire/payload.js";
import type { VirtualClock } from "../ports/virtual-clock.js";
import { GroupChecks } from "./group-checks.js";

/** Nothing may depend on which objects a host has packed, so the hosts take turns with no limit, a budget of 0, and one for a few objects. */
const UNPACKED_BYTES = [undefined, 0, 64 * 1024];

export interface HostListeners {
  /** Takes the place of the host's `onGroupEvent`. */
  readonly happened: (record: GroupRecord, event: NodeEvent) => void;
  /** A group's core has produced an output. */
  readonly stepped?: (group: number, output: Output) => void;
}

export class HostChecks {
  readonly #complain: (text: string) => never;
  /** By group number, which unlike a name is never reused. A removed group keeps its checks, in case it comes back. */
  readonly #groups = new Map<number, GroupChecks>();
  /** The host that last started at each address. */
  readonly #names = new Map<string, string>();
  #starts = 0;

  constructor(complain: (text: string) => never) {
    this.#complain = complain;
  }

  /** Creates the host of a process that has just booted. */
  createHost<Machine extends StateMachine>(
    { name, address, clock }: { readonly name: string; readonly address: string; readonly clock: VirtualClock },
    options: RaftHostOptions<Machine>,
    ports: Ports,
    { happened, stepped }: HostListeners,
  ): GroupHost<Machine> {
    this.#names.set(address, name);
    const newRaft = (group: number, start: RaftStart): Raft =>
      this.#of(group).newRaft(name, clock, start, host.nodeOf(group)?.founding ?? null, (output) => stepped?.(group, output));
    const unpackedBytes = UNPACKED_BYTES[this.#starts++ % UNPACKED_BYTES.length];
    const host = createGroupHost(options, () => ports, undefined, { newRaft, unpackedBytes });
    const open = host.transfers.open.bind(host.transfers);
    host.transfers.open = (to, job, group, run) => {
      if (job === "fillAndLoad") this.#of(group).isRestored = true;
      return open(to, job, group, run);
    };
    host.onGroupEvent = (record, event) => {
      happened(record, event);
      if (clock.isAlive) this.#groups.get(record.group)?.event(name, event);
    };
    host.root.onEvent = (event) => {
      if (clock.isAlive) this.#groups.get(GROUP)?.event(name, event);
    };
    return host;
  }

  /** A host has handed a payload to the network. `peer` is a name or an address. */
  sent(name: string, peer: string, payload: Payload): void {
    if (payload.ok && payload.kind === "message")
      this.#of(payload.group).sent(name, this.#names.get(peer) ?? peer, payload.message);
  }

  #of(group: number): GroupChecks {
    const checks = this.#groups.get(group) ?? new GroupChecks((text) => this.#complain(`group ${group}: ${text}`));
    this.#groups.set(group, checks);
    return checks;
  }
}
