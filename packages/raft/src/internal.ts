/**
 * @quorate/raft/internal: what the `quorate` package needs besides the public API. The two packages are released together, so this
 * entry point can change in any release.
 */
export { matchAcrossCopies } from "./core/error-identity.js";
export { isRecord, nearestName } from "./core/option-names.js";
export { defaultCodec } from "./machine/values/codec.js";
export { describeCommands } from "./machine/versioned/describe-entry.js";
export { AS_IS_FILE, checkClusterBackup, isConsistentBackup, publishFile, sampleData } from "./offline.js";
// The main entry point also loads `defineMachine`, which a server does not need.
export { openRaftNode } from "./open.js";
export { MAX_CONTROL_CONNECTIONS } from "./platform/control/control-socket.js";
export {
  CONTROL_SOCKET,
  type ControlReply,
  type ControlRequest,
  type Description,
  dataOfError,
  type ErrorData,
  type GroupsFailed,
  type ListedGroup,
  type MembershipMethod,
  type NodeMethods,
  type ShownGroup,
  type ShownStuck,
  type SocketMethods,
} from "./platform/control/protocol.js";
export { ControlCall, callNode } from "./platform/control/service.js";
export { dialAt, type LocalListener, listenAt } from "./platform/control/socket-file.js";
export { isDirectoryLocked, lockDirectory } from "./platform/disk/directory-lock.js";
export { locateFile } from "./platform/disk/disk.js";
export { checkLeaderless, finishRecovery, planRecoveryInPlace, prepareRecovery } from "./platform/disk/in-place.js";
export { checkBackupTarget } from "./platform/disk/paths.js";
export { describeEvent, type EventLine, roleWord } from "./platform/log/event-lines.js";
export { EventLog } from "./platform/log/event-log.js";
export { emitWarning, WARNING_NAME } from "./platform/log/process-warning.js";
export { RepeatedWarnings } from "./platform/log/repeated-warnings.js";
export { WarningLimiter } from "./platform/log/warning-limiter.js";
export { bound, capture, detached, emptyContextReady, isOwnScope } from "./platform/process/async-context.js";
export { timersStayFrozen, waitInRealTime } from "./platform/process/fake-timers.js";
export { freeBuffer } from "./platform/process/free-buffer.js";
export { startWorker } from "./platform/process/start-worker.js";
export { TIME } from "./platform/process/time-option.js";
export { isLocalhost, isLoopback, listenOptions } from "./platform/tcp/address.js";
export { rotatingLookup } from "./platform/tcp/dial.js";
export { isLoopbackByName } from "./platform/tcp/loopback-name.js";
export { NO_CERTIFICATE, TlsAcceptor } from "./platform/tls/acceptor.js";
export { REPEATS_VERIFICATION } from "./platform/tls/chain.js";
export { TlsCredentials } from "./platform/tls/credentials.js";
export { decodeAll, fieldsOf, Tag } from "./platform/tls/der.js";
export { NO_TLS, tlsErrorText, UNTRUSTED } from "./platform/tls/error-texts.js";
export { TLS_FIRST_BYTE } from "./platform/tls/handshakes.js";
export { normalizedPem } from "./platform/tls/pem.js";
export { otherNames, serverIdentity } from "./platform/tls/server-identity.js";
export { whenCaWithdrawn } from "./platform/tls/withdrawal.js";
export { openReplica, validateReplicaOptions } from "./replica.js";
export { formatAddress, type HostAndPort, isLoopbackHost, parseAddress } from "./runtime/api/address.js";
export { WITHOUT_COMMITS } from "./runtime/api/event-stream.js";
export {
  checkOptionNames,
  conflictingOptions,
  invalid,
  invalidOption,
  invalidValue,
  shown,
  shownPath,
} from "./runtime/api/given-options.js";
export { interruptible } from "./runtime/api/interruptible.js";
export { parseCluster, readMemberOptions } from "./runtime/api/member-options.js";
export { optionsOf, URGENT_CALLER } from "./runtime/api/node-call-options.js";
export type { Founder } from "./runtime/api/node-options.js";
export {
  asNumber,
  BOOLEAN,
  checkedLater,
  FUNCTION,
  notNull,
  numberFrom,
  type OptionRule,
  type OptionRules,
  oneOf,
  orInfinity,
  readOption,
  readOptions,
  SIGNAL,
  STRING,
  SWITCH,
  wholeFrom,
  withMethods,
} from "./runtime/api/option-rules.js";
export { checkAddress, checkName, checkTlsPolicy, NUMERIC_OPTIONS } from "./runtime/api/options.js";
export { isEveryAddress } from "./runtime/api/reachable-address.js";
export { checkSecret, PEER_AUTO_TLS_KEY } from "./runtime/api/secret.js";
export { type ErrorSubject, type OptionNamer, StructuredError, type Wording } from "./runtime/api/structured-error.js";
export { isUnset, unsetOption } from "./runtime/api/unset-security.js";
export { clusterIdOf, hexadecimal } from "./runtime/cluster-id.js";
export { hazardsOf, reclaimSpace } from "./runtime/facade/node-api.js";
export { IF_QUORUM_LOST, notExecuted } from "./runtime/group/outcomes.js";
export { decodeSessionEntry } from "./runtime/group/session-table/request.js";
export { type BackupHead, BackupReader } from "./runtime/group/snapshots/backup-file.js";
export { worstOf } from "./runtime/log/finding.js";
export { incarnationText } from "./runtime/member-id.js";
export type { ServerStatus } from "./runtime/offline/in-place-decisions.js";
export { overriding } from "./runtime/overriding.js";
export { DiskError } from "./runtime/ports.js";
export { logLine, printable } from "./runtime/printable.js";
export { BLOCK_PATH } from "./runtime/process/block.js";
export { awaitsFounders } from "./runtime/process/imported.js";
export { exposition, Histogram, type Labels, type Metric } from "./runtime/prometheus.js";
