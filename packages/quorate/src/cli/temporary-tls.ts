/**
 * Generates a CA and one certificate for all nodes of `quorate dev --tls`. It uses openssl, because Node.js cannot sign
 * certificates. The CA's private key is deleted immediately, so that no other certificate can be issued with it.
 */
import { spawnSync } from "node:child_process";
import { generateKeyPairSync, randomBytes } from "node:crypto";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { CommandFailure } from "./failure.js";

export interface TemporaryTlsFiles {
  readonly authority: string;
  readonly certificate: string;
  readonly key: string;
}

/** A configuration of our own, because the system's may be missing or different. */
const CONFIGURATION = `[req]
distinguished_name = name
[name]
[authority]
basicConstraints = critical, CA:TRUE
keyUsage = critical, keyCertSign
subjectKeyIdentifier = hash
[node]
basicConstraints = critical, CA:FALSE
extendedKeyUsage = serverAuth, clientAuth
subjectAltName = IP:127.0.0.1, IP:::1, DNS:localhost
`;
const DAYS = "365";

export function temporaryTlsFiles(directory: string): TemporaryTlsFiles {
  const file = (name: string): string => join(directory, "tls", name);
  return { authority: file("ca.crt"), certificate: file("node.crt"), key: file("node.key") };
}

export function makeTemporaryTlsFiles(directory: string): void {
  const { authority, certificate, key } = temporaryTlsFiles(directory);
  const folder = join(directory, "tls");
  mkdirSync(folder, { recursive: true });
  const [configuration, authorityKey, request] = ["openssl.cnf", "ca.key", "node.csr"].map((name) => join(folder, name)) as [
    string,
    string,
    string,
  ];
  try {
    writeFileSync(configuration, CONFIGURATION);
    writeKey(authorityKey);
    writeKey(key);
    const by = ["-config", configuration, "-new"];
    openssl(
      "req",
      ...by,
      "-x509",
      "-extensions",
      "authority",
      "-subj",
      "/CN=quorate dev",
      "-days",
      DAYS,
      "-key",
      authorityKey,
      "-out",
      authority,
    );
    openssl("req", ...by, "-subj", "/CN=node", "-key", key, "-out", request);
    const signer = ["-CA", authority, "-CAkey", authorityKey, "-set_serial", `0x${randomBytes(8).toString("hex")}`];
    const extensions = ["-extfile", configuration, "-extensions", "node"];
    openssl("x509", "-req", "-in", request, ...signer, ...extensions, "-days", DAYS, "-out", certificate);
  } finally {
    for (const file of [configuration, authorityKey, request]) rmSync(file, { force: true });
  }
}

function writeKey(file: string): void {
  const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  rmSync(file, { force: true });
  writeFileSync(file, privateKey.export({ type: "pkcs8", format: "pem" }), { mode: 0o600 });
}

function openssl(...words: readonly string[]): void {
  const { error, status, stderr } = spawnSync("openssl", words, { encoding: "utf8", stdio: ["ignore", "ignore", "pipe"] });
  if (error !== undefined && "code" in error && error.code === "ENOENT")
    throw new CommandFailure("--tls needs openssl to generate certificates, but it is not installed: install it, or omit --tls");
  if (status !== 0) throw new CommandFailure(`openssl could not generate a certificate: ${stderr.trim() || String(error)}`);
}
