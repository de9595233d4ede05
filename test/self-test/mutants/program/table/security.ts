/** Authentication, access control and erasure. */
import { bugsIn, type Mutant } from "../mutant.js";

export const SECURITY: readonly Mutant[] = [
  // No request does more than its user's roles allow, on any member and at any moment.
  ...bugsIn("packages/quorate/src/store/auth/admission.ts", "store/auth", [
    {
      id: "AU01",
      title: "a command without an identity is applied unchecked",
      find: "auth.enabled ? check(",
      replace: "auth.enabled && identity !== ANONYMOUS ? check(",
    },
  ]),
  ...bugsIn("packages/quorate/src/store/auth/key-ranges.ts", "store/auth", [
    {
      id: "AU02",
      title: "a range is allowed if its start is",
      find: "while (from < high)",
      replace: "while (from < low && from < high)",
    },
  ]),
  ...bugsIn("packages/quorate/src/store/auth/access.ts", "server/auth/indirect", [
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
  ...bugsIn("packages/quorate/src/api/auth/admission.ts", "server/auth/stale-member", [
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
  ]),
  ...bugsIn("packages/quorate/src/api/store-access.ts", "server/auth/stale-member", [
    {
      id: "AU07",
      title: "a read is not checked against the state that it reads",
      find: "recheck(machine.auth, context);",
      replace: "if (context.recheck === undefined) recheck(machine.auth, context);",
    },
    {
      id: "AU09",
      title: "a long read outlasts its permission",
      find: "recheck(backend.authority.state, context);",
      replace: "",
      caughtBy: { file: "server/auth/indirect", test: "returns nothing that was written after" },
    },
  ]),
  ...bugsIn("packages/quorate/src/api/watch/watch-permit.ts", { file: "server/auth/indirect", test: "a revocation cancels" }, [
    {
      id: "AU08",
      title: "a change to a role does not make a watcher check its permission",
      find: "state.generation === this.#allowedIn",
      replace: "this.#allowedIn > 0",
    },
  ]),
  ...bugsIn("packages/quorate/src/store/etcd-snapshot/import.ts", "store/etcd-snapshot/convert", [
    {
      id: "MG06",
      title: "imported data is served without authentication",
      find: "this.machine.importAuth(auth)",
      replace: "this.machine.importAuth({ ...auth, enabled: false })",
    },
  ]),
  ...bugsIn("packages/quorate/src/server/console/holders.ts", "server/console/auth", [
    {
      id: "LG04",
      title: "the console lists a lease that has a key which the user may not read",
      find: "isVisible = false;",
      replace: "",
    },
  ]),
  ...bugsIn("packages/quorate/src/server/gateway/context.ts", "server/gateway/guard", [
    {
      id: "GW03",
      title: "a client certificate identifies a user of the gateway",
      find: "{ ...caller, certificateName: null }",
      replace: "caller",
    },
  ]),

  // A connection is accepted only with a valid certificate or proof of the secret.
  ...bugsIn("packages/raft/src/platform/tls/peer-secret.ts", "platform/secret", [
    {
      id: "PS01",
      title: "the same key is derived from every secret",
      find: 'hkdfSync("sha256", secret, ""',
      replace: 'hkdfSync("sha256", secret.slice(0, 0), ""',
    },
    {
      id: "PS02",
      title: "a dialer accepts a certificate instead of proof of the secret",
      find: "rejectUnauthorized: true,",
      replace: "rejectUnauthorized: false,",
    },
  ]),
  ...bugsIn("packages/raft/src/platform/tcp/exposure.ts", "platform/exposure", [
    {
      id: "PS03",
      title: "optional TLS counts as authentication",
      find: "tls.optional !== true",
      replace: "true",
    },
  ]),
  ...bugsIn("packages/raft/src/platform/tcp/listener.ts", "platform/loopback-name", [
    {
      id: "PS06",
      title: "a name for loopback opens other addresses without credentials",
      find: "if (isConfined)",
      replace: "if (false)",
    },
  ]),
  ...bugsIn("packages/raft/src/platform/tls/files.ts", "platform/tls-certificates", [
    {
      id: "TL02",
      title: "the peer port admits a client-only certificate",
      find: "uses.includes(Usage.serverAuth) && uses",
      replace: "uses",
    },
  ]),
  ...bugsIn("packages/raft/src/platform/tls/chain.ts", "platform/tls-certificates", [
    {
      id: "TL05",
      title: "a certificate's signature is not verified",
      find: "|| certificate.verify(issuer.publicKey)",
      replace: "|| true",
    },
    {
      id: "TL06",
      title: "an expired CA is trusted",
      find: ": validityFault(issuer, now);",
      replace: ": null;",
    },
    {
      id: "TL07",
      title: "a certificate that is not a CA may issue others",
      find: "return pathLength <= maxPathLength;",
      replace: "return pathLength <= Math.abs(maxPathLength);",
    },
  ]),
  ...bugsIn("packages/raft/src/platform/tls/server-identity.ts", "platform/tls-certificates", [
    {
      id: "TL12",
      title: "NODE_TLS_REJECT_UNAUTHORIZED disables the checks",
      find: "rejectUnauthorized: true,",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/platform/tls/resumption.ts", "platform/tls-resumption", [
    {
      id: "TL13",
      title: "a refused caller is admitted when it resumes its session",
      find: 'if (handshake === "resumed" && !isKnown) return false;',
      replace: "",
    },
  ]),
  ...bugsIn("packages/quorate/src/server/tls/guard.ts", "cli/etcd/listeners", [
    {
      id: "ET02",
      title: "an https address accepts plaintext",
      find: "guardFor(accepts.plaintext)",
      replace: "guardFor(accepts.tls)",
    },
  ]),
  ...bugsIn("packages/quorate/src/server/tls/revocation.ts", "cli/etcd/listeners", [
    {
      id: "ET04",
      title: "a certificate revocation list is not reloaded after it changes",
      find: "if (version === this.#version) return;",
      replace: 'if (this.#version !== "") return;',
    },
  ]),

  // Other web sites and other local users cannot reach the console, the gateway or a local socket.
  ...bugsIn("packages/quorate/src/server/http/host-check.ts", "server/console/guards", [
    {
      id: "WC01",
      title: "any host name that starts with localhost is accepted",
      find: "isLocalhost(host)",
      replace: 'host.startsWith("localhost")',
    },
  ]),
  ...bugsIn("packages/quorate/src/server/console/guard.ts", "server/console/guards", [
    {
      id: "WC02",
      title: "a foreign Origin is accepted unless Sec-Fetch-Site confirms it",
      find: '!isOwn || site !== "same-origin"',
      replace: '!isOwn && site !== "same-origin"',
    },
  ]),
  ...bugsIn("packages/quorate/src/server/console/console.ts", "server/console/guards", [
    {
      id: "WC03",
      title: "a read-only console serves backups",
      find: 'guarded(apiRoute("backup",',
      replace: '(apiRoute("backup",',
    },
  ]),
  ...bugsIn("packages/quorate/src/server/gateway/guard.ts", "server/gateway/guard", [
    {
      id: "GW01",
      title: "a page may call the gateway after DNS rebinding",
      find: "origin !== undefined && allowed.has(origin)",
      replace: 'origin !== undefined && (allowed.has(origin) || origin.endsWith(String(headers["host"])))',
    },
  ]),
  ...bugsIn(
    "packages/quorate/src/embedded/local-socket.ts",
    { file: "embedded/placements", test: "keeps its sockets from other users" },
    [
      {
        id: "EM04",
        title: "other users can reach the local sockets",
        find: "chmodSync(folder, 0o700);",
        replace: "chmodSync(folder, 0o755);",
      },
    ],
  ),
  ...bugsIn("packages/raft/src/platform/control/socket-file.ts", "platform/control-socket", [
    {
      id: "EM06",
      title: "other users can reach the local socket of a node",
      find: "0o600",
      replace: "0o666",
    },
  ]),
  ...bugsIn("packages/quorate/src/cli/console/run.ts", { file: "cli/console", test: "needs its link" }, [
    {
      id: "OC05",
      title: "the attached console accepts any secret",
      find: "timingSafeEqual(given, Buffer.from(prefix))",
      replace: "timingSafeEqual(given, given)",
    },
  ]),

  // Input cannot reach a built-in prototype, or a file outside its directory.
  ...bugsIn("packages/raft/src/machine/drafts/inherited.ts", "machine/define-machine", [
    {
      id: "TM05",
      title: "a caller-supplied key exposes a built-in method to modification",
      find: "return readOnlyMethods.get(value);",
      replace: "return value;",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/values/state-tree.ts", "machine/binary-changes", [
    {
      id: "PT20",
      title: "a malformed path leads to a built-in prototype",
      find: "lookUp(kind, target, key);",
      replace: 'kind === "object" ? (Reflect.get(target, key as string) as unknown) : lookUp(kind, target, key);',
    },
  ]),
  ...bugsIn(
    "packages/raft/src/runtime/host/backups/manifest.ts",
    { file: "runtime/host/cluster-backup", test: "before anything changes" },
    [
      {
        id: "BU15",
        title: "a manifest can name a file outside its directory",
        find: "GROUP_FILE.test(file)",
        replace: 'file !== ""',
      },
    ],
  ),

  // A purge leaves no superseded data on any member.
  ...bugsIn("packages/raft/src/runtime/log/spare-segment.ts", { file: "runtime/host/purge", test: "waits to be recycled" }, [
    {
      id: "PU04",
      title: "a purge leaves the recycled segment",
      find: "yield* remove(this.#disk, RECYCLED_PATH);",
      replace: "",
    },
  ]),
  ...bugsIn(
    "packages/raft/src/runtime/log/log-purge.ts",
    { file: "runtime/host/purge", test: "has moved to the end of the log" },
    [
      {
        id: "PU05",
        title: "superseded entries escape into a segment after the seal",
        find: "groups.rewrittenIn > sealed ? yield* this.#endSegment() : sealed",
        replace: "sealed",
      },
    ],
  ),
  ...bugsIn("packages/raft/src/runtime/process/purge/scrub.ts", { file: "runtime/host/purge", test: "a lagging replica" }, [
    {
      id: "PU07",
      title: "a purge does not wait for a lagging replica",
      find: "if (catchesUp && !(yield* catchUp(node)))",
      replace: "if (false)",
    },
  ]),
];
