/** On-disk state machines store their data, applied index and sessions in one transaction. */
import { bugsIn, type Mutant } from "../mutant.js";

export const DURABLE: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/runtime/group/machine/machine-host.ts", "runtime/durable", [
    {
      id: "DM01",
      title: "callers hear of their commands before the transaction is in force",
      find: "      reportResults(batch, this.#applyAtOnce(batch), (...outcome) => outcomes.push(outcome));",
      replace: "      reportResults(batch, this.#applyAtOnce(batch), applied);",
    },
    {
      id: "DM02",
      title: "the applied index that is stored with a batch is that of its first entry",
      find: "return changedRecords(context.owner, context.metadataAt(last.index, last.term), this.#sessions);",
      replace: `const { index, term } = entries[0] ?? last;
      return changedRecords(context.owner, context.metadataAt(index, term), this.#sessions);`,
    },
    {
      id: "DM11",
      title: "a machine that stores nothing is not noticed",
      find: "  if (ran !== 1)",
      replace: "  if (ran > 1)",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/snapshot-work.ts", "runtime/durable", [
    {
      id: "DM03",
      title: "the log goes before the machine's own storage is durable",
      find: "    host.durable?.sync((error) => {\n      if (this.isStopped) return;",
      replace: `    const atOnce = (done: (error: Error | null) => void): void => {
      host.durable?.sync(() => undefined);
      done(null);
    };
    atOnce((error) => {
      if (this.isStopped) return;`,
    },
    {
      id: "DM04",
      title: "storage that could not be made durable counts as durable",
      find: "      if (error !== null) return group.fail(`the state machine's storage",
      replace: "      if (error !== null && this.isStopped) return group.fail(`the state machine's storage",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/sessions/table.ts", "runtime/durable", [
    {
      id: "DM05",
      title: "a session that is used is not stored with the machine's data",
      find: "    this.#changed?.add(session.id);\n    switch",
      replace: "    switch",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/machine/durable-machine.ts", "runtime/durable", [
    {
      id: "DM06",
      title: "sessions of the state before stay stored beside the one that replaced it",
      find: "filter((id) => !table.sessions.has(id))",
      replace: "filter((id) => id < 0 && !table.sessions.has(id))",
    },
    {
      id: "DM07",
      title: "the storage of another node's machine is taken for one's own",
      find: "if (reader.big64() !== owner.incarnation)",
      replace: "if (reader.big64() === 0n)",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/process/data-directory.ts", "runtime/durable", [
    {
      id: "DM08",
      title: "a machine that has applied more than the log holds is taken for a snapshot",
      find: "if (inMachine > Math.max(logEnd, inFile))",
      replace: "if (inMachine > Math.max(logEnd, inFile, inMachine))",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/machine/state-loader.ts", "runtime/durable", [
    {
      id: "DM09",
      title: "a machine that is behind the newest snapshot's file is used as it is",
      find: "checkpoint.metadata.lastIncludedIndex >= (snapshot?.lastIncludedIndex ?? 0)",
      replace: "checkpoint.metadata.lastIncludedIndex > 0",
    },
    {
      id: "DM10",
      title: "what a durable machine holds is applied again",
      find: "snapshot: checkpoint.metadata, recovered, owner };",
      replace: "snapshot, recovered, owner };",
      caughtBy: { file: "runtime/apply-in-steps" },
    },
  ]),
];
