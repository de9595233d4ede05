/**
 * Loads a certificate, its key and the trusted CAs from PEM files. Errors are reported before any TLS handshake, and name the
 * option at fault. In this file, `field` is the name of the option that holds the files, such as "tls".
 */
import { constants, type KeyObject, type X509Certificate } from "node:crypto";
import { createSecureContext, type SecureContextOptions } from "node:tls";
import type { RaftError } from "../../runtime/api/errors.js";
import { invalid, invalidOption, shown, shownPath } from "../../runtime/api/given-options.js";
import type { TlsPolicy } from "../../runtime/api/node-options.js";
import { refuseUnsetFields } from "../../runtime/api/unset-security.js";
import { isIssuedBy } from "./chain.js";
import { UNSUPPORTED_ALGORITHM } from "./error-texts.js";
import { extensionsOf, MALFORMED, Usage } from "./extensions.js";
import { certificatesIn, privateKeyIn } from "./pem.js";
import type { ClientAuthorities } from "./shared-ca.js";

/** The paths of the PEM files for TLS. */
export interface TlsFiles {
  /** A PEM file with this side's certificate and any intermediate certificates. */
  readonly certFile?: string;
  /** A PEM file with the certificate's private key. */
  readonly keyFile?: string;
  /** A PEM file with the CA certificates that are trusted to sign the other side's certificate. */
  readonly trustedCaFile?: string;
}

/** The files, with the restrictions for the connections that use them. */
export type RestrictedTlsFiles = TlsFiles & { readonly policy?: TlsPolicy };

export const FILE_OPTIONS = ["certFile", "keyFile", "trustedCaFile"] as const;
/** The options that name a file. */
export type FileOption = (typeof FILE_OPTIONS)[number];

/** The contents of the files, with null for a file that was not specified. */
export type TlsTexts = Readonly<Record<FileOption, string | null>>;

/** A validated, consistent set of TLS files. */
export interface TlsMaterial {
  readonly options: SecureContextOptions;
  /** This side's certificate followed by any intermediate certificates. Empty if there is no certificate. */
  readonly chain: readonly X509Certificate[];
  readonly authorities: readonly X509Certificate[];
  /** Why peers would refuse the certificate, to complete "its certificate …". Null if they would not, or if it is not a member's. */
  readonly unfit: string | null;
}

/** Validates the options without reading the files. Throws a RaftError if they are invalid. */
export function checkTlsFiles(field: string, files: TlsFiles, needed: readonly FileOption[]): void {
  for (const option of FILE_OPTIONS) {
    const file: unknown = files[option];
    // Errors end up in logs, so they must not carry a key that was passed in place of its path.
    if (typeof file === "string" && file.includes("-----BEGIN "))
      throw invalidOption(`${field}.${option}`, undefined, "contains PEM data: it must be the path of a PEM file");
    if (file !== undefined && (typeof file !== "string" || file === ""))
      throw invalidOption(`${field}.${option}`, undefined, `is ${shown(file)}: it must be the path of a PEM file`);
    if (file === undefined && needed.includes(option))
      throw invalidOption(`${field}.${option}`, file, `is missing: ${WANTED[option]}`, "missingOption");
  }
  if ((files.certFile === undefined) !== (files.keyFile === undefined)) {
    const [given, missing] = files.certFile === undefined ? ["keyFile", "certFile"] : ["certFile", "keyFile"];
    throw invalid(
      (name) => `${name(`${field}.${given}`)} is given without ${name(`${field}.${missing}`)}: set both, or neither`,
      { reason: "missingOption", option: `${field}.${missing}` },
    );
  }
  refuseUnsetFields(field, files);
}

const WANTED: Readonly<Record<FileOption, string>> = {
  certFile: "set it to the PEM file with this node's certificate",
  keyFile: "set it to the PEM file with the certificate's private key",
  trustedCaFile: "set it to the PEM file with the certificate of the CA that signs all members' certificates",
};

/** `clause` completes the sentence "the file is …, ". */
export function invalidFile(field: string, files: TlsFiles, option: FileOption, clause: string): RaftError {
  return invalidOption(`${field}.${option}`, files[option], `is ${shownPath(files[option])}, ${clause}`);
}

/** Parses and validates the files' contents. Throws a RaftError that names the file and the problem. */
export function materialOf(
  field: string,
  files: RestrictedTlsFiles,
  texts: TlsTexts,
  isMember: boolean,
  clients: ClientAuthorities | null,
): TlsMaterial {
  const wrong = (option: FileOption, clause: string): Error => invalidFile(field, files, option, clause);
  const read = <Content>(option: FileOption, parse: (text: string) => Content): Content | null => {
    const text = texts[option];
    if (text === null) return null;
    try {
      return parse(text);
    } catch (error) {
      throw wrong(option, `which ${(error as Error).message}`);
    }
  };
  const isIssued: typeof isIssuedBy = (certificate, issuer) => {
    try {
      return isIssuedBy(certificate, issuer);
    } catch {
      throw wrong("certFile", `whose certificate ${UNSUPPORTED_ALGORITHM}`);
    }
  };
  const authorities = read("trustedCaFile", certificatesIn);
  const certificates = read("certFile", certificatesIn) ?? [];
  const key = read("keyFile", privateKeyIn);
  const chain = key === null ? [] : chainOf(certificates, key, isIssued);
  const [own] = chain;
  if (key !== null && own === undefined)
    throw wrong("keyFile", `which is not the key of a certificate in ${shownPath(files.certFile)}`);
  const isTrusted = (): boolean => authorities === null || chainsTo(chain, authorities, isIssued);
  const unfit =
    isMember && own !== undefined
      ? (whyUnfitForPeers(files, own, isTrusted) ?? clients?.objectionTo(chain, authorities ?? []) ?? null)
      : null;
  if (unfit !== null && files.policy?.allowsUnfitCertificate !== true) throw wrong("certFile", `whose certificate ${unfit}`);
  const { minVersion, maxVersion, ciphers } = files.policy ?? {};
  const options: SecureContextOptions = {
    minVersion: minVersion === "TLSv1.3" ? minVersion : "TLSv1.2",
    ...(maxVersion !== undefined && { maxVersion }),
    ...(ciphers !== undefined && { ciphers }),
    // Disable session tickets, because a resumed session skips certificate verification. Deno ignores this: see resumption.ts.
    secureOptions: constants.SSL_OP_NO_TICKET,
    // Trust every certificate in the CA file, even an intermediate one, as etcd and other Go programs do.
    allowPartialTrustChain: true,
    ...(key !== null && {
      cert: [...chain, ...certificates.filter((each) => !chain.includes(each))].join(""),
      key: key.export({ type: "pkcs8", format: "pem" }),
    }),
    ...(authorities !== null && { ca: authorities.map(String) }),
  };
  try {
    createSecureContext(options);
  } catch (error) {
    throw wrong("certFile", `which cannot be used: ${(error as Error).message}`);
  }
  return { options, chain, authorities: authorities ?? [], unfit };
}

function whyUnfitForPeers(files: TlsFiles, own: X509Certificate, isTrusted: () => boolean): string | null {
  const objection = objectionToMember(own);
  if (objection !== null || isTrusted()) return objection;
  return `is not signed by a CA in ${shownPath(files.trustedCaFile)}, so the other members would refuse it: put the issuing CA in that file, and add any intermediate certificates to ${shownPath(files.certFile)}`;
}

/** Moves the certificate that matches the key to the front. TLS requires that order, but files often use another. */
function chainOf(
  certificates: readonly X509Certificate[],
  key: KeyObject,
  isIssued: typeof isIssuedBy,
): readonly X509Certificate[] {
  const own = certificates.find((certificate) => certificate.checkPrivateKey(key));
  if (own === undefined) return [];
  const chain = [own];
  for (let last = own; ;) {
    const next = certificates.find((certificate) => !chain.includes(certificate) && isIssued(last, certificate));
    if (next === undefined) return chain;
    chain.push(next);
    last = next;
  }
}

function chainsTo(
  chain: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
  isIssued: typeof isIssuedBy,
): boolean {
  return chain.some((each) =>
    authorities.some((authority) => authority.fingerprint256 === each.fingerprint256 || isIssued(each, authority)),
  );
}

/**
 * Returns null if a member can use the certificate, and otherwise a description that completes "its certificate …". Members act
 * as both servers and clients. This check keeps out client certificates from the same CA, which typically allow only client
 * authentication or list no host.
 */
export function objectionToMember({ raw }: X509Certificate): string | null {
  const extensions = extensionsOf(raw);
  if (extensions === null) return MALFORMED;
  // A certificate without the extended key usage extension is valid for every purpose.
  const uses = extensions.extendedKeyUsage ?? [];
  if (uses.length > 0 && !(uses.includes(Usage.serverAuth) && uses.includes(Usage.clientAuth)))
    return "is not valid for both server and client authentication, which peers need: issue one with extendedKeyUsage = serverAuth, clientAuth";
  if (extensions.dnsNames.length === 0 && !extensions.hasIpAddress)
    return "names no host, so peers cannot verify it: issue one whose subjectAltName includes the member's address";
  return null;
}
