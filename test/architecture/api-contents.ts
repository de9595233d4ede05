/**
 * The public API, ordered by task. A page of the reference shows these names, each followed by the types that it uses. Every other
 * export must be marked `@internal` or `@deprecated`. An entry point that is not listed is internal as a whole.
 */
export const CONTENTS: Readonly<Record<string, Readonly<Record<string, readonly string[]>>>> = {
  quorate: {
    "Open a store": ["openStore", "connect"],
    "Use keys, locks, leaders and jobs": ["Store"],
    "Encode values": ["text", "json", "bytes"],
    "Handle errors": ["StoreError"],
    "Run a server": ["openServer"],
    "Trace and tune a process": ["CallTrace", "setPauseChecks"],
  },
  "quorate/testing": { "Use a store in a unit test": ["openMemoryStore"], "Start a cluster in a test": ["startCluster"] },
  "@quorate/raft": {
    "Define a state machine": [
      "defineMachine",
      "CommandContext",
      "MachineAdmin",
      "RepairContext",
      "plainCopy",
      "Rejection",
      "CommandError",
    ],
    "Open and use a node": ["openRaftNode", "RaftNode", "RaftError"],
    "Let replicas manage their cluster": ["openReplica"],
    "Run many groups in one process": ["openRaftHost"],
    "Write a byte-level state machine": ["StateMachine", "withChecksums"],
    "Back up and restore": ["writeBackupFile", "backUpDirectory", "checkBackup", "restoreDirectory", "Refusal"],
    "Recover and import": [
      "inspectDirectory",
      "planRecovery",
      "recoverDirectory",
      "importDirectory",
      "loadBackup",
      "loadDirectory",
    ],
  },
  "@quorate/raft/testing": { "Run a state machine in a unit test": ["createTestMachine"] },
  "@quorate/raft/sim": {
    "Simulate a workload": ["simulate", "Workload"],
    "Replay a failure": ["runPlan", "explainPlan"],
    "Check a trace": ["printTrace", "parseTrace", "TracedRaft", "Reference", "TraceError"],
  },
  "@quorate/raft/check": {
    "Check a history": ["checkHistory", "parseHistory", "HistoryError"],
    "Explain a violation": ["explain", "explainHtml"],
    "Choose a model": [
      "register",
      "casRegister",
      "multiRegister",
      "versionedRegister",
      "keyValue",
      "counter",
      "set",
      "queue",
      "mutex",
    ],
    "Configure a model": ["registerModel", "casRegisterModel", "multiRegisterModel", "keyValueModel", "counterModel"],
  },
  "@quorate/raft/core": { "Drive the algorithm yourself": ["Raft"] },
  "@quorate/raft/runtime": {
    "Run a node on your own disk, network and clock": ["openHost", "createNodeApi", "Ports", "DiskError", "ProbeRefused"],
  },
};

/** The everyday calls. Each needs an example in its doc comment. */
export const EVERYDAY: Readonly<Record<string, readonly string[]>> = {
  quorate: ["openStore", "connect", "json", "openServer"],
  "quorate/testing": ["openMemoryStore", "startCluster"],
  "@quorate/raft": ["defineMachine", "openRaftNode", "openReplica", "openRaftHost", "writeBackupFile", "restoreDirectory"],
  "@quorate/raft/testing": ["createTestMachine"],
  "@quorate/raft/sim": ["simulate"],
  "@quorate/raft/check": ["checkHistory"],
};
