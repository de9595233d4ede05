// Prints the CPU time that a machine from `defineMachine` takes for a command, a snapshot and a restore. Run `npm run build` first.
import { defineMachine } from "@quorate/raft";

const COMMANDS = 20_000;

/** @param {() => unknown} work */
function milliseconds(work) {
  const before = process.cpuUsage();
  work();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1000;
}

for (const size of [10_000, 100_000, 1_000_000]) {
  const bank = defineMachine({
    initial: new Map(Array.from({ length: size }, (_, index) => [`account-${index}`, 100])),
    commands: {
      transfer(accounts, /** @type {string} */ from, /** @type {string} */ to) {
        accounts.set(from, (accounts.get(from) ?? 0) - 1).set(to, (accounts.get(to) ?? 0) + 1);
        return accounts.get(from);
      },
    },
  });
  const machine = bank();
  const entries = Array.from({ length: COMMANDS }, (_, index) => {
    const { command } = bank.prepare("transfer", `account-${(index * 7919) % size}`, `account-${index % size}`);
    return { index, term: 1, data: command };
  });
  machine.apply(entries);
  const command = (milliseconds(() => machine.apply(entries)) * 1000) / COMMANDS;
  /** @type {Uint8Array[]} */
  const chunks = [];
  const snapshot = milliseconds(() => chunks.push(...machine.snapshot()));
  const restore = milliseconds(() => {
    for (const [index, chunk] of chunks.entries()) machine.restore(chunk, index === chunks.length - 1);
  });
  console.log(
    `${size} accounts: command ${command.toFixed(1)} µs, snapshot ${snapshot.toFixed(0)} ms, restore ${restore.toFixed(0)} ms`,
  );
}
