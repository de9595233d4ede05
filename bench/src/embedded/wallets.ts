/** A wallet service: a transfer changes two accounts and appends to a journal. go-raft/main.go has the same one. */
import type { CommittedEntry, StateMachine } from "@quorate/raft";
import type { Tally } from "./tally-machine.js";

export const ACCOUNTS = 10_000;

interface Account {
  balance: number;
  updatedAt: number;
}

interface Transfer {
  readonly from: string;
  readonly to: string;
  readonly amount: number;
  readonly at: number;
}

interface Wallets {
  accounts: Map<string, Account>;
  journal: Transfer[];
}

export function initialWallets(count = ACCOUNTS): Wallets {
  const accounts = Array.from({ length: count }, (_, index): [string, Account] => [
    `account-${index}`,
    { balance: 1e9, updatedAt: 0 },
  ]);
  return { accounts: new Map(accounts), journal: [] };
}

export function randomAccount(count = ACCOUNTS): string {
  return `account-${Math.floor(Math.random() * count)}`;
}

export function randomTransfer(count = ACCOUNTS): Transfer {
  return { from: randomAccount(count), to: randomAccount(count), amount: 5, at: Date.now() };
}

/** Returns the sender's new balance. */
export function transfer(state: Wallets, request: Transfer): number {
  const from = state.accounts.get(request.from);
  const to = state.accounts.get(request.to);
  if (from === undefined || to === undefined) throw new Error(`${request.from} or ${request.to} does not exist`);
  from.balance -= request.amount;
  to.balance += request.amount;
  from.updatedAt = request.at;
  to.updatedAt = request.at;
  state.journal.push(request);
  return from.balance;
}

/** The checksum covers a sample of the accounts, so that the query stays far below a machine's time limit. */
export function tallyOf(state: {
  readonly accounts: ReadonlyMap<string, Account>;
  readonly journal: readonly Transfer[];
}): Tally {
  let checksum = 0;
  for (let index = 0; index < ACCOUNTS; index += 20)
    checksum = (Math.imul(checksum, 31) + (state.accounts.get(`account-${index}`)?.balance ?? 0)) | 0;
  return { applied: state.journal.length, checksum };
}

/** Commands are JSON. As in the Go members, snapshots are empty, because no member restarts. */
export class WalletMachine implements StateMachine {
  readonly state = initialWallets();
  readonly #decoder = new TextDecoder();

  apply(entries: readonly CommittedEntry[]): Uint8Array[] {
    return entries.map(({ data }) =>
      Buffer.from(String(transfer(this.state, JSON.parse(this.#decoder.decode(data)) as Transfer))),
    );
  }

  snapshot(): Uint8Array[] {
    return [new Uint8Array(1)];
  }

  restore(): void {}
}
