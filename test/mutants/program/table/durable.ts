/** State machines that keep themselves on disk: data, applied index and sessions in one transaction. */
import type { Mutant } from "../mutant.js";

export const DURABLE: readonly Mutant[] = [
  {
    id: "DM01",
    title: "callers hear of their commands before the transaction is in force",
    file: "runtime/group/machine-host.ts",
    find: "      tell(batch, this.#applyAtOnce(batch), (...outcome) => outcomes.push(outcome));",
    replace: "      tell(batch, this.#applyAtOnce(batch), applied);",
    difficulty: "medium",
    kind: "safety",
    fromRuleAlone: false,
  },
  {
    id: "DM02",
    title: "the applied index that is stored with a batch is that of its first entry",
    file: "runtime/group/machine-host.ts",
    find: "return changedRecords(context.owner, context.metadataAt(last.index, last.term), this.#sessions);",
    replace: `const { index, term } = entries[0] ?? last;
      return changedRecords(context.owner, context.metadataAt(index, term), this.#sessions);`,
    difficulty: "medium",
    kind: "safety",
    fromRuleAlone: false,
  },
  {
    id: "DM03",
    title: "the log goes before the machine's own storage is durable",
    file: "runtime/group/snapshots/snapshot-work.ts",
    find: `    durable.sync((error) => {
      if (stopped) return;`,
    replace: `    const atOnce = (done: (error: Error | null) => void): void => {
      durable.sync(() => undefined);
      done(null);
    };
    atOnce((error) => {
      if (stopped) return;`,
    difficulty: "hard",
    kind: "safety",
    fromRuleAlone: false,
  },
  {
    id: "DM04",
    title: "storage that could not be made durable counts as durable",
    file: "runtime/group/snapshots/snapshot-work.ts",
    find: `      if (error !== null) return group.fail(\`the state machine's storage`,
    replace: `      if (error !== null && stopped) return group.fail(\`the state machine's storage`,
    difficulty: "medium",
    kind: "safety",
    fromRuleAlone: false,
  },
  {
    id: "DM05",
    title: "a session that is used is not stored with the machine's data",
    file: "runtime/group/sessions/table.ts",
    find: `    this.#changed?.add(session.id);
    switch`,
    replace: "    switch",
    difficulty: "medium",
    kind: "safety",
    fromRuleAlone: false,
  },
  {
    id: "DM06",
    title: "sessions of the state before stay stored beside the one that replaced it",
    file: "runtime/group/durable-machine.ts",
    find: "filter((id) => !table.sessions.has(id))",
    replace: "filter((id) => id < 0 && !table.sessions.has(id))",
    difficulty: "hard",
    kind: "safety",
    fromRuleAlone: false,
  },
  {
    id: "DM07",
    title: "the storage of another node's machine is taken for one's own",
    file: "runtime/group/durable-machine.ts",
    find: "if (reader.big64() !== owner.incarnation)",
    replace: "if (reader.big64() === 0n)",
    difficulty: "medium",
    kind: "safety",
    fromRuleAlone: false,
  },
  {
    id: "DM08",
    title: "a machine that has applied more than the log holds is taken for a snapshot",
    file: "runtime/process/data-directory.ts",
    find: "if (inMachine > Math.max(logEnd, inFile))",
    replace: "if (inMachine > Math.max(logEnd, inFile, inMachine))",
    difficulty: "hard",
    kind: "safety",
    fromRuleAlone: false,
  },
  {
    id: "DM09",
    title: "a machine that is behind the newest snapshot's file is used as it is",
    file: "runtime/group/state-loader.ts",
    find: "checkpoint.metadata.lastIncludedIndex >= (snapshot?.lastIncludedIndex ?? 0)",
    replace: "checkpoint.metadata.lastIncludedIndex > 0",
    difficulty: "hard",
    kind: "safety",
    fromRuleAlone: false,
  },
  {
    id: "DM10",
    title: "what a durable machine holds is applied again",
    file: "runtime/group/state-loader.ts",
    find: "snapshot: checkpoint.metadata, recovered, owner };",
    replace: "snapshot, recovered, owner };",
    difficulty: "easy",
    kind: "safety",
    fromRuleAlone: false,
  },
  {
    id: "DM11",
    title: "a machine that stores nothing is not noticed",
    file: "runtime/group/machine-host.ts",
    find: "  if (ran !== 1)",
    replace: "  if (ran > 1)",
    difficulty: "easy",
    kind: "safety",
    fromRuleAlone: false,
  },
];
