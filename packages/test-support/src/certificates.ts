/** Throwaway certificate authorities that are generated while a test runs, so that no private key is committed. */
import { spawnSync } from "node:child_process";
import { generateKeyPairSync } from "node:crypto";
import { copyFileSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type CertificateOptions, certify, type Subject } from "./x509.js";

export interface Certificate {
  readonly certFile: string;
  readonly keyFile: string;
  readonly trustedCaFile: string;
}

/** For tests that run the openssl command itself. Prints the reason if they must be skipped. */
export function hasOpenssl(): boolean {
  const { status, stdout } = spawnSync("openssl", ["version"], { encoding: "utf8" });
  if (status === 0 && Number(/^OpenSSL (\d+)/.exec(stdout)?.[1]) >= 3) return true;
  console.log(`OpenSSL 3 or newer is not installed${status === 0 ? `, only ${stdout.trim()}` : ""}`);
  return false;
}

/** Generates a key, and saves it as `<name>.key`. */
function newSubject(folder: string, name: string, options: CertificateOptions): Subject {
  const { key = "P-256", commonName, nameType = "utf8String" } = options;
  const { privateKey } =
    key === "RSA" ? generateKeyPairSync("rsa", { modulusLength: 2048 }) : generateKeyPairSync("ec", { namedCurve: key });
  writeFileSync(join(folder, `${name}.key`), privateKey.export({ type: "pkcs8", format: "pem" }), { mode: 0o600 });
  return { name: commonName ?? name, nameType, privateKey };
}

/** A temporary folder for certificates. Call `remove` when the tests have finished. */
export class CertificateFolder {
  readonly path = mkdtempSync(join(tmpdir(), "quorate-certificates-"));

  authority(name: string, options: CertificateOptions = {}): Authority {
    return new Authority(this.path, name, undefined, options);
  }

  /** Concatenates the files into a new one, and returns its path. */
  join(name: string, ...files: readonly string[]): string {
    const path = join(this.path, name);
    writeFileSync(path, files.map((file) => readFileSync(file, "utf8")).join(""));
    return path;
  }

  remove(): void {
    rmSync(this.path, { recursive: true, force: true });
  }
}

export class Authority {
  readonly certFile: string;
  readonly #folder: string;
  readonly #subject: Subject;
  readonly #issuer: Subject;

  /** `above` is the CA that signs this one. Without it, this is a root CA. */
  constructor(folder: string, name: string, above?: Authority, options: CertificateOptions = {}) {
    this.#folder = folder;
    this.#subject = newSubject(folder, name, options);
    this.#issuer = (above ?? this).#subject;
    this.certFile = this.reissue(name, options).certFile;
  }

  /** Writes another certificate for this CA's name and key. */
  reissue(name: string, options: CertificateOptions = {}): { readonly certFile: string } {
    const certFile = join(this.#folder, `${name}.crt`);
    writeFileSync(
      certFile,
      certify(this.#subject, this.#issuer, { isCa: true, names: null, extendedKeyUsage: null, ...options }),
    );
    return { certFile };
  }

  /** Creates an intermediate CA. */
  below(name: string, options: CertificateOptions = {}): Authority {
    return new Authority(this.#folder, name, this, options);
  }

  issue(name: string, options: CertificateOptions = {}): Certificate {
    const file = (ending: string): string => join(this.#folder, `${name}.${ending}`);
    const subject = newSubject(this.#folder, name, options);
    writeFileSync(file("crt"), certify(subject, this.#subject, options));
    return { certFile: file("crt"), keyFile: file("key"), trustedCaFile: this.certFile };
  }
}

/** Replaces a file atomically, as certificate renewal tools do. */
export function replaceFile(old: string, by: string): void {
  copyFileSync(by, `${old}.new`);
  renameSync(`${old}.new`, old);
}
