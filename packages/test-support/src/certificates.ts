/** Throw-away authorities for tests, made by openssl when the test runs: their keys are worth nothing, and are never in the repository. */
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
  /** As openssl writes them; null: none. Default: this machine, by name and by address. */
  readonly names?: string | null;
  /** Its time is over. */
  readonly isExpired?: boolean;
  /** Null: it is not limited to any. */
  readonly extendedKeyUsage?: string | null;
}

const THIS_MACHINE = "IP:127.0.0.1,DNS:localhost";
const NEW_KEY = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"];

/** False: tests that need certificates have to be skipped. */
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

/** A folder for certificates; `remove` it when the tests have ended. */
export class CertificateFolder {
  readonly path = mkdtempSync(join(tmpdir(), "quorate-certificates-"));

  authority(name: string): Authority {
    return new Authority(this.path, name);
  }

  /** One file with what these hold, in this order. */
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

  /** `above`: the authority that this one comes from. Default: none. */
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

  /** An authority that this one vouches for. */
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

/** Puts another file in the place of one, as a tool that renews certificates does: the old one or the new, never half of it. */
export function replaceFile(old: string, by: string): void {
  copyFileSync(by, `${old}.new`);
  renameSync(`${old}.new`, old);
}
