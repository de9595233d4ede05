/**
 * Reloads a certificate, its key and the trusted CAs, whose files can be replaced at any time and in any order. A new
 * certificate and key take effect only once they fit together. The CA file is independent of them, so that no problem with another
 * file keeps a withdrawn CA trusted.
 */
import type { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import type { TLSSocket } from "node:tls";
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
import { certificatesIn, validCertificatesIn } from "./pem.js";
import { ClientAuthorities } from "./shared-ca.js";
import { expiringSoon, type Fault, faultsOf, type Remark } from "./validity.js";
import { VerifiedConnections } from "./withdrawal.js";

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
const KEPT = "the previous certificates stay in use until the files are fixed";
const PARTLY_USED = "only its valid certificates are trusted, and a restart fails until the file is fixed";

/** A certificate, its key and the trusted certificate authorities (CAs), reloaded when their files change. */
export class TlsCredentials {
  readonly #files: RestrictedTlsFiles;
  readonly #options: CredentialsOptions & { readonly field: string; readonly isMember: boolean; readonly patienceMs: number };
  readonly #clients: ClientAuthorities | null;
  #material: TlsMaterial;
  /** What `#material` was built from. */
  #used: TlsTexts;
  /** The CA file at the previous poll. Null if it was unreadable. */
  #polledCa: string | null;
  /** The CA file that was last applied, and the warning about it. */
  #settledCa: { readonly text: string | null; readonly warning: string | null };
  #isWatched = false;
  readonly #connections = new VerifiedConnections();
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
    this.#used = texts;
    this.#polledCa = texts.trustedCaFile;
    this.#settledCa = { text: texts.trustedCaFile, warning: null };
  }

  /** The TLS options for the files in use. Each reload produces a new object. */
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

  /** Whether connections stay open regardless of changes to the files, as in etcd. */
  get keepsConnections(): boolean {
    return this.#files.policy?.keepsConnections === true;
  }

  /** While the files are watched, closes this connection if its CA is withdrawn. `authorities` are the CAs that verified it. */
  track(socket: TLSSocket, authorities: readonly X509Certificate[]): void {
    if (!this.keepsConnections) this.#connections.add(socket, authorities);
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
    this.#isWatched = true;
    const timer = setInterval(() => {
      void this.reloadIfChanged().then((message) => {
        if (message !== null) warn(message);
      });
    }, POLL_INTERVAL_MS).unref();
    return () => clearInterval(timer);
  }

  async #refresh(): Promise<string | null> {
    const { host, patienceMs } = this.#options;
    const kept = (error: unknown): string => `${this.#warningOf(error as Error)}; ${KEPT}`;
    const problems = [await this.#reloadAuthorities().catch(kept), await this.#reloadCertificate().catch(kept)];
    await this.#connections.keepOnly(this.authorities);
    const now = performance.now();
    this.#brokenSince = problems.some((each) => each !== null) ? (this.#brokenSince ?? now) : null;
    if (this.#brokenSince !== null && now - this.#brokenSince < patienceMs) return null;
    const remark = faultsOf(this.#material, host)[0] ?? expiringSoon(this.#material);
    const warnings = [...problems, remark && this.#warningOf(this.#errorOf(remark))].filter((each) => each !== null);
    return this.#warn(warnings.length === 0 ? null : warnings.join(". Also, "));
  }

  /** Applies the valid certificates of the CA file, if it has any. Returns a warning about the rest of the file, or null. */
  async #reloadAuthorities(): Promise<string | null> {
    const before = this.#polledCa;
    this.#polledCa = null;
    const text = await this.#read("trustedCaFile");
    this.#polledCa = text;
    // A file that is still being written lacks CAs, whose connections would be closed. A client reads it only when it connects.
    const isSettled = text === before || !this.#isWatched;
    if (text === null || text === this.#settledCa.text || !isSettled) return this.#settledCa.warning;
    const valid = validCertificatesIn(text);
    if (valid.length > 0) {
      const texts = { ...this.#used, trustedCaFile: valid.join("") };
      // The CAs apply even if they exclude this member's own certificate.
      const files = { ...this.#files, policy: { ...this.#files.policy, allowsUnfitCertificate: true } };
      this.#material = materialOf(this.#options.field, files, texts, this.#options.isMember, this.#clients);
      this.#used = texts;
    }
    let warning: string | null = null;
    try {
      certificatesIn(text);
    } catch (error) {
      const problem = this.#errorOf({ option: "trustedCaFile", clause: `which ${(error as Error).message}` });
      warning = `${this.#warningOf(problem)}; ${valid.length > 0 ? PARTLY_USED : KEPT}`;
    }
    this.#settledCa = { text, warning };
    return warning;
  }

  async #reloadCertificate(): Promise<null> {
    const texts = { ...this.#used, certFile: await this.#read("certFile"), keyFile: await this.#read("keyFile") };
    if (texts.certFile === this.#used.certFile && texts.keyFile === this.#used.keyFile) return null;
    const { field, isMember } = this.#options;
    this.#material = this.#checkNoWorse(materialOf(field, this.#files, texts, isMember, this.#clients));
    this.#used = texts;
    return null;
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

  async #read(option: FileOption): Promise<string | null> {
    const file = this.#files[option];
    if (file === undefined) return null;
    return await readFile(file, "utf8").catch((error: unknown) => {
      throw this.#unreadable(option, error);
    });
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
