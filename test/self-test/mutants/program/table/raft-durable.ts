/** On-disk state machines store their data, applied index and sessions in one transaction. */
import { bugsIn, type Mutant } from "../mutant.js";

export const DURABLE: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/runtime/group/machine/machine-runner.ts", "runtime/durable", [
    {
      id: "DM01",
      title: "callers receive their results before the state machine's transaction commits",
      find: "      reportResults(batch, this.#applySync(batch), (...outcome) => outcomes.push(outcome));",
      replace: "      reportResults(batch, this.#applySync(batch), applied);",
    },
    {
      id: "DM02",
      title: "a batch stores the index of its first entry as the applied index",
      find: "return changedRecords(context.owner, context.metadataAt(last.index, last.term), this.#sessions);",
      replace: `const { index, term } = entries[0] ?? last;
      return changedRecords(context.owner, context.metadataAt(index, term), this.#sessions);`,
    },
    {
      id: "DM11",
      title: "a state machine that never runs the body of its transaction goes undetected",
      find: "  if (ran !== 1)",
      replace: "  if (ran > 1)",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/snapshot-work.ts", "runtime/durable", [
    {
      id: "DM03",
      title: "the log is compacted before the state machine's storage is synced",
      find: "    runner.durable?.sync((error) => {\n      if (this.isStopped) return;",
      replace: `    const atOnce = (done: (error: Error | null) => void): void => {
      runner.durable?.sync(() => undefined);
      done(null);
    };
    atOnce((error) => {
      if (this.isStopped) return;`,
    },
    {
      id: "DM04",
      title: "a failed sync of the state machine's storage is ignored",
      find: "      if (error !== null) return group.fail(`the state machine's storage",
      replace: "      if (error !== null && this.isStopped) return group.fail(`the state machine's storage",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/session-table/table.ts", "runtime/durable", [
    {
      id: "DM05",
      title: "an update to a session is not stored with the state machine's data",
      find: "    this.#changed?.add(session.id);\n    switch",
      replace: "    switch",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/machine/durable-machine.ts", "runtime/durable", [
    {
      id: "DM06",
      title: "sessions of the previous state remain in storage after a snapshot replaces that state",
      find: "filter((id) => !table.sessions.has(id))",
      replace: "filter((id) => id < 0 && !table.sessions.has(id))",
    },
    {
      id: "DM07",
      title: "a node accepts state machine storage that belongs to another incarnation",
      find: "if (reader.big64() !== owner.incarnation)",
      replace: "if (reader.big64() === 0n)",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/process/data-directory.ts", "runtime/durable", [
    {
      id: "DM08",
      title: "a node starts although its state machine has applied entries beyond the end of the log",
      find: "inMachine > Math.max(logEnd, inFile) ?",
      replace: "inMachine > Math.max(logEnd, inFile, inMachine) ?",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/state-loader.ts", "runtime/durable", [
    {
      id: "DM09",
      title: "a durable state machine that is behind the newest snapshot is not restored from it",
      find: "checkpoint.metadata.lastIncludedIndex >= (snapshot?.lastIncludedIndex ?? 0)",
      replace: "checkpoint.metadata.lastIncludedIndex > 0",
    },
    {
      id: "DM10",
      title: "entries that a durable state machine has already applied are applied again after a restart",
      find: "snapshot: checkpoint.metadata, recovered, owner };",
      replace: "snapshot, recovered, owner };",
      caughtBy: { file: "runtime/apply-in-steps" },
    },
  ]),
];
