/**
 * @quorate/raft/tls: reloadable certificates, and TLS negotiation on sockets that were already accepted. The `quorate` server and
 * client use this module. To enable TLS on a node, you only need the `tls` option of `openRaftNode`.
 */

export { listenOptions } from "../tcp-address.js";
export { isLoopbackByName } from "../tcp-loopback-name.js";
export { WarningLimiter } from "../tcp-warnings.js";
export { type Accepted, NO_CERTIFICATE, TlsAcceptor } from "./acceptor.js";
export { TlsCredentials } from "./credentials.js";
export { checkServerName, NO_TLS, tlsErrorText, UNTRUSTED } from "./error-texts.js";
export type { FileOption, TlsFiles } from "./files.js";
export { TLS_FIRST_BYTE } from "./handshakes.js";
export { textOf } from "./pem.js";
