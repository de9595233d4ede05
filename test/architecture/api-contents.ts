/**
 * The public API, ordered by task. A page of the reference shows these names, each followed by the types that it uses. Every other
 * export must be marked `@internal`. An entry point that is not listed is internal as a whole.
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
    "Run objects and other groups on a host": ["openRaftHost", "ObjectKind"],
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
  "@quorate/raft/testing": {
    "Run a state machine in a unit test": ["createTestMachine"],
    "Run a cluster in a unit test": ["createTestCluster"],
    "Run hosts and objects in a unit test": ["createTestHosts"],
  },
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
  "@quorate/raft/core": {
    "Drive the algorithm yourself": ["Raft"],
    "Start a server": ["NO_POSITION", "NO_CONFIGURATION", "DEFAULT_OPTIONS", "checkOptions", "InvariantViolation"],
    "Read entries and configurations": [
      "encodeConfiguration",
      "decodeConfiguration",
      "isVoter",
      "isLearner",
      "isJoint",
      "readStamp",
    ],
  },
  "@quorate/raft/runtime": {
    "Run a node on your own disk, network and clock": ["openHost", "createNodeApi", "Ports", "DiskError", "ProbeRefused"],
    "Encode and decode messages": ["encodeMessage", "decodeMessage", "PROTOCOL_VERSION"],
  },
};

/**
 * Types that the reference shows, but that cannot be imported, so they have no heading. They only help to declare other types. Export
 * any type that a value can have: otherwise, a program that exports such a value does not compile with `declaration: true`.
 */
export const HELPER_TYPES: Readonly<Record<string, readonly string[]>> = {
  quorate: ["Held", "Moment", "RenewedLease", "SchemaResult", "Validity"],
  "@quorate/raft": [
    "CheckedCommand",
    "CheckedMigration",
    "CheckedMigrations",
    "EarlyContext",
    "KindHooks",
    "LiteralHint",
    "MachineMigrations",
    "NextVersion",
    "PlatformAbortSignal",
    "StateAfter",
    "VersionedCommands",
  ],
  "@quorate/raft/sim": ["At", "TracedEventType"],
  "@quorate/raft/core": ["Status"],
};

/** The everyday calls. Each needs an example in its doc comment. */
export const EVERYDAY: Readonly<Record<string, readonly string[]>> = {
  quorate: ["openStore", "connect", "json", "openServer"],
  "quorate/testing": ["openMemoryStore", "startCluster"],
  "@quorate/raft": ["defineMachine", "openRaftNode", "openReplica", "openRaftHost", "writeBackupFile", "restoreDirectory"],
  "@quorate/raft/testing": ["createTestMachine", "createTestCluster", "createTestHosts"],
  "@quorate/raft/sim": ["simulate"],
  "@quorate/raft/check": ["checkHistory"],
};

/**
 * What most users need, by task, for the first page of the reference. Each name is an entry of the page of `from`, or a member
 * of one.
 */
export const ESSENTIALS: readonly { task: string; from: string; entries: Readonly<Record<string, string>> }[] = [
  {
    task: "Open a store",
    from: "quorate",
    entries: {
      openStore: "Runs a cluster member inside your process",
      StoreOptions: "Its directory, peers and other options",
      connect: "Connects to a Quorate or etcd cluster",
      json: "Stores JSON values, optionally checked by a schema",
      StoreError: "Says why a call failed, and whether it took effect",
      "Store.close": "Waits for running work, and closes the store",
    },
  },
  {
    task: "Schedule jobs",
    from: "quorate",
    entries: {
      "Store.schedule": "Runs a function on a cron schedule, in one process",
      ScheduleOptions: "Retries, time zone and catch-up",
      JobRun: "What a job's function receives",
      "Store.jobs": "Lists the jobs with their latest attempts",
      "Store.runJob": "Runs a job now",
    },
  },
  {
    task: "Take locks and elect leaders",
    from: "quorate",
    entries: {
      "Store.lock": "Waits for a lock",
      "Store.tryLock": "Takes a lock only if it is free",
      Lock: "A held lock, with its fencing token and abort signal",
      "Store.semaphore": "Limits the number of concurrent holders",
      "Store.once": "Runs a task until it has completed once",
      "Store.lead": "Runs a function while this process is the leader",
      "Store.observeLeader": "Follows changes of the leader",
    },
  },
  {
    task: "Read, write and watch keys",
    from: "quorate",
    entries: {
      "Store.get": "Reads a value",
      "Store.list": "Reads the keys under a prefix",
      "Store.put": "Writes a value, optionally with a TTL",
      "Store.delete": "Deletes a key",
      "Store.compareAndSwap": "Writes only if the key has not changed",
      "Store.increment": "Adds to a counter atomically",
      "Store.transact": "Reads and writes several keys atomically",
      "Store.watch": "Yields the current values, and then every change",
      "Store.mirror": "Keeps an up-to-date local copy",
      "Store.lease": "Ties keys to the life of this process",
    },
  },
  {
    task: "Test code that uses a store",
    from: "quorate/testing",
    entries: {
      openMemoryStore: "An in-memory store for unit tests",
      startCluster: "A real cluster for tests of failures",
    },
  },
  {
    task: "Run a server",
    from: "quorate",
    entries: {
      openServer: "Serves etcd's API from your process",
      ServerOptions: "Its addresses, TLS, authentication and limits",
    },
  },
  {
    task: "Replicate your own state",
    from: "@quorate/raft",
    entries: {
      defineMachine: "Defines a state and its commands",
      MachineDefinition: "Creates clients that call those commands",
      CommandContext: "Sets timers and emits events from a command",
      Rejection: "Rejects a command without changing the state",
      openRaftNode: "Starts a member of a static cluster",
      RaftNodeOptions: "Its directory, peers, timeouts and limits",
      openReplica: "Starts a member that discovers its cluster",
      "RaftNode.read": "Runs a linearizable query",
      RaftError: "Says why a request failed, and whether to retry",
    },
  },
  {
    task: "Operate a Raft node",
    from: "@quorate/raft",
    entries: {
      "RaftNode.status": "Reports the role, the leader and replication progress",
      "RaftNode.metrics": "Returns Prometheus metrics",
      Membership: "Adds and removes members",
      writeBackupFile: "Saves a backup",
      restoreDirectory: "Creates a data directory from a backup",
    },
  },
  {
    task: "Unit-test a state machine",
    from: "@quorate/raft/testing",
    entries: {
      createTestMachine: "Runs a versioned machine in memory",
      createTestCluster: "Runs a cluster that a test can crash and partition",
      createTestHosts: "Does the same for hosts, with objects, routes and placement",
    },
  },
  {
    task: "Test a state machine under faults",
    from: "@quorate/raft/sim",
    entries: {
      simulate: "Runs whole clusters with crashes and partitions",
      Workload: "The state machine and the operations to simulate",
    },
  },
];
