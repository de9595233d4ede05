/** A member whose state changes between the arrival of a request and its linearizable read. cluster.slow.test.ts has real members. */
import type { DescMethod, MessageInitShape } from "@bufbuild/protobuf";
import { expect, test } from "vitest";
import { PORT_CLOSED } from "../../../src/api/auth/closed-port.js";
import { NO_LEADER } from "../../../src/api/errors.js";
import { type Backend, createServices } from "../../../src/api/index.js";
import { onBehalfOf } from "../../../src/api/pipeline/inner-call.js";
import { KV } from "../../../src/protocol/gen/kv_pb.js";
import { Maintenance } from "../../../src/protocol/gen/maintenance_pb.js";
import { Watch } from "../../../src/protocol/gen/watch_pb.js";
import { encode } from "../../../src/protocol/rpc.js";
import {
  type AuthRecordFields,
  authCommand,
  commandOnBehalfOf,
  FeatureVersion,
  type KvMachine,
  raiseFeatureVersionCommand,
  SYSTEM,
} from "../../../src/store/index.js";
import { bytes, TestStore } from "../../store/harness.js";
import { DENIED, NO_USER } from "./caller.js";

const change = (record: AuthRecordFields): Uint8Array => commandOnBehalfOf(SYSTEM, authCommand(record));
const ENABLING = [
  raiseFeatureVersionCommand(FeatureVersion.auth),
  ...["root", "alice"].map((name) => change({ kind: "userAdd", name })),
  change({ kind: "userGrantRole", name: "root", roles: ["root"] }),
  change({ kind: "enable" }),
];
const GRANT = change({ kind: "userGrantRole", name: "alice", roles: ["root"] });
const REVOKE = change({ kind: "userRevokeRole", name: "alice", roles: ["root"] });
const DISABLE = change({ kind: "disable" });

interface Circumstances {
  readonly isExposed?: boolean;
  readonly hasLeader?: boolean;
  readonly canCatchUp?: boolean;
}

/** The member has applied `applied` when the request arrives, and applies `missed` during the first read. */
function outcomeOf<M extends DescMethod>(
  user: string | null,
  [method, request]: readonly [M, MessageInitShape<M["input"]>],
  applied: readonly Uint8Array[],
  missed: readonly Uint8Array[],
  { isExposed = false, hasLeader = true, canCatchUp = true }: Circumstances = {},
): Promise<string> {
  const pending = [...missed];
  const node = {
    read: async (query: (machine: KvMachine) => unknown) => {
      if (!canCatchUp) throw NO_LEADER;
      for (const command of pending.splice(0)) store.command(command);
      return query(store.machine);
    },
    backup: () => [bytes("all the data")],
  };
  const origin = () => ({ clusterId: 1n, memberId: 2n, raftTerm: 3 });
  const backend = { node, clusterId: 1n, memberId: 2n, term: 3, origin, leases: { deadlines: { barrier: () => null } } };
  const { pipeline, authority } = createServices({
    backend: () => backend as unknown as Backend,
    leader: { hasLeader, onLost: () => undefined },
    electionTimeoutMs: 1000,
    watch: {},
    interceptors: [],
    warn: () => undefined,
  });
  const store = new TestStore({ onAuthState: authority.observe });
  for (const command of applied) store.command(command);
  const via = { isExposed, isLoopback: !isExposed, isEncrypted: true };
  const caller = { transport: "grpc", address: "127.0.0.1", certificateName: user, via } as const;
  const call = onBehalfOf({ path: "", caller, metadata: {}, timeoutMs: null }, pipeline.methods);
  return call(method, encode<M["input"]>(method.input, request)).then(
    () => "ok",
    (error: Error) => error.message,
  );
}

test.each([
  ["a read", [KV.method.range, { key: bytes("a") }]],
  ["a backup", [Maintenance.method.snapshot, {}]],
] as const)("%s follows the changes that the member had missed", async (_name, request) => {
  const outcome = (user: string | null, applied: readonly Uint8Array[], missed: readonly Uint8Array[]) =>
    outcomeOf<DescMethod>(user, request, applied, missed);
  expect(await outcome("alice", [...ENABLING, GRANT], [REVOKE])).toBe(DENIED);
  expect(await outcome("alice", ENABLING, [GRANT])).toBe("ok");
  expect(await outcome(null, ENABLING.slice(0, -1), ENABLING.slice(-1))).toBe(NO_USER);
  expect(await outcome(null, [], ENABLING)).toBe(NO_USER);
});

test.each([
  ["a read", [KV.method.range, { key: bytes("a") }]],
  ["a backup", [Maintenance.method.snapshot, {}]],
  ["a watch", [Watch.method.watch, { requestUnion: { case: "createRequest", value: { key: bytes("a") } } }]],
] as const)("an exposed port refuses %s unless its member knows that authentication is enabled", async (name, request) => {
  const outcome = (
    user: string | null,
    applied: readonly Uint8Array[],
    missed: readonly Uint8Array[],
    more: Circumstances = {},
  ) => outcomeOf<DescMethod>(user, request, applied, missed, { isExposed: true, ...more });
  expect(await outcome(null, ENABLING.slice(0, 1), [])).toBe(PORT_CLOSED.message);
  expect(await outcome(null, [], [])).toBe(PORT_CLOSED.message);
  expect(await outcome("root", [...ENABLING, DISABLE], [])).toBe(PORT_CLOSED.message);
  // The request is denied at first, and the member learns of the change while it confirms that.
  expect(await outcome(null, ENABLING, [DISABLE])).toBe(PORT_CLOSED.message);
  // A member that is behind must not turn a correct client away for good.
  if (name !== "a watch") expect(await outcome("root", [], ENABLING)).toBe("ok");
  expect(await outcome("root", [], ENABLING, { canCatchUp: false })).toBe(NO_LEADER.message);
  expect(await outcome("root", [], ENABLING, { hasLeader: false, canCatchUp: false })).toBe(NO_LEADER.message);
});
