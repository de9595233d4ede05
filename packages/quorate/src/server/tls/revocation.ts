/**
 * Certificate revocation lists, checked as etcd does: by serial number only, with the file as it is at each handshake. OpenSSL's
 * own check would instead reject every certificate once the list is past its next update.
 */
import { readFileSync, statSync } from "node:fs";
import { decodeAll, fieldsOf, normalizedPem, Tag } from "@quorate/raft/internal";

export class RevocationList {
  readonly #path: string;
  #version = "";
  #serials: ReadonlySet<string> = new Set();

  /** Throws if the file is unreadable or not a revocation list. */
  constructor(path: string) {
    this.#path = path;
    this.#refresh();
  }

  /** Rejects everybody while the file is unusable, because it may list anybody. */
  objectionTo(serialNumbers: readonly string[]): string | null {
    try {
      this.#refresh();
    } catch {
      return "its certificate cannot be checked, because the revocation list is unreadable";
    }
    return serialNumbers.some((serial) => this.#serials.has(normalized(serial))) ? "its certificate is revoked" : null;
  }

  #refresh(): void {
    const { ino, size, ctimeNs } = statSync(this.#path, { bigint: true });
    const version = `${ino} ${size} ${ctimeNs}`;
    if (version === this.#version) return;
    const bytes = readFileSync(this.#path);
    // DER starts with a sequence, which as text is the digit 0.
    const lists = bytes[0] === Tag.sequence && !bytes.includes("-----BEGIN ") ? [bytes] : listsIn(normalizedPem(bytes));
    this.#serials = new Set(lists.flatMap(serialsIn));
    this.#version = version;
  }
}

/** The file may include the certificate of the lists' issuer. */
function listsIn(pem: string): readonly Buffer[] {
  const blocks = [...pem.matchAll(/-----BEGIN (?!CERTIFICATE-)(.+)-----([^-]*)/g)];
  if (blocks.length === 0 || blocks.some(([, label]) => label !== "X509 CRL"))
    throw new Error("the file must contain X509 CRL blocks, and no others except certificates");
  return blocks.map(([, , body = ""]) => Buffer.from(body, "base64"));
}

function normalized(hex: string): string {
  return hex.toLowerCase().replace(/^0+/, "");
}

/** In a TBSCertList (RFC 5280, section 5.1), the revoked certificates are the only sequence after the time of the update. */
function serialsIn(der: Buffer): readonly string[] {
  const fields = fieldsOf(fieldsOf(decodeAll(der)[0])[0]);
  const update = fields.findIndex(({ tag }) => tag === Tag.utcTime || tag === Tag.generalizedTime);
  if (update === -1) throw new RangeError("the time of the update is missing");
  const revoked = fields.slice(update).find(({ tag }) => tag === Tag.sequence);
  if (revoked === undefined) return [];
  return fieldsOf(revoked).map((entry) => normalized(fieldsOf(entry)[0]?.content.toString("hex") ?? ""));
}
