/** @quorate/raft/tls: internal helpers, kept for programs that import them from here. A node needs only the `tls` option. */

export { listenOptions } from "../tcp/address.js";
export { isLoopbackByName } from "../tcp/loopback-name.js";
export { WarningLimiter } from "../tcp/warnings.js";
export { type Accepted, NO_CERTIFICATE, TlsAcceptor } from "./acceptor.js";
export { TlsCredentials } from "./credentials.js";
export { NO_TLS, tlsErrorText, UNTRUSTED } from "./error-texts.js";
export type { FileOption, TlsFiles } from "./files.js";
export { TLS_FIRST_BYTE } from "./handshakes.js";
export { textOf } from "./pem.js";
export { checkServerName } from "./server-identity.js";
