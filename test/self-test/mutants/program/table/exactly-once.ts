/** A command runs at most once, and its caller is told the truth about it. */
import { bugsIn, type Mutant } from "../mutant.js";

export const EXACTLY_ONCE: readonly Mutant[] = [
  // Exactly once: a retried command is executed once, across leader changes, snapshots and restarts.
  ...bugsIn("packages/raft/src/runtime/group/session-table/table.ts", "runtime/group/sessions/table-golden", [
    {
      id: "SE01",
      title: "a retried command is executed again",
      find: `const before = executed.get(sequence);
    if (before`,
      replace: `const before = sequence === 0 ? executed.get(sequence) : undefined;
    if (before`,
      caughtBy: { file: "runtime/group/sessions/out-of-order" },
    },
    {
      id: "SE02",
      title: "a duplicate command is detected only within the same term",
      find: "    if (before !== undefined) {",
      replace: "    if (before !== undefined && before.term === term) {",
    },
    {
      id: "SE08",
      title: "a request for an unknown session opens a new session instead of failing as expired",
      find: 'if (session === undefined) return replyStep({ type: "expired" });',
      replace: `if (session === undefined)
      return this.#open(request.session, { expireAfter: 60_000_000, maxSessions: 1000, maxRequests: 64, maxResultBytes: 65_536 });`,
    },
    {
      id: "SE11",
      title: "a duplicate that arrives after the client has acknowledged its result is executed again",
      find: "    if (sequence < session.lowestWaiting) {",
      replace: "    if (sequence < session.lowestWaiting - 64) {",
    },
    {
      id: "SE31",
      title: "a command that arrives after a later command of its session is treated as already executed",
      find: "    const now = new Executed(index, term);",
      replace: `    if ([...executed.keys()].some((later) => later > sequence)) return replyStep({ type: "resultNotKept", index });
    const now = new Executed(index, term);`,
      caughtBy: { file: "runtime/group/sessions/out-of-order" },
    },
    {
      id: "DM05",
      title: "an update to a session is not stored with the state machine's data",
      find: `    this.#changed?.add(session.id);
    switch`,
      replace: "    switch",
      caughtBy: { file: "runtime/durable" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/machine/machine-runner.ts", "runtime/group/sessions/out-of-order", [
    {
      id: "SE05",
      title: "a snapshot leaves out the session table",
      find: "const sessions = freezeSessions(this.#sessions);",
      replace: "const sessions = freezeSessions(new SessionTable());",
    },
    {
      id: "SE07",
      title: "installing a snapshot restores the state machine but not the session table",
      find: `    this.#sessions = sessions;
    this.resetCounters();`,
      replace: "    this.resetCounters();",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/sessions/retry-until-known.ts", "runtime/group/sessions/client-session", [
    {
      id: "SE20",
      title: "a retry gets a new sequence number",
      find: "    timer.startAt(again, retry);",
      replace: `    if (this.#request instanceof Uint8Array && this.#request[0] === 2) this.#request[9] = ((this.#request[9] ?? 0) + 1) & 255;
    timer.startAt(again, retry);`,
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/proposals/proposals.ts", "runtime/proposals", [
    {
      id: "ND05",
      title: "a command whose outcome is unknown is proposed again",
      find: `  leaderLost(leadership: string, until: Micros): void {
`,
      replace: `  leaderLost(leadership: string, until: Micros): void {
    for (const { proposals } of this.#forwarded.values()) this.requeue(proposals.filter((each) => each.state !== "settled"));
    this.#forwarded.clear();
`,
    },
  ]),
  ...bugsIn("packages/raft/src/core/handlers.ts", "sim/seeds", [
    {
      id: "ND22",
      title: "a forwarded request that the network delivers twice is executed twice",
      find: "if (isFirstArrival(state.arrivals, from, message.requestId)) handle(state, from, message);",
      replace: "if (isFirstArrival(state.arrivals, from, message.requestId) || message.term >= 0) handle(state, from, message);",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/machine/job-list.ts", "sim/versioned/seeds", [
    {
      id: "BT07",
      title: "a leader runs a session's retried command again",
      find: '&& decision === "run" ? commandIn(request)',
      replace: '&& decision !== "expired" ? commandIn(request)',
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/staged-cell.ts", "machine/keys", [
    {
      id: "BT25",
      title: "a repetition runs while the first call is not applied yet",
      find: "this.#keys?.table.get(id) ?? this.base.keys.get(id)",
      replace: "this.base.keys.get(id)",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/state-loader.ts", "runtime/apply-in-steps", [
    {
      id: "DM10",
      title: "entries that a durable state machine has already applied are applied again after a restart",
      find: "snapshot: checkpoint.metadata, recovered, owner };",
      replace: "snapshot, recovered, owner };",
    },
  ]),
  ...bugsIn(
    "packages/raft/src/runtime/host/backups/fill-group.ts",
    { file: "runtime/host/restore-group", test: "keeps the sessions, so that a retry is not executed again" },
    [
      {
        id: "BU01",
        title: "a restore drops the backup's sessions",
        find: "for (const { bytes, part } of chunks.splice(0)) yield*",
        replace: 'for (const { bytes, part } of chunks.splice(0)) if (part === "machine") yield*',
      },
    ],
  ),
  ...bugsIn("packages/raft/src/runtime/host/routing/rules.ts", "sim/groups/routed-hosts", [
    {
      id: "RT01",
      title: "a command is sent again after a reply with an unknown outcome",
      find: 'if (outcome !== "not-executed" || reason === "groupNotFound") return false;',
      replace: 'if (outcome === "unknown") return true; if (reason === "groupNotFound") return false;',
    },
  ]),
  ...bugsIn("packages/raft/src/machine/api/object-kind.ts", "sim/groups/random-objects", [
    {
      id: "OB14",
      title: "a call to an object loses its key",
      find: "definition.at(port.route(name), options)",
      replace: "definition.at(port.route(name), { ...options, key: undefined })",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/calls/calls.ts", "client/outcome", [
    {
      id: "CL22",
      title: "a write with an unknown outcome is sent again",
      find: 'const mayRepeat = next.safety !== "unsafe" &&',
      replace: "const mayRepeat =",
    },
    {
      id: "CM52",
      title: "a retried write is executed twice",
      find: "ticket.session.send(ticket.sequence,",
      replace: "ticket.session.send(ticket.session.begin(),",
      caughtBy: { file: "sim/client", test: "keeps its promises" },
    },
  ]),
  ...bugsIn("packages/quorate/src/client/calls/retry-decision.ts", "client/exactly-once", [
    {
      id: "CS01",
      title: "a write that may have been executed is retried with a new sequence number",
      find: 'if (outcome === "not-executed") return isTicketSpent',
      replace: 'if (outcome === "not-executed" || isTicketSpent) return isTicketSpent',
    },
  ]),
  ...bugsIn("packages/quorate/src/api/store-access.ts", "client/exactly-once", [
    {
      id: "CS04",
      title: "the server proposes a write without its session",
      find: "request.length)), session }",
      replace: "request.length)) }",
    },
  ]),

  // Every caller gets the result of its own command.
  ...bugsIn("packages/raft/src/runtime/group/proposals/proposals.ts", "runtime/proposals", [
    {
      id: "ND02",
      title: "a proposal gets the result of whichever entry is applied at its index, regardless of the term",
      find: "const isLost = proposal.term !== term ||",
      replace: "const isLost = proposal.term < 0 ||",
    },
    {
      id: "BT01",
      title: "a caller gets the result of the first slot",
      find: "batch?.slots.resultAt(slot)",
      replace: "batch?.slots.resultAt(0)",
      caughtBy: { file: "sim/versioned/seeds" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/session-table/table.ts", "runtime/group/sessions/out-of-order", [
    {
      id: "SE09",
      title: "a result is cached under the client's lowest pending sequence number instead of its own",
      find: "    executed.set(sequence, now);",
      replace: "    executed.set(lowestWaiting, now);",
    },
    {
      id: "SE10",
      title: "a cached result is evicted while the client is still waiting for it",
      find: "  session.lowestWaiting = lowestWaiting;",
      replace: `  drop(lowestWaiting);
  session.lowestWaiting = lowestWaiting;`,
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/leader-keys.ts", "machine/keys", [
    {
      id: "BT27",
      title: "a key returns the result of other arguments",
      find: "if (stored.digest === digestOf(",
      replace: "if (stored.digest >= 0 || stored.digest === digestOf(",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/member-id.ts", "runtime/unsent-responses", [
    {
      id: "OU53",
      title: "a response reaches a later process that reuses the request's ID",
      find: " && one.processId === other.processId",
      replace: "",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/calls/write-session.ts", { file: "sim/client", test: "keeps its promises" }, [
    {
      id: "CM51",
      title: "every session starts with the same sequence number",
      find: "randomInt(1, 2 ** 48)",
      replace: "randomInt(1, 2)",
    },
  ]),

  // True refusals: a command that is reported as not executed is never executed.
  ...bugsIn("packages/raft/src/runtime/group/proposals/proposals.ts", "runtime/proposals", [
    {
      id: "ND01",
      title: "a command that is in flight when the leader is lost is reported as not executed",
      find: 'unknownOutcome("leadershipLost", "the leader was lost while this command was in flight; it may still be executed"),',
      replace: 'notExecuted("notLeader", "the leader was lost while this command was in flight"),',
    },
    {
      id: "ND03",
      title: "a command that times out after it was sent or appended is reported as not executed",
      find: `      proposal.state === "waiting"
        ? notExecuted(code, \`\${why}`,
      replace: `      proposal.state !== "settled"
        ? notExecuted(code, \`\${why}`,
    },
    {
      id: "ND04",
      title: "a command whose index is covered by an installed snapshot is reported as not executed",
      find: `unknownOutcome(
          "resultUnavailable",
          \`this node received index \${proposal.index} in a snapshot, so it is unknown whether this command was executed\`,`,
      replace: `notExecuted(
          "resultUnavailable",
          \`this node received index \${proposal.index} in a snapshot, so it is unknown whether this command was executed\`, { retry: "now" },`,
    },
    {
      id: "OV01",
      title: "a command that was reported as shed is still sent",
      find: `proposal.state);
      this.#waiting.remove(proposal);`,
      replace: "proposal.state);",
      caughtBy: { file: "runtime/shedding" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/sessions/retry-until-known.ts", "runtime/group/sessions/client-session", [
    {
      id: "SE18",
      title: "a client treats an attempt with an unknown outcome as not executed",
      find: 'if (error.outcome !== "not-executed") this.#inDoubt = true;',
      replace: 'if (error.outcome === "executed") this.#inDoubt = true;',
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/sessions/client-session.ts", "runtime/group/sessions/client-session", [
    {
      id: "SE19",
      title: "a command whose session expired between two attempts is reported as not executed",
      find: "errorOf(reply, this.id, inDoubt)",
      replace: "errorOf(reply, this.id, inDoubt && !inDoubt)",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/peers/unsent-responses.ts", "runtime/unsent-responses", [
    {
      id: "OU55",
      title: "a request that was reported as not sent is sent later",
      find: 'type === "ProposeResponse"',
      replace: 'type.startsWith("Propose")',
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/routing/attempts.ts", "sim/groups/routed-hosts", [
    {
      id: "RT04",
      title: "a command that has left counts as never sent",
      find: "unsent === null || !this.#outbox.cancel(host, unsent)",
      replace: "unsent !== null && !this.#outbox.cancel(host, unsent)",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/api/keyed-call.ts", "machine/keys", [
    {
      id: "BT31",
      title: "a call with a key is reported as not executed after an unknown outcome",
      find: 'inDoubt && error.reason !== "keyReused" ? asUnknown(error)',
      replace: 'inDoubt && error.reason === "keyReused" ? asUnknown(error)',
    },
  ]),
  ...bugsIn("packages/quorate/src/client/transport/verdicts.ts", "client/outcome", [
    {
      id: "CL25",
      title: "a call without a status is reported as not executed",
      find: '[noStatus, "unavailable", "unknown"',
      replace: '[noStatus, "unavailable", "not-executed"',
    },
  ]),
  ...bugsIn("packages/quorate/src/client/calls/retry-decision.ts", { file: "sim/client", test: "keeps its promises" }, [
    {
      id: "CM53",
      title: "a write that may have been executed is reported as not executed",
      find: 'const isRejected = verdict.outcome === "not-executed";',
      replace: 'const isRejected = verdict.outcome !== "executed";',
    },
  ]),
  ...bugsIn(
    "packages/quorate/src/client/transport/http2/remote-channel.ts",
    { file: "client/outcome", test: "cancelled while its stream is being opened" },
    [
      {
        id: "CP10",
        title: "a request is sent after its caller was told that it had not run",
        find: "if (this.isOver) this.#call.cancel();",
        replace: "if (this.isOver && this.#waiting.length === 0) this.#call.cancel();",
      },
    ],
  ),
  ...bugsIn("packages/quorate/src/api/errors.ts", "server/overload", [
    {
      id: "SO01",
      title: "a shed write with an unknown outcome is reported as refused",
      find: 'error.reason === "shed" && error.outcome === "not-executed"',
      replace: 'error.reason === "shed"',
    },
  ]),

  // Messages: one that is forwarded with its event's key is applied once, however late it is, and even across a backup and a restore.
  ...bugsIn("packages/raft/src/machine/versioned/key-expiry.ts", "sim/groups/random-messages", [
    {
      id: "MS01",
      title: "the key of a pending event expires",
      find: "if (!events.some((key) => pending?.has(key))) continue;",
      replace: "continue;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/routing/senders.ts", "sim/groups/random-messages", [
    {
      id: "MS02",
      title: "a sender that does not respond counts as having no events",
      find: "(isListed ? yield* pendingIn(routing, name, asked) : null) ?? asked",
      replace: "(isListed ? yield* pendingIn(routing, name, asked) : null) ?? []",
    },
    {
      id: "MS03",
      title: "a sender that an open restore has yet to bring counts as having no events",
      find: "if (list.reservations.restore !== null) return new Set(keys);",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/api/event-delivery.ts", "sim/groups/random-messages", [
    {
      id: "MS04",
      title: "a held group starts event handlers",
      find: "const isHeld = term.applied.header.hold !== undefined;",
      replace: "const isHeld = false;",
    },
  ]),
  ...bugsIn(
    "packages/raft/src/machine/versioned/built-in-commands.ts",
    { file: "runtime/host/consistent-backup", test: "logs no acknowledgement" },
    [
      {
        id: "MS05",
        title: "a held group logs acknowledgements",
        find: "if (pipeline.hold !== undefined && command.events.length > 0) return HELD;",
        replace: "",
      },
    ],
  ),
  ...bugsIn("packages/raft/src/machine/versioned/holds.ts", "sim/groups/random-messages", [
    {
      id: "MS06",
      title: "a restored group stays held",
      find: "if (hold.lineage !== (this.#context.lineage ?? 0)) return 0;",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/host/backups/cut-source.ts", "sim/groups/random-messages", [
    {
      id: "MS07",
      title: "a group is captured before all groups are held",
      find: 'if (step === "capture") return yield* untilFailure(share, capture(run, share, group));',
      replace: `if (step === "capture") return;
        if (step === "hold") {
          yield* hold(share, this.#replicaOf(run, group));
          return yield* capture(run, share, group);
        }`,
    },
    {
      id: "MS08",
      title: "a backup counts as a cut although a hold has lapsed",
      find: 'throw new Error("its hold has lapsed");',
      replace: "return;",
    },
  ]),
  ...bugsIn(
    "packages/raft/src/runtime/host/list/group-list.ts",
    { file: "runtime/host/consistent-backup", test: "delays creations" },
    [
      {
        id: "MS09",
        title: "a group is created while a backup holds the list",
        find: 'if (this.hold !== null) return encodeOutcome("held", 0); this.#add(created);',
        replace: "this.#add(created);",
      },
    ],
  ),
  ...bugsIn(
    "packages/raft/src/runtime/host/backups/cluster-restore.ts",
    { file: "runtime/host/consistent-backup", test: "a restore with shards" },
    [
      {
        id: "MS10",
        title: "a kind's shards are restored before one of its grouped objects",
        find: "if (kind !== null && names.has(name)) blocked.getOrInsert(kind, AFTER_OBJECTS);",
        replace: "void [name, kind, names];",
      },
      {
        id: "MS11",
        title: "a restore opens although one of its kinds has a shard from elsewhere",
        find: "[...existing, ...this.#shardsOfKinds(groups).map(({ name }) => name)]",
        replace: "existing",
      },
      {
        id: "MS12",
        title: "an object that a backup has twice is restored from its older copy",
        find: "duplicates.add(object.name);",
        replace: "void object;",
      },
    ],
  ),
];
