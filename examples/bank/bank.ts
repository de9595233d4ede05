import { defineMachine, Rejection } from "@quorate/raft";

export const bank = defineMachine({
  version: 1,
  initial: new Map([["ada", 100]]),
  commands: {
    transfer(accounts, from: string, to: string, amount: number) {
      if (!Number.isSafeInteger(amount) || amount <= 0) throw new Rejection("invalid amount");
      const balance = accounts.get(from) ?? 0;
      if (balance < amount) throw new Rejection("insufficient funds", { balance });
      accounts.set(from, balance - amount).set(to, (accounts.get(to) ?? 0) + amount);
      return accounts.get(from);
    },
  },
});
