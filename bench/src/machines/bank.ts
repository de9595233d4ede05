/** The bank that the benchmark replicates. */
import { defineMachine, Rejection } from "@quorate/raft";

export interface Account {
  balance: number;
  owner: string;
}

const ACCOUNTS_PER_COMMAND = 1000;

export function accountsFrom(first: number, count: number): [string, Account][] {
  return Array.from({ length: count }, (_, index) => [`account-${first + index}`, { balance: 1_000_000, owner: "a customer" }]);
}

export function defineBank() {
  return defineMachine({
    version: 1,
    initial: new Map<string, Account>(),
    commands: {
      open(accounts, first: number) {
        for (const [name, account] of accountsFrom(first, ACCOUNTS_PER_COMMAND)) accounts.set(name, account);
      },
      transfer(accounts, from: string, to: string, amount: number) {
        const [payer, payee] = [accounts.get(from), accounts.get(to)];
        if (payer === undefined || payee === undefined || payer.balance < amount) throw new Rejection("insufficient funds");
        payer.balance -= amount;
        payee.balance += amount;
        return payer.balance;
      },
    },
  });
}

export type BankClient = ReturnType<ReturnType<typeof defineBank>["client"]>;

export async function fill(client: BankClient, accounts: number): Promise<void> {
  for (let first = 0; first < accounts; first += ACCOUNTS_PER_COMMAND) await client.open(first);
}

/** Keeps `inFlight` transfers pending until `isOver` returns true, and returns their number. */
export async function transfer(client: BankClient, accounts: number, inFlight: number, isOver: () => boolean): Promise<number> {
  let count = 0;
  const caller = async (): Promise<void> => {
    while (!isOver()) {
      count += 1;
      await client.transfer(`account-${(count * 7919) % accounts}`, `account-${count % accounts}`, 1);
    }
  };
  await Promise.all(Array.from({ length: inFlight }, caller));
  return count;
}
