/**
 * The state machine under test: a shop that issues one numbered ticket to each customer. With `forgetful`, it has a typical bug:
 * its snapshots omit the ticket holders, so a restored instance no longer knows who has a ticket.
 */
import type { CommittedEntry, StateMachine } from "@quorate/raft/runtime";
import type { Workload } from "@quorate/raft/sim";

export class Tickets implements StateMachine {
  readonly holders = new Map<number, number>();
  next = 1;
  readonly #forgetful: boolean;

  constructor(forgetful = false) {
    this.#forgetful = forgetful;
  }

  /** Each command is a one-byte customer ID, and its result is the ticket number. */
  apply(entries: readonly CommittedEntry[]): Uint8Array[] {
    return entries.map(({ data: [customer = 0] }) => {
      const ticket = this.holders.get(customer) ?? this.next++;
      this.holders.set(customer, ticket);
      return Uint8Array.of(ticket);
    });
  }

  snapshot(): Uint8Array[] {
    const held = this.#forgetful ? [] : [...this.holders].sort(([a], [b]) => a - b).flat();
    return [Uint8Array.of(this.next, ...held)];
  }

  restore(piece: Uint8Array): void {
    this.next = piece[0] ?? 1;
    for (let at = 1; at < piece.length; at += 2) this.holders.set(piece[at] ?? 0, piece[at + 1] ?? 0);
  }
}

export function tickets(forgetful: boolean): Workload<Tickets> {
  return {
    name: "tickets",
    stateMachine: () => new Tickets(forgetful),
    operation(random) {
      const customer = random.below(40);
      if (random.chance(300)) return { f: "show", key: customer, query: (shop) => shop.holders.get(customer) ?? null };
      return { f: "take", key: customer, command: Uint8Array.of(customer), answer: ([ticket]) => ticket };
    },
    invariant: (shop) => (new Set(shop.holders.values()).size === shop.holders.size ? null : "two customers hold one ticket"),
  };
}
