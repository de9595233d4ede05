/** No request may do more than its user's roles allow, on any member and at any moment. */
import { bugsIn, type Mutant } from "../mutant.js";

const STORE = "store/auth";
const CLUSTER = "server/auth/cluster";
const INDIRECT = "server/auth/indirect";
const STALE_MEMBER = "server/auth/stale-member";

export const SERVER_AUTH: readonly Mutant[] = [
  ...bugsIn("packages/quorate/src/store/auth/admission.ts", STORE, [
    {
      id: "AU01",
      title: "a command without an identity is applied unchecked",
      find: "auth.enabled ? check(",
      replace: "auth.enabled && identity !== ANONYMOUS ? check(",
    },
  ]),
  ...bugsIn("packages/quorate/src/store/auth/key-ranges.ts", STORE, [
    {
      id: "AU02",
      title: "a range is allowed if its start is",
      find: "while (from < high)",
      replace: "while (from < low && from < high)",
    },
  ]),
  ...bugsIn("packages/quorate/src/store/auth/access.ts", INDIRECT, [
    {
      id: "AU03",
      title: "a token survives a password change",
      find: "this.user.credentialsRevision <= revision",
      replace: "revision >= 0",
    },
    {
      id: "AU04",
      title: "the failure branch of a transaction is not checked",
      find: "for (const operation of failure)",
      replace: "for (const operation of failure.slice(0, 0))",
    },
    {
      id: "AU05",
      title: "any user may retry the writes of a session",
      find: "this.auth.sessionOwners.get(id) === this.identity.user",
      replace: "this.auth.sessionOwners.has(id)",
    },
  ]),
  ...bugsIn("packages/quorate/src/api/auth/admission.ts", STALE_MEMBER, [
    {
      id: "AU06",
      title: "a backup is authorized against a member's stale state",
      find: "await this.#catchUp(timeoutOf(context));",
      replace: "",
    },
    {
      id: "AU11",
      title: "an exposed port is open in a cluster that has never had a user",
      find: '!== "cluster") && !isExposed(context)',
      replace: '!== "cluster")',
    },
    {
      id: "AU12",
      title: "an exposed port stays open when authentication is disabled again",
      find: "isExposed(context) ? PORT_CLOSED : null",
      replace: "isExposed(context) && !authority.state.isAvailable ? PORT_CLOSED : null",
    },
  ]),
  ...bugsIn("packages/quorate/src/api/auth/guarded-stream.ts", STALE_MEMBER, [
    {
      id: "AU13",
      title: "a closed port passes the requests of a watch stream on",
      find: "!refusesInStream || admission.isClosedTo(context)",
      replace: "!refusesInStream",
    },
  ]),
  ...bugsIn("packages/quorate/src/api/store-access.ts", STALE_MEMBER, [
    {
      id: "AU07",
      title: "a read is not checked against the state that it reads",
      find: "recheck(machine.auth, context);",
      replace: "if (context.recheck === undefined) recheck(machine.auth, context);",
    },
  ]),
  ...bugsIn("packages/quorate/src/api/watch/watch-permit.ts", INDIRECT, [
    {
      id: "AU08",
      title: "a change to a role does not make a watcher check its permission",
      find: "state.generation === this.#allowedIn",
      replace: "this.#allowedIn > 0",
      caughtBy: { file: INDIRECT, test: "a revocation cancels" },
    },
  ]),
  ...bugsIn("packages/quorate/src/api/store-access.ts", INDIRECT, [
    {
      id: "AU09",
      title: "a long read outlasts its permission",
      find: "recheck(backend.authority.state, context);",
      replace: "",
      caughtBy: { file: INDIRECT, test: "returns nothing that was written after" },
    },
  ]),
  ...bugsIn("packages/quorate/src/api/auth/service.ts", CLUSTER, [
    {
      id: "AU10",
      title: "a member forgets the latest change to users or roles when it restarts without a leader",
      find: "await recordCommitted(backend, context);",
      replace: 'if (change.kind === "disable") await recordCommitted(backend, context);',
      caughtBy: { file: CLUSTER, test: "restarts without a leader" },
    },
  ]),
];
