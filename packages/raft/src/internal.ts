/**
 * @quorate/raft/internal: what the `quorate` package needs besides the public API. The two packages are released together, so this
 * entry point can change in any release. Every command of the CLI loads it, so whatever needs a node's code is in internal-node.ts.
 */
export { matchAcrossCopies } from "./core/error-identity.js";
export { isRecord, nearestName } from "./core/option-names.js";
export {
  CONTROL_SOCKET,
  type ControlReply,
  type ControlRequest,
  type Description,
  dataOfError,
  type ErrorData,
  type GroupsFailed,
  type ListedGroup,
  MAX_CONTROL_CONNECTIONS,
  type MembershipMethod,
  type NodeMethods,
  type ShownGroup,
  type ShownStuck,
  type SocketMethods,
} from "./platform/control/protocol.js";
export { ControlCall, callNode } from "./platform/control/service.js";
export { dialAt, type LocalListener, listenAt } from "./platform/control/socket-file.js";
export { isDirectoryLocked, lockDirectory } from "./platform/disk/directory-lock.js";
export { emitWarning, WARNING_NAME } from "./platform/log/process-warning.js";
export { RepeatedWarnings } from "./platform/log/repeated-warnings.js";
export { roleWord } from "./platform/log/role-word.js";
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
export { formatAddress, type HostAndPort, isLoopbackHost, parseAddress } from "./runtime/api/address.js";
export { RaftError } from "./runtime/api/errors.js";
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
export { IF_QUORUM_LOST, notExecuted } from "./runtime/group/outcomes.js";
export { incarnationText } from "./runtime/member-id.js";
export { overriding } from "./runtime/overriding.js";
export { DiskError } from "./runtime/ports.js";
export { logLine, printable } from "./runtime/printable.js";
export { exposition, Histogram, type Labels, type Metric } from "./runtime/prometheus.js";
