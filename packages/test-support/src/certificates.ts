/** Throwaway certificate authorities that openssl generates while a test runs, so that no private key is committed. */
import { execFileSync } from "node:child_process";
import { copyFileSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

export interface Certificate {
  readonly certFile: string;
  readonly keyFile: string;
  readonly trustedCaFile: string;
}

export interface CertificateOptions {
  /** Subject alternative names in openssl's syntax, or null for none. Default: localhost and 127.0.0.1. */
  readonly names?: string | null;
  /** Issues a certificate that has already expired. */
  readonly isExpired?: boolean;
  /** Null omits the extension, which allows every usage. */
  readonly extendedKeyUsage?: string | null;
}

const THIS_MACHINE = "IP:127.0.0.1,DNS:localhost";
const NEW_KEY = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"];

/** Tests that need certificates must be skipped if this is false. */
export const hasOpenssl = ((): boolean => {
  try {
    openssl("version");
    return true;
  } catch {
    return false;
  }
})();

function openssl(...words: readonly string[]): void {
  execFileSync("openssl", words, { stdio: ["ignore", "ignore", "pipe"] });
}

/** A temporary folder for certificates. Call `remove` when the tests have finished. */
export class CertificateFolder {
  readonly path = mkdtempSync(join(tmpdir(), "quorate-certificates-"));

  authority(name: string): Authority {
    return new Authority(this.path, name);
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
  readonly #name: string;

  /** `above` is the CA that signs this one. Without it, this is a root CA. */
  constructor(folder: string, name: string, above?: Authority) {
    this.#folder = folder;
    this.#name = name;
    this.certFile = join(folder, `${name}.crt`);
    const files = ["-keyout", this.#keyFile, "-out", this.certFile];
    const signer = above === undefined ? [] : ["-CA", above.certFile, "-CAkey", above.#keyFile];
    openssl("req", "-x509", ...signer, ...NEW_KEY, "-subj", `/CN=${name}`, "-days", "1", ...files);
  }

  get #keyFile(): string {
    return join(this.#folder, `${this.#name}.key`);
  }

  /** Creates an intermediate CA. */
  below(name: string): Authority {
    return new Authority(this.#folder, name, this);
  }

  issue(
    name: string,
    { names = THIS_MACHINE, isExpired = false, extendedKeyUsage = "serverAuth,clientAuth" }: CertificateOptions = {},
  ): Certificate {
    const file = (ending: string): string => join(this.#folder, `${name}.${ending}`);
    const extensions = [
      "basicConstraints=critical,CA:FALSE",
      ...(names === null ? [] : [`subjectAltName=${names}`]),
      ...(extendedKeyUsage === null ? [] : [`extendedKeyUsage=${extendedKeyUsage}`]),
    ];
    writeFileSync(file("ext"), `${extensions.join("\n")}\n`);
    openssl("req", "-new", ...NEW_KEY, "-subj", `/CN=${name}`, "-keyout", file("key"), "-out", file("csr"));
    const signed = ["-CA", this.certFile, "-CAkey", this.#keyFile, "-CAcreateserial"];
    const days = isExpired ? "-1" : "1";
    openssl("x509", "-req", "-in", file("csr"), ...signed, "-extfile", file("ext"), "-days", days, "-out", file("crt"));
    return { certFile: file("crt"), keyFile: file("key"), trustedCaFile: this.certFile };
  }
}

/** Replaces a file atomically, as certificate renewal tools do. */
export function replaceFile(old: string, by: string): void {
  copyFileSync(by, `${old}.new`);
  renameSync(`${old}.new`, old);
}
