/**
 * Reloads a certificate, its key and the trusted CAs, whose files can be replaced at any time and in any order. New files take
 * effect only once they form a consistent set.
 */
import type { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { RaftError } from "../../runtime/api/errors.js";
import {
  checkTlsFiles,
  FILE_OPTIONS,
  type FileOption,
  invalidFile,
  materialOf,
  type RestrictedTlsFiles,
  type TlsMaterial,
  type TlsTexts,
} from "./files.js";
import { ClientAuthorities } from "./shared-ca.js";
import { expiringSoon, type Fault, faultsOf, type Remark } from "./validity.js";

export interface CredentialsOptions {
  /** The name of the option that holds the files, for error messages. Default "tls". */
  readonly field?: string;
  /** Files that are required. */
  readonly needed?: readonly FileOption[];
  /** Whether the certificate belongs to a member, and so must be valid for both server and client authentication. */
  readonly isMember?: boolean;
  /** For a member: the CA file of its client port. See shared-ca.ts. */
  readonly clientCaFile?: string | undefined;
  /** The host name or IP address that others use to reach this side, which the certificate should list. */
  readonly host?: string;
  /** How long the files may be inconsistent before a warning is emitted. Default 10,000. */
  readonly patienceMs?: number;
}

const PURPOSES: Readonly<Record<FileOption, string>> = { certFile: "certificate", keyFile: "key", trustedCaFile: "CA" };
const POLL_INTERVAL_MS = 1000;
/** Warnings are repeated daily, because a certificate may expire weeks later, while logs are often kept only for days. */
const REPEAT_AFTER_MS = 86_400_000;

/** A certificate, its key and the trusted certificate authorities (CAs), reloaded when their files change. */
export class TlsCredentials {
  readonly #files: RestrictedTlsFiles;
  readonly #options: CredentialsOptions & { readonly field: string; readonly isMember: boolean; readonly patienceMs: number };
  readonly #clients: ClientAuthorities | null;
  #material: TlsMaterial;
  /** The content of the files in use. */
  #used: string;
  #refreshing: Promise<string | null> | null = null;
  #brokenSince: number | null = null;
  /** The last warning and its time, to repeat it once a day. */
  #lastWarning: string | null = null;
  #warnedAt = 0;

  /** Reads the files. If one is invalid, throws a RaftError (`invalidArgument`) that names the file and the problem. */
  constructor(files: RestrictedTlsFiles, options: CredentialsOptions = {}) {
    this.#options = { field: "tls", isMember: false, patienceMs: 10_000, ...options };
    const { field, isMember, needed = [], clientCaFile } = this.#options;
    checkTlsFiles(field, files, needed);
    this.#files = files;
    this.#clients = clientCaFile === undefined ? null : new ClientAuthorities(clientCaFile);
    const read = (option: FileOption): string | null => {
      const file = files[option];
      if (file === undefined) return null;
      try {
        return readFileSync(file, "utf8");
      } catch (error) {
        throw this.#unreadable(option, error);
      }
    };
    const texts = { certFile: read("certFile"), keyFile: read("keyFile"), trustedCaFile: read("trustedCaFile") };
    this.#material = materialOf(field, files, texts, isMember, this.#clients);
    this.#used = JSON.stringify(texts);
  }

  /** The TLS options for the latest consistent set of files. Each reload produces a new object. */
  get options(): TlsMaterial["options"] {
    return this.#material.options;
  }

  /** The CAs in `options`. Empty if the runtime's default CAs apply. */
  get authorities(): readonly X509Certificate[] {
    return this.#material.authorities;
  }

  /** The reason to reject the other side's verified certificate, or null. */
  objectionTo(certificate: X509Certificate): string | null {
    const judge = this.#files.policy?.judge;
    if (judge === undefined && this.#clients === null) return null;
    const chain = [certificate];
    for (let issuer = certificate.issuerCertificate; issuer !== undefined; issuer = issuer.issuerCertificate) {
      if (chain.includes(issuer)) break;
      chain.push(issuer);
    }
    const objection = this.#clients?.objectionTo(chain, this.authorities) ?? null;
    if (objection !== null) return `its certificate ${objection}`;
    return judge === undefined ? null : judge(chain.map(({ raw }) => raw));
  }

  /** Reloads the files if they have changed. Resolves with a warning for the operator, or null. */
  reloadIfChanged(): Promise<string | null> {
    this.#refreshing ??= this.#refresh().finally(() => {
      this.#refreshing = null;
    });
    return this.#refreshing;
  }

  /** Checks the files every second until the returned function is called. */
  watch(warn: (message: string) => void): () => void {
    const timer = setInterval(() => {
      void this.reloadIfChanged().then((message) => {
        if (message !== null) warn(message);
      });
    }, POLL_INTERVAL_MS).unref();
    return () => clearInterval(timer);
  }

  async #refresh(): Promise<string | null> {
    const { field, host, isMember, patienceMs } = this.#options;
    try {
      const texts = await this.#read();
      const held = JSON.stringify(texts);
      if (held !== this.#used) {
        this.#material = this.#checkNoWorse(materialOf(field, this.#files, texts, isMember, this.#clients));
        this.#used = held;
      }
      this.#brokenSince = null;
      const remark = faultsOf(this.#material, host)[0] ?? expiringSoon(this.#material);
      return this.#warn(remark === null ? null : this.#warningOf(this.#errorOf(remark)));
    } catch (error) {
      const now = performance.now();
      this.#brokenSince ??= now;
      if (now - this.#brokenSince < patienceMs) return null;
      return this.#warn(`${this.#warningOf(error as Error)}; the previous certificates stay in use until the files are fixed`);
    }
  }

  /**
   * Throws if the new files have a fault that the current ones do not, such as an expired certificate or another node's
   * certificate.
   */
  #checkNoWorse(next: TlsMaterial): TlsMaterial {
    const before = faultsOf(this.#material, this.#options.host);
    const isNew = ({ kind }: Fault): boolean => !before.some((fault) => fault.kind === kind);
    const worse = faultsOf(next, this.#options.host).find(isNew);
    if (worse !== undefined) throw this.#errorOf(worse);
    return next;
  }

  #errorOf({ option, clause }: Remark): Error {
    return invalidFile(this.#options.field, this.#files, option, clause);
  }

  /** A warning is plain text, which no entry point can reword. So it names a file by its purpose, and not by its option. */
  #warningOf(error: Error): string {
    const { field, isMember } = this.#options;
    const file = FILE_OPTIONS.find((option) => error instanceof RaftError && error.option === `${field}.${option}`);
    if (file === undefined) return error.message;
    return (error as RaftError).messageWith(() => `the ${isMember ? "peer " : ""}${PURPOSES[file]} file`);
  }

  async #read(): Promise<TlsTexts> {
    const texts: Record<FileOption, string | null> = { certFile: null, keyFile: null, trustedCaFile: null };
    for (const option of FILE_OPTIONS) {
      const file = this.#files[option];
      if (file === undefined) continue;
      texts[option] = await readFile(file, "utf8").catch((error: unknown) => {
        throw this.#unreadable(option, error);
      });
    }
    return texts;
  }

  #unreadable(option: FileOption, error: unknown): Error {
    const { code = "", message } = error as NodeJS.ErrnoException;
    const reasons: Readonly<Record<string, string>> = {
      ENOENT: "there is no such file",
      EACCES: "permission denied; change its owner or mode",
      EISDIR: "it is a directory",
    };
    return this.#errorOf({ option, clause: `which cannot be read: ${reasons[code] ?? message}` });
  }

  #warn(message: string | null): string | null {
    const now = performance.now();
    if (message === this.#lastWarning && now - this.#warnedAt < REPEAT_AFTER_MS) return null;
    this.#lastWarning = message;
    this.#warnedAt = now;
    return message;
  }
}
